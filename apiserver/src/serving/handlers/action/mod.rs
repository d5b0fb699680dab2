//! Subresources whose requests and responses have a different kind than the parent object.

mod binding;
mod connect;
mod eviction;
mod log_options;
mod scale;
mod simulated_log;
mod token;

use api::status::{Details, Status};
use http::Method;
use serde_json::Value;

use super::options::{Write, WriteQuery};
use super::{Call, OBJECT_TYPES, body_type};
use crate::serving::request::read_body;
use crate::serving::response::{Failure, Reply};
use codec::accept::{self, Accepted};
use codec::body;
use codec::json;
pub(crate) use connect::Connect;
use registry::resources::GroupVersionKind;
pub(crate) use scale::rescale;

/// The operation of such a subresource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    /// Reads or writes the replica count.
    Scale,
    /// Issues a service account token.
    Token,
    /// Assigns a pod to a node.
    Bind,
    /// Deletes a pod.
    Evict,
    /// Connects to something on a node.
    Connect(Connect),
}

impl Action {
    /// The action for a subresource name.
    pub(super) fn find(subresource: &str) -> Option<Self> {
        match subresource {
            "scale" => Some(Self::Scale),
            "token" => Some(Self::Token),
            "binding" => Some(Self::Bind),
            "eviction" => Some(Self::Evict),
            other => Connect::find(other).map(Self::Connect),
        }
    }

    /// Whether the action supports the method. Connect handlers check it themselves.
    fn takes(self, method: &Method) -> bool {
        match self {
            Self::Scale => matches!(*method, Method::GET | Method::PUT | Method::PATCH),
            Self::Token | Self::Bind | Self::Evict => *method == Method::POST,
            Self::Connect(_) => false,
        }
    }

    /// The media types of the response; `None` if a backend produces it.
    pub(super) fn produces(self) -> Option<&'static [&'static str]> {
        match self {
            Self::Connect(_) => None,
            _ => Some(&OBJECT_TYPES),
        }
    }
}

pub(super) async fn serve(call: Call<'_>, action: Action) -> Result<Reply, Failure> {
    let is_old_binding = call.request.info.resource == "bindings" && action == Action::Bind;
    if action.takes(&call.request.parts.method) && !is_old_binding {
        call.check_place()?;
    }
    Ok(match (action, &call.request.parts.method) {
        (Action::Scale, &Method::GET) => scale::get(call).await,
        (Action::Scale, &Method::PUT) => scale::update(call).await,
        (Action::Scale, &Method::PATCH) => scale::patch(call).await,
        (Action::Token, &Method::POST) => token::create(call).await,
        (Action::Bind, &Method::POST) => binding::bind(call).await,
        (Action::Evict, &Method::POST) => eviction::evict(call).await,
        (Action::Connect(connect), _) => return Box::pin(connect::serve(call, connect)).await,
        _ => Err(Status::method_not_allowed()),
    }?)
}

/// A decoded request to a subresource: its body, options and accepted response type.
struct Asked {
    object: Value,
    options: WriteQuery,
    accepted: Accepted,
}

impl Call<'_> {
    /// Rejects a body whose namespace differs from the request's.
    fn check_given_namespace(&self, object: &Value) -> Result<(), Status> {
        match registry::objects::metadata::text(object, "namespace") {
            "" => Ok(()),
            namespace if namespace == self.namespace => Ok(()),
            _ => Err(Status::bad_request(
                "the namespace of the provided object does not match the namespace sent on the \
                 request",
            )),
        }
    }

    async fn asked(&mut self, kind: &GroupVersionKind, write: Write) -> Result<Asked, Status> {
        let accepted = self.negotiate(&accept::DOCUMENT)?;
        self.asked_for(kind, write, accepted).await
    }

    async fn asked_for(
        &mut self,
        kind: &GroupVersionKind,
        write: Write,
        accepted: Accepted,
    ) -> Result<Asked, Status> {
        let options = WriteQuery::read(&self.request.query, write)?;
        let media_type = body_type(&self.request.parts.headers)?;
        let text = read_body(&mut self.request.body).await?;
        let release = self.server.catalog.features().release();
        let type_def =
            codec::internal::type_in(release, kind).ok_or_else(Status::unknown_resource)?;
        let kinds = &self.server.served().resources;
        let read_as = |kind: &GroupVersionKind| {
            let typed = body::Typed { kind, type_def: &type_def };
            body::read(&text, media_type, &typed, kinds, options.field_validation)
        };
        let mut read = read_as(kind).or_else(|error| {
            let older = eviction::older_version(kind).and_then(|older| read_as(&older).ok());
            let mut read = older.ok_or(error)?;
            body::set_type_meta(&mut read.object, kind);
            Ok::<_, Status>(read)
        })?;
        read.warnings.into_iter().for_each(|warning| self.request.record.warn(warning));
        type_def.prune(&mut read.object);
        self.request.record.audit.note_object(&read.object, || read.object.clone());
        Ok(Asked { object: read.object, options, accepted })
    }
}

/// A response with `object` as its body.
fn answer(code: u16, object: &Value, accepted: Accepted) -> Reply {
    Reply::Json { code, text: json::to_vec(object).into(), accepted }
}

/// A 201 with a success Status, for actions that return no object.
fn done(call: &Call<'_>, resource_version: &str, accepted: Accepted) -> Reply {
    let mut status = Status::success(Details::default());
    status.details = None;
    status.code = 201;
    call.status_reply(201, &status, resource_version, accepted)
}
