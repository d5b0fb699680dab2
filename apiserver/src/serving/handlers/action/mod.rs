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

use super::options::{WriteQuery, WriteVerb};
use super::{OBJECT_TYPES, ResourceRequest, body_type};
use crate::serving::request::read_body;
use crate::serving::response::{HandlerReply, RequestFailure};
use codec::accept::{self, Accepted};
use codec::body;
use codec::json;
pub(crate) use connect::ConnectSubresource;
use registry::resources::GroupVersionKind;
pub(crate) use scale::rescale;

/// The operation of a subresource whose kind differs from its parent object's kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubresourceAction {
    /// Reads or writes the replica count.
    Scale,
    /// Issues a service account token.
    Token,
    /// Assigns a pod to a node.
    Bind,
    /// Deletes a pod.
    Evict,
    /// Connects to something on a node.
    Connect(ConnectSubresource),
}

impl SubresourceAction {
    /// The action for a subresource name.
    pub(super) fn find(subresource: &str) -> Option<Self> {
        match subresource {
            "scale" => Some(Self::Scale),
            "token" => Some(Self::Token),
            "binding" => Some(Self::Bind),
            "eviction" => Some(Self::Evict),
            other => ConnectSubresource::find(other).map(Self::Connect),
        }
    }

    /// Whether the action supports the method. Connect handlers check it themselves.
    fn supports_method(self, method: &Method) -> bool {
        match self {
            Self::Scale => matches!(*method, Method::GET | Method::PUT | Method::PATCH),
            Self::Token | Self::Bind | Self::Evict => *method == Method::POST,
            Self::Connect(_) => false,
        }
    }

    /// Returns the media types that the response can have, or `None` if the response is proxied
    /// from a backend.
    pub(super) fn response_media_types(self) -> Option<&'static [&'static str]> {
        match self {
            Self::Connect(_) => None,
            _ => Some(&OBJECT_TYPES),
        }
    }
}

pub(super) async fn serve(
    call: ResourceRequest<'_>,
    action: SubresourceAction,
) -> Result<HandlerReply, RequestFailure> {
    let is_old_binding =
        call.request.info.resource == "bindings" && action == SubresourceAction::Bind;
    if action.supports_method(&call.request.parts.method) && !is_old_binding {
        call.check_name_and_namespace_given()?;
    }
    Ok(match (action, &call.request.parts.method) {
        (SubresourceAction::Scale, &Method::GET) => scale::get(call).await,
        (SubresourceAction::Scale, &Method::PUT) => scale::update(call).await,
        (SubresourceAction::Scale, &Method::PATCH) => scale::patch(call).await,
        (SubresourceAction::Token, &Method::POST) => token::create(call).await,
        (SubresourceAction::Bind, &Method::POST) => binding::bind(call).await,
        (SubresourceAction::Evict, &Method::POST) => eviction::evict(call).await,
        (SubresourceAction::Connect(connect), _) => {
            return Box::pin(connect::serve(call, connect)).await;
        }
        _ => Err(Status::method_not_allowed()),
    }?)
}

/// A decoded request to a subresource: its body, options and accepted response type.
struct SubresourceInput {
    object: Value,
    options: WriteQuery,
    accepted: Accepted,
}

impl ResourceRequest<'_> {
    /// Rejects a body whose namespace differs from the request's.
    fn check_body_namespace(&self, object: &Value) -> Result<(), Status> {
        match registry::objects::metadata::text(object, "namespace") {
            "" => Ok(()),
            namespace if namespace == self.namespace => Ok(()),
            _ => Err(Status::bad_request(
                "the namespace of the provided object does not match the namespace sent on the \
                 request",
            )),
        }
    }

    async fn read_input(
        &mut self,
        kind: &GroupVersionKind,
        write: WriteVerb,
    ) -> Result<SubresourceInput, Status> {
        let accepted = self.negotiate(&accept::DOCUMENT)?;
        self.read_input_as(kind, write, accepted).await
    }

    async fn read_input_as(
        &mut self,
        kind: &GroupVersionKind,
        write: WriteVerb,
        accepted: Accepted,
    ) -> Result<SubresourceInput, Status> {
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
        Ok(SubresourceInput { object: read.object, options, accepted })
    }
}

/// A response with `object` as its body.
fn object_reply(code: u16, object: &Value, accepted: Accepted) -> HandlerReply {
    HandlerReply::Json { code, text: json::to_vec(object).into(), accepted }
}

/// A 201 with a success Status, for actions that return no object.
fn success_reply(
    call: &ResourceRequest<'_>,
    resource_version: &str,
    accepted: Accepted,
) -> HandlerReply {
    let mut status = Status::success(Details::default());
    status.details = None;
    status.code = 201;
    call.status_reply(201, &status, resource_version, accepted)
}
