//! Maintains the managedFields of a Scale.

use std::sync::Arc;

use ::patch::fieldset::FieldSet;
use ::patch::managed::{self, Endpoint, OneVersion, Writer};
use api::schema::TypeDef;
use api::status::Status;
use codec::protobuf::known;
use registry::objects::metadata;
use registry::write::WriteContext;
use registry::{Subresource, errors};
use serde_json::Value;

const VERSION: &str = "autoscaling/v1";

pub(super) struct FieldManager<'a> {
    pub(super) type_def: Arc<TypeDef>,
    writer: Writer<'a>,
    is_of_custom_resource: bool,
}

impl<'a> FieldManager<'a> {
    pub(super) fn of(context: &'a WriteContext<'_>) -> Result<Self, Status> {
        Ok(Self {
            type_def: known::type_of(context.registry.features().release(), &super::kind())
                .ok_or_else(Status::unknown_resource)?,
            writer: Writer {
                manager: &context.options.manager,
                now: context.registry.clock.timestamp(),
            },
            is_of_custom_resource: !context.resource.is_typed(),
        })
    }

    pub(super) fn update(&self, live: &Value, mut scale: Value) -> Value {
        self.type_def.prune(&mut scale);
        self.with_endpoint(|endpoint| managed::update(endpoint, Some(live), scale, self.writer))
    }

    pub(super) fn apply(
        &self,
        live: &Value,
        applied: &Value,
        force: bool,
    ) -> Result<Value, Status> {
        if self.is_of_custom_resource && live["metadata"]["managedFields"].is_null() {
            return Err(conversion_error(
                "failed to create manager for existing fields: failed to convert live object",
                &Value::Null,
            ));
        }

        let scale = self.with_endpoint(|endpoint| {
            managed::apply(endpoint, Some(live), applied, self.writer, force)
        });
        let mut scale = scale.map_err(errors::apply)?.object;
        self.type_def.prune(&mut scale);

        let [old, new] = [live, &scale].map(managed::copy_without_managed_fields);
        // Applying `replicas: 0` always counts as a change, because the live Scale omits the field
        // when it is 0.
        if self.is_of_custom_resource && (old != new || applied["spec"]["replicas"] == 0) {
            return Err(conversion_error("failed to convert new object", applied));
        }
        Ok(scale)
    }

    fn with_endpoint<T>(&self, track: impl FnOnce(&Endpoint<'_>) -> T) -> T {
        track(&Endpoint {
            group_version: VERSION,
            kind: "Scale",
            subresource: Subresource::SCALE.name,
            reset_fields: &FieldSet::default(),
            versions: &OneVersion { group_version: VERSION, type_def: &self.type_def },
        })
    }
}

/// Reproduces the error that kube-apiserver returns for a server-side apply to a custom resource's
/// Scale. kube-apiserver passes the Scale to the CRD's converter, which does not know that kind.
fn conversion_error(step: &str, scale: &Value) -> Status {
    let [namespace, name] = ["namespace", "name"].map(|field| metadata::text(scale, field));
    Status::other(format!(
        "{step} ({namespace}/{name}; {VERSION}, Kind=Scale) to proper version: \
         request to convert CR to an invalid group/version: {VERSION}"
    ))
}
