//! Keeps startup from restoring default rules and subjects that a manifest replaces.
//!
//! The manifest would overwrite the restored defaults. But a webhook can delay the restoring write
//! until after the manifest, and other replicas grant the restored permissions in between.

use api::json::Fields as _;
use controllers::leadership::observed_lease::LOAD_FIELD_MANAGER;

use super::order::RBAC_GROUP;
use super::{LoadPlan, Manifest, ManifestLoader};

/// Tells the controllers for which roles and bindings the manifests replace the rules or subjects.
/// Call this before the default roles and bindings are reconciled.
pub(crate) fn leave_roles_to_manifests(
    loader: &ManifestLoader<'_>,
    client: &controllers::Client,
    plan: &LoadPlan,
) {
    let objects: Vec<_> = plan
        .objects
        .iter()
        .filter(|manifest| manifest.group_kind().0 == RBAC_GROUP)
        .filter(|manifest| replaces_permissions(loader, manifest))
        .map(|manifest| loader.object_with_namespace(manifest))
        .collect();
    controllers::access::rbac::leave_to_manifests(client, &objects);
}

/// Whether applying a role or binding replaces its whole list of rules or subjects.
fn replaces_permissions(loader: &ManifestLoader<'_>, manifest: &Manifest) -> bool {
    let field = if manifest.kind().ends_with("Binding") { "subjects" } else { "rules" };
    if manifest.object.get(field).is_some() {
        return true;
    }

    // An apply also removes a list that an earlier manifest has set, unless another manager has
    // written it since.
    let stored =
        loader.find(manifest.api_version(), manifest.kind(), manifest.namespace(), manifest.name());
    let stored = stored.unwrap_or_default();
    stored.member("metadata").items("managedFields").iter().any(|entry| {
        entry.text("manager") == LOAD_FIELD_MANAGER
            && entry["fieldsV1"].get(format!("f:{field}")).is_some()
    })
}
