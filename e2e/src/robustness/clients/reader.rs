//! Gets and lists. Each result that a client parses is checked by itself, and recorded for the
//! history's check.

use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;

use super::formats::Format;
use super::writer::MARKER;
use super::{Round, Worker};
use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::harness::items;
use crate::rng::SeededRng;
use crate::robustness::ROUND;
use crate::robustness::data::{Collection, SELECTORS, number, revision};
use crate::robustness::findings::Property;
use crate::robustness::history::{History, Objects, ReadScope, RecordedRead};
use crate::robustness::session::{PATIENCE, RequestFailure, Session};
use crate::robustness::tally::Count;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Freshness {
    Consistent,
    Any,
    NotOlderThan(u64),
    Exactly(u64),
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Query {
    pub(super) version: &'static str,
    pub(super) scope: ReadScope,
    pub(super) format: Format,
    freshness: Freshness,
    /// The page size, or 0 for all objects at once.
    limit: usize,
    /// Whether the namespace is in a field selector instead of the path.
    selects_namespace: bool,
    /// Chooses among equivalent selectors.
    spelling: usize,
    is_slow: bool,
}

impl Query {
    pub(super) fn new(version: &'static str, scope: ReadScope, format: Format) -> Self {
        let freshness = Freshness::Consistent;
        Self {
            version,
            scope,
            format,
            freshness,
            limit: 0,
            selects_namespace: false,
            spelling: 0,
            is_slow: false,
        }
    }

    /// Picks random equivalent selectors: they select the same objects, but may take different code
    /// paths in the server.
    pub(super) fn with_any_selectors(self, rng: &mut SeededRng) -> Self {
        Self { selects_namespace: rng.percent(25), spelling: rng.index(SELECTORS.len()), ..self }
    }

    /// The API version of the objects in a response, or `None` if their content is not checked in
    /// this format.
    pub(super) fn content_version(&self, collection: &Collection) -> Option<&'static str> {
        self.format.has_content(collection.kind).then_some(self.version)
    }

    /// The path and the selectors, to which more parameters can be appended.
    pub(super) fn path(&self, collection: &Collection) -> String {
        let mut path = collection.path(self.version);
        let namespace = &collection.namespace;
        let mut fields = Vec::new();
        if self.selects_namespace {
            path = path.replace(&format!("/namespaces/{namespace}"), "");
            fields.push(format!("metadata.namespace%3D{namespace}"));
        }
        let labels = match self.scope {
            ReadScope::All => String::new(),
            ReadScope::Selected => SELECTORS[self.spelling].to_owned(),
            ReadScope::One(index) if self.spelling % 2 == 1 => format!("index%3D{index}"),
            ReadScope::One(index) => {
                fields.push(format!("metadata.name%3D{}", Collection::name(index)));
                String::new()
            }
        };
        format!("{path}?labelSelector={labels}&fieldSelector={}", fields.join(","))
    }

    fn page(&self, collection: &Collection, token: &str) -> Call {
        let position = match self.freshness {
            _ if !token.is_empty() => format!("&continue={token}"),
            Freshness::Consistent => String::new(),
            Freshness::Any => "&resourceVersion=0".to_owned(),
            Freshness::NotOlderThan(at) => {
                format!("&resourceVersion={at}&resourceVersionMatch=NotOlderThan")
            }
            Freshness::Exactly(at) => format!("&resourceVersion={at}&resourceVersionMatch=Exact"),
        };
        self.format.request(format!("{}&limit={}{position}", self.path(collection), self.limit))
    }
}

/// The objects of a list, or of the initial events of a watch.
#[derive(Debug, Default)]
pub(super) struct ListedObjects {
    pub(super) objects: Objects,
    pub(super) revision: u64,
    /// The number of the last round that has ended, from the marker object.
    pub(super) marker: Option<u64>,
    /// The last name on the pages so far.
    last_name: String,
}

impl ListedObjects {
    /// Adds an object. Its content is checked only if its API `version` is given.
    pub(super) fn add(
        &mut self,
        collection: &Collection,
        object: &Value,
        version: Option<&str>,
    ) -> Result<(), String> {
        if object["metadata"]["name"] == MARKER {
            self.marker = number(&object["metadata"]["labels"]["round"]);
        }
        let Some((index, seen)) = collection.read(object, version)? else { return Ok(()) };
        match self.objects.insert(index, seen) {
            Some(_) => Err(format!("{} is there twice", Collection::name(index))),
            None => Ok(()),
        }
    }

    /// Adds a page, and returns its continue token.
    fn add_page(
        &mut self,
        collection: &Collection,
        query: &Query,
        page: Option<Value>,
    ) -> Result<String, String> {
        let page = page.unwrap_or_default();
        let at = revision(&page).ok_or("the response is not a whole list")?;
        let is_right = match query.freshness {
            _ if self.revision != 0 => at == self.revision,
            Freshness::NotOlderThan(wanted) => at >= wanted,
            Freshness::Exactly(wanted) => at == wanted,
            Freshness::Consistent | Freshness::Any => true,
        };
        if !is_right {
            return Err(format!("a page has revision {at}"));
        }
        self.revision = at;

        let version = query.content_version(collection);
        let items = items(&page["items"]);
        if query.freshness != Freshness::Any && (1..items.len()).contains(&query.limit) {
            return Err(format!("a page has {} objects", items.len()));
        }
        for object in items {
            self.add(collection, object, version)?;
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            if *name <= *self.last_name {
                return Err(format!("{name} comes after {}", self.last_name));
            }
            name.clone_into(&mut self.last_name);
        }

        Ok(page["metadata"]["continue"].as_str().unwrap_or_default().to_owned())
    }
}

/// Reads all pages of a list. A 410 counts as a rejection.
pub(super) fn list(
    session: &mut Session<'_>,
    collection: &Collection,
    history: &Mutex<History>,
    query: &Query,
) -> Result<ListedObjects, RequestFailure> {
    let shared = session.shared;
    let sent = history.lock().moment();
    let request =
        format!("{} in {:?}", session.describe(&query.page(collection, "")), query.format);
    let mut listed = ListedObjects::default();
    let mut token = String::new();

    loop {
        let can_expire = !token.is_empty() || matches!(query.freshness, Freshness::Exactly(_));
        let call = query.page(collection, &token);
        let expected = if can_expire { &[200, 410][..] } else { &[200] };
        let response = match query.is_slow && token.is_empty() {
            true => session.send_and_read_slowly(&call, expected)?,
            false => session.send(&call, expected)?,
        };
        if response.head.status == 410 {
            shared.note_gone(collection.kind);
            return Err(RequestFailure::Rejected);
        }

        let page = query.format.decode(&response, collection.kind);
        token = listed.add_page(collection, query, page).map_err(|why| {
            shared.report(Property::Stored, collection, format!("{request}: {why}"));
            RequestFailure::Wrong
        })?;
        if token.is_empty() {
            break;
        }
    }

    shared.tally.add(Count::Reads, 1);
    let revision = Some(listed.revision);
    let objects = listed.objects.clone();
    let is_consistent = query.freshness == Freshness::Consistent;
    history.lock().record_read(RecordedRead {
        request,
        sent,
        is_consistent,
        revision,
        scope: query.scope,
        objects,
    });
    Ok(listed)
}

/// Lists a collection in each of its API versions. Returns its objects and the list's revision.
pub(in crate::robustness) fn list_all(
    session: &mut Session<'_>,
    collection: &Collection,
    history: &Mutex<History>,
) -> Result<(Objects, u64), Error> {
    let mut insist = |version, format| {
        let query = Query::new(version, ReadScope::All, format);
        let attempt = || {
            Some(list(session, collection, history, &query))
                .filter(|it| matches!(it, Ok(_) | Err(RequestFailure::Wrong)))
        };
        poll(PATIENCE, Duration::ZERO, attempt)?.ok()
    };
    let versions = collection.kind.api_versions();
    let listed = versions.iter().fold(None, |last, &it| insist(it, Format::Json).or(last));
    // Fall back to metadata: damaged content has been reported, and need not end the run.
    let listed = listed.or_else(|| insist(versions[0], Format::Metadata));
    listed
        .map(|it| (it.objects, it.revision))
        .ok_or_else(|| Error::Http(format!("{collection} cannot be listed")))
}

impl Worker<'_, '_> {
    pub(super) fn read_any(&mut self) {
        let collection = self.collection;
        let version = self.api_version();
        let index = self.rng.index(collection.objects);
        if self.rng.percent(25) {
            return self.get(version, index);
        }

        let (base, newest) = {
            let mut history = self.history.lock();
            (history.base, history.moment().newest)
        };
        let earlier = base + self.rng.below(newest - base + 1);

        let rng = &mut *self.rng;
        let others = [Freshness::Any, Freshness::NotOlderThan(newest), Freshness::Exactly(earlier)];
        let scope = match rng.below(6) {
            0..3 => ReadScope::All,
            3..5 => ReadScope::Selected,
            _ => ReadScope::One(index),
        };
        let format = Format::pick(&Format::ALL, collection, rng);
        let query = Query {
            freshness: if rng.percent(55) { Freshness::Consistent } else { *rng.pick(&others) },
            limit: if rng.percent(40) { 1 + collection.objects / rng.pick(&[2, 7]) } else { 0 },
            is_slow: rng.percent(10),
            ..Query::new(version, scope, format).with_any_selectors(rng)
        };

        if rng.percent(10) {
            self.session.send_and_disconnect(
                &query.page(collection, ""),
                0,
                Duration::from_millis(rng.below(200)),
            );
        } else {
            let _recorded = list(self.session, collection, self.history, &query);
        }
    }

    /// Lists the whole collection. Each format is used for an equal part of the round. Few bodies
    /// are parsed, because parsing would take CPU time from the server under test, and slow down
    /// the control server.
    pub(super) fn list_in_herd(&mut self, round: &Round<'_>) {
        let formats = Vec::from_iter(Format::ALL.iter().filter(|it| it.suits(self.collection)));
        let part = round.begun.elapsed().div_duration_f64(ROUND) * formats.len() as f64;
        let format = formats[(part as usize).min(formats.len() - 1)];
        let version = self.api_version();
        if self.rng.percent(3) {
            let query = Query::new(version, ReadScope::All, *format);
            let _recorded = list(self.session, self.collection, self.history, &query);
        }
        let call = format.request(self.collection.path(version));
        let _reported = self.session.send(&call, &[200]);
    }

    fn get(&mut self, version: &str, index: usize) {
        let collection = self.collection;
        let shared = self.session.shared;
        let call = Call::get(format!("{}/{}", collection.path(version), Collection::name(index)));
        let request = self.session.describe(&call);
        let sent = self.history.lock().moment();
        let Ok(response) = self.session.send(&call, &[200, 404]) else { return };

        let mut found = ListedObjects::default();
        if response.head.status == 200
            && let Err(why) = found.add(collection, &response.json(), Some(version))
        {
            return shared.report(Property::Stored, collection, format!("{request}: {why}"));
        }

        shared.tally.add(Count::Reads, 1);
        let scope = ReadScope::One(index);
        let objects = found.objects;
        self.history.lock().record_read(RecordedRead {
            request,
            sent,
            is_consistent: true,
            revision: None,
            scope,
            objects,
        });
    }
}
