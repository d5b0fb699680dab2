//! Recognises the ClusterRoleBindings that an earlier start or another replica created for users
//! that this server does not have. The authorizer ignores these bindings.
//!
//! They are not deleted, because another replica on the same store may need them.

use registry::hooks::is_binding_adopted;
use registry::objects::{ObjectEntry, ObjectStore};
use serde_json::Value;

/// Whether the entry is one of the `ignored` bindings, and no user has written or edited it.
pub(super) fn is_ignored(ignored: &[Value], store: &ObjectStore, entry: &ObjectEntry) -> bool {
    let matches_entry = |binding: &Value| {
        binding["kind"] == store.resource.kind.kind
            && binding["metadata"]["name"] == entry.object.metadata.name
            && is_unedited(&entry.object.value(&store.resource), binding)
    };
    ignored.iter().any(matches_entry)
}

fn is_unedited(stored: &Value, created: &Value) -> bool {
    stored["subjects"] == created["subjects"]
        && stored["roleRef"] == created["roleRef"]
        && !is_binding_adopted(stored)
}
