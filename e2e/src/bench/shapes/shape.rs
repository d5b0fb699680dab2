//! A request shape, and the constructors of the shapes that read or label stored objects.

use super::form::Form;
use super::objects::name;
use super::session::{PAGE, Session};
use super::stored::Collection;
use crate::bench::common::USER;
use crate::error::Error;
use crate::target::Target;

/// The clients of a request that no surveyed client sends. It is measured because it is expensive,
/// or completes a comparison.
pub(super) const NONE: &str = "none surveyed";

/// The number of watches that receive each event in the shapes that watch.
const WATCHES: usize = 10;

type Requests = dyn Fn(&mut Session) -> Result<(), Error> + Sync;

/// One row of a benchmark: a request, or a few that belong together.
pub(super) struct Shape {
    pub(super) name: String,
    /// The real clients that send this shape.
    pub(super) clients: &'static str,
    /// The collection that must be stored before this shape is sent.
    pub(super) needs: Option<Collection>,
    pub(super) is_list: bool,
    send: Box<Requests>,
}

impl Shape {
    pub(super) fn new(
        name: impl Into<String>,
        send: impl Fn(&mut Session) -> Result<(), Error> + Sync + 'static,
    ) -> Self {
        Self { name: name.into(), clients: "", needs: None, is_list: false, send: Box::new(send) }
    }

    /// A GET of a document, such as discovery or OpenAPI. The response must contain `mark`.
    pub(super) fn document(what: &str, path: &'static str, form: Form, mark: &'static str) -> Self {
        Self::new(format!("get {what}: {}", form.name()), move |session| {
            let call = form.request("GET", path);
            if !session.checks_bodies {
                return session.send(call).map(drop);
            }
            form.containing(mark).check_form(&session.fetch(call)?)
        })
    }

    pub(super) fn by(self, clients: &'static str) -> Self {
        Self { clients, ..self }
    }

    /// A session with the protocol of the shape's clients. All surveyed clients use HTTP/2.
    pub(super) fn session(&self, target: &Target) -> Session {
        let session = Session::new(target, USER, 0);
        if self.clients == NONE { session } else { session.over_http_2() }
    }

    pub(super) fn needing(self, collection: Collection) -> Self {
        Self { needs: Some(collection), ..self }
    }

    pub(super) fn send(&self, session: &mut Session) -> Result<(), Error> {
        (self.send)(session)
    }

    /// Sends the shape once and checks the response bodies, which is too slow during a measurement.
    pub(super) fn check(&self, session: &mut Session) -> Result<(), Error> {
        session.checks_bodies = true;
        let outcome = self.send(session);
        session.checks_bodies = false;
        outcome
    }
}

/// A stored collection in one of its versions.
#[derive(Clone, Copy)]
pub(super) struct Stored {
    collection: Collection,
    pub(super) count: usize,
    is_other_version: bool,
}

impl Stored {
    pub(super) fn new(collection: Collection, pods: usize) -> Self {
        Self { collection, count: collection.count(pods), is_other_version: false }
    }

    /// The same custom resources in v2, which is not their storage version.
    pub(super) fn in_other_version(self) -> Self {
        Self { is_other_version: true, ..self }
    }

    fn path(self) -> String {
        let path = self.collection.path();
        if self.is_other_version { path.replace("/v1/", "/v2/") } else { path.to_owned() }
    }

    /// The path of the object that belongs to a session.
    pub(super) fn object(self, session: &Session) -> String {
        format!("{}/{}", self.path(), name(session.number % self.count))
    }

    fn form_name(self, form: Form) -> String {
        format!("{}{}", if self.is_other_version { "other version, " } else { "" }, form.name())
    }

    /// A shape with arbitrary requests that needs this collection.
    pub(super) fn shape(
        self,
        name: impl Into<String>,
        send: impl Fn(&mut Session) -> Result<(), Error> + Sync + 'static,
    ) -> Shape {
        Shape::new(name, send).needing(self.collection)
    }

    pub(super) fn get(self, form: Form) -> Shape {
        let name = format!("get a {}: {}", self.collection.noun(), self.form_name(form));
        self.shape(name, move |session| {
            session.read(form.request("GET", &self.object(session)), form, 1)
        })
    }

    /// A consistent list of all objects.
    pub(super) fn list(self, form: Form) -> Shape {
        self.select("", "", self.count, form)
    }

    /// The first request of `kubectl get`.
    pub(super) fn page(self, form: Form) -> Shape {
        self.select(", first page", &format!("?limit={PAGE}"), self.count.min(PAGE), form)
    }

    /// The list with which an informer starts. Servers ignore its limit and send all objects.
    pub(super) fn informer_list(self, form: Form) -> Shape {
        self.select(" for an informer", "?limit=500&resourceVersion=0", self.count, form)
    }

    /// A list with `query`, which must return `found` objects. `how` is added to the row's name.
    pub(super) fn select(self, how: &str, query: &str, found: usize, form: Form) -> Shape {
        let path = self.path() + query;
        self.any_list("list", how, form, move |session| {
            session.read(form.request("GET", &path), form, found)
        })
    }

    pub(super) fn all_pages(self, form: Form) -> Shape {
        self.any_list("list", ", all pages", form, move |session| {
            session.read_pages(&self.path(), form, self.count)
        })
    }

    /// A streaming list: a watch with initial events.
    pub(super) fn stream(self, form: Form) -> Shape {
        self.any_list("stream", "", form, move |session| {
            session.stream(&self.path(), form, self.count)
        })
    }

    fn any_list(
        self,
        verb: &str,
        how: &str,
        form: Form,
        send: impl Fn(&mut Session) -> Result<(), Error> + Sync + 'static,
    ) -> Shape {
        let name = format!("{verb} {}s{how}: {}", self.collection.noun(), self.form_name(form));
        Shape { is_list: true, ..self.shape(name, send) }
    }

    /// A patch of one label, which is small whatever the size of the object.
    pub(super) fn label(self) -> Shape {
        self.shape(format!("label a {}", self.collection.noun()), move |session| {
            session.label(&self.object(session)).map(drop)
        })
    }

    /// A patch of one label, which ends when several watches have received its event.
    pub(super) fn watch(self, form: Form) -> Shape {
        let noun = self.collection.noun();
        let name = format!("label a {noun} under {WATCHES} watches: {}", self.form_name(form));
        let as_stored = Self { is_other_version: false, ..self };
        self.shape(name, move |session| {
            session.keep_watching(&self.path(), form, WATCHES)?;
            let turn = session.label(&as_stored.object(session))?;
            session.receive(&turn)
        })
    }
}
