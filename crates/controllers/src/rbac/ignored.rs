//! Recognises the ClusterRoleBindings that a server created for users whom this server does not have.
//!
//! They are not deleted, because another replica on the same store may need them.

use api::json::Fields as _;
use registry::objects::{ObjectEntry, ObjectStore};
use serde_json::Value;

use super::FIELD_MANAGER;

/// Whether the entry is one of the `ignored` bindings, and no user has written or edited it.
pub(super) fn is_ignored(ignored: &[Value], store: &ObjectStore, entry: &ObjectEntry) -> bool {
    let is_it = |binding: &Value| {
        binding["kind"] == store.resource.kind.kind
            && binding["metadata"]["name"] == entry.object.metadata.name
            && is_unedited(&entry.object.value(&store.resource), binding)
    };
    ignored.iter().any(is_it)
}

fn is_unedited(stored: &Value, created: &Value) -> bool {
    // Finalizers and owners do not count, because they are set without the escalation check.
    let is_edit = |entry: &Value| {
        let fields = &entry["fieldsV1"];
        let metadata = &fields["f:metadata"];
        entry["manager"] != FIELD_MANAGER
            && (fields.has("f:subjects")
                || metadata.has("f:labels")
                || metadata.has("f:annotations"))
    };
    stored["subjects"] == created["subjects"]
        && stored["roleRef"] == created["roleRef"]
        && !stored["metadata"].items("managedFields").iter().any(is_edit)
}
