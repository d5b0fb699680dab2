//! Admission helpers for objects that are posted but never stored, such as a Binding or a
//! TokenReview.

use std::sync::Arc;

use api::meta::GroupVersionKind;
use api::status::Status;
use patch::managed::Writer;
use serde_json::Value;

use super::{Attributes, Phase};
use crate::Registry;
use crate::objects::metadata;
use crate::resources::{Resource, built_in};
use crate::write::track_fields_of_unstored;

/// Finds the resource of a built-in kind that has no storage, so that the rules of webhooks and
/// policies can be matched against it.
///
/// # Errors
///
/// 404 for any other kind.
pub fn resource_of<'r>(
    registry: &'r Registry,
    kind: &GroupVersionKind,
) -> Result<&'r Arc<Resource>, Status> {
    let all = registry.catalog.unstored.get_or_init(|| built_in::unstored(*registry.features()));
    all.iter().find(|resource| resource.kind == *kind).ok_or_else(Status::unknown_resource)
}

/// Whether a webhook or policy may see the request, according to `Plugin::shows_object`.
#[must_use]
pub fn is_shown(request: &Attributes<'_>) -> bool {
    let admission = &request.registry.admission;
    admission.shows_object(Phase::Mutate, request)
        || admission.shows_object(Phase::Validate, request)
}

/// Clears the metadata that neither clients nor webhooks may set on a new object.
pub fn clear_system_fields(object: &mut Value) {
    for field in metadata::SERVER_OWNED.into_iter().filter(|field| *field != "managedFields") {
        metadata::set(object, field, Value::Null);
    }
}

/// Runs the restricting and the mutating plugins on a posted object. If there is a `manager`, the
/// object first gets its managedFields.
///
/// # Errors
///
/// The first rejection.
pub async fn mutate(
    request: &Attributes<'_>,
    mut object: Value,
    manager: Option<&str>,
) -> Result<Value, Status> {
    let Registry { admission, clock, .. } = request.registry;
    // Copy the namespace from the URL into the object. Otherwise a client could hide the namespace
    // from a webhook by leaving it out of the body.
    metadata::set(&mut object, "namespace", request.namespace.into());
    if let Some(manager) = manager {
        let writer = Writer { manager, now: clock.timestamp() };
        let release = request.registry.features().release();
        object =
            track_fields_of_unstored(release, request.kind, request.subresource, object, writer);
    }
    admission.restrict(request, &object).await?;
    Ok(admission.mutate_unstored(request, &object).await?.unwrap_or(object))
}
