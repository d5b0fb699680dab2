//! NamespaceAutoProvision: a create in a namespace that does not exist first creates the namespace.
//!
//! Upstream: `Provision.Admit` in `plugin/pkg/admission/namespace/autoprovision`.

use api::status::Status;
use registry::Subresource;
use registry::admission::{Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin};
use registry::own_writes::SERVER;
use registry::write::{LabelSource, WriteContext};
use serde_json::{Value, json};

use super::namespace_lifecycle::is_terminating;

const FIELD_MANAGER: &str = "kube-apiserver";

pub(crate) struct AutoProvision;

impl Plugin for AutoProvision {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        (phase, request.operation) == (Phase::Mutate, Operation::Create)
            && !request.namespace.is_empty()
            && !request.dry_run
            // A late write of a built-in controller must not bring a deleted namespace back.
            && request.user.is_some()
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        object: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        Box::pin(async move {
            if !has_namespace(request).await?
                && let Err(refusal) = create_namespace(request).await
                // Another request may have created it meanwhile.
                && !has_namespace(request).await?
            {
                return Err(match refusal.code {
                    403 => refusal,
                    // The message may be a webhook's.
                    _ => request
                        .forbidden(object, &refusal.message)
                        .with_loggable_cause(refusal.loggable_summary()),
                });
            }
            Ok(Mutated::Unchanged)
        })
    }
}

async fn has_namespace(request: &Attributes<'_>) -> Result<bool, Status> {
    match is_terminating(request).await {
        Err(status) if status.code == 404 => Ok(false),
        found => found.map(|_| true),
    }
}

async fn create_namespace(request: &Attributes<'_>) -> Result<(), Status> {
    let served = request.registry.served();
    let Some(store) = served.stores.find("", "namespaces") else { return Ok(()) };
    let write =
        WriteContext::internal(request.registry, store, FIELD_MANAGER, ("", ""), Subresource::NONE);
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": request.namespace}});
    let (namespace, _) = write.decode(namespace).map_err(Status::other)?;
    SERVER.writes(write.create(namespace, LabelSource::Defaulted)).await.map(drop)
}
