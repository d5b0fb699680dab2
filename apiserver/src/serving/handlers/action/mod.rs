//! Subresources whose requests and responses have a different kind than the parent object.

pub(crate) mod binding;
pub(crate) mod connect;
pub(crate) mod eviction;
mod log_options;
pub(crate) mod scale;
mod simulated_log;
pub(crate) mod token;

use api::meta::GroupVersionKind;
use api::status::{Details, Status};
use serde_json::Value;

use super::options::{WriteQuery, WriteVerb};
use super::{OBJECT_TYPES, ResourceRequest, body_type};
use crate::serving::request::read_body;
use crate::serving::response::{HandlerReply, RequestFailure};
use codec::accept::{self, Accepted};
use codec::body;
use codec::json;
pub(crate) use scale::rescale;

/// Rejects a method that `scale`, `token`, `binding` or `eviction` does not have.
pub(crate) async fn unsupported(call: ResourceRequest) -> RequestFailure {
    call.check_accept(&OBJECT_TYPES).err().unwrap_or_else(Status::method_not_allowed).into()
}

/// A decoded request to a subresource: its body, options and accepted response type.
struct SubresourceInput {
    object: Value,
    options: WriteQuery,
    accepted: Accepted,
}

impl ResourceRequest {
    /// Checks `Accept`, and that the path names the parent object.
    fn check_accept_and_parent(&self) -> Result<(), Status> {
        self.check_accept(&OBJECT_TYPES)?;
        self.check_name_and_namespace_given()
    }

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

        let release = self.server.registry.catalog.features().release();
        let type_def =
            codec::protobuf::known::type_of(release, kind).ok_or_else(Status::unknown_resource)?;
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

        self.request.record.warn_of_fields(read.warnings);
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
    call: &ResourceRequest,
    resource_version: &str,
    accepted: Accepted,
) -> HandlerReply {
    let mut status = Status::success(Details::default());
    status.details = None;
    status.code = 201;
    call.status_reply(201, &status, resource_version, accepted)
}
