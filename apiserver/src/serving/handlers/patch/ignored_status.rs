//! Notices a patch of only `status` that is sent to the main resource. The client gets a 200, so
//! only the log of `--log-failures` can tell that nothing was written.

use std::sync::atomic::Ordering;

use api::json::Fields as _;
use api::loggable;
use serde_json::Value;

use crate::serving::handlers::ResourceRequest;

/// The fields of `metadata` that say which object a patch is for.
const IDENTIFYING: [&str; 4] = ["name", "namespace", "resourceVersion", "uid"];

/// Marks the request if its patch, which has turned `live` into `patched`, is going to be ignored.
pub(super) fn note(
    call: &ResourceRequest,
    live: &Value,
    patched: &Value,
    body_bytes: usize,
    patch: impl FnOnce() -> Value,
) {
    let resource = &call.resource;
    // Generated CRDs have an empty status, which correct installers patch back each time.
    let is_crd = resource.is_typed() && resource.kind.kind == "CustomResourceDefinition";
    let is_ignored = call.server.registry.failure_log.is_some()
        && call.subresource.is_none()
        && resource.status_is_subresource_only()
        && !is_crd
        && loggable::is_described(body_bytes)
        && patched.member("status") != live.member("status")
        && sets_only_status(&patch());
    call.request.record.is_status_ignored.store(is_ignored, Ordering::Relaxed);
}

/// `patch` is a JSON patch if it is a list, and otherwise a part of the object.
fn sets_only_status(patch: &Value) -> bool {
    if let Value::Array(operations) = patch {
        let mut writes = operations.iter().filter(|operation| operation.text("op") != "test");
        return writes.all(|write| write.text("path").split('/').nth(1) == Some("status"));
    }

    let is_beside_status = |(name, value): (&String, &Value)| match (name.as_str(), value) {
        ("apiVersion" | "kind" | "status", _) => false,
        ("metadata", Value::Object(fields)) => {
            fields.keys().any(|field| !IDENTIFYING.contains(&field.as_str()))
        }
        _ => true,
    };
    patch.has("status") && !patch.as_object().into_iter().flatten().any(is_beside_status)
}
