//! Special cases in the deletion of some kinds.

use serde_json::Value;

#[expect(deprecated, reason = "released paths")]
pub use crate::compat::refusal;
use crate::groups;
pub use crate::groups::apiextensions::CLEANUP;

/// The warning for a client that deletes without a propagation policy.
#[must_use]
pub fn warning(group: &str, kind: &str) -> Option<&'static str> {
    groups::find(group, kind)?.traits.deletion_warning
}

/// Whether something other than `metadata.finalizers` blocks an object's removal, such as a
/// namespace's `spec.finalizers`.
#[must_use]
pub fn holds(group: &str, kind: &str, object: &Value) -> bool {
    groups::find(group, kind).is_some_and(|kind| (kind.deletion.is_blocked)(object))
}

/// The finalizer that is added when deletion begins, such as the one that keeps a CRD until its
/// custom resources are gone.
#[must_use]
pub fn finalizer(group: &str, kind: &str) -> Option<&'static str> {
    groups::find(group, kind)?.traits.finalizer
}

/// Makes the kind's own changes to an object when its deletion begins.
pub fn begin(group: &str, kind: &str, object: &mut Value) {
    if let Some(kind) = groups::find(group, kind) {
        (kind.deletion.begin)(object);
    }
}

/// Whether propagation policies have no effect on a kind.
#[must_use]
pub fn ignores_propagation(group: &str, kind: &str) -> bool {
    groups::find(group, kind).is_some_and(|kind| kind.traits.ignores_propagation)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_namespace_stays_until_its_own_finalizers_are_gone() {
        let mut namespace = json!({ "spec": { "finalizers": ["kubernetes"] }, "status": {} });
        assert!(holds("", "Namespace", &namespace));
        begin("", "Namespace", &mut namespace);
        assert_eq!(namespace["status"]["phase"], "Terminating");
        namespace["spec"]["finalizers"] = Value::Null;
        assert!(!holds("", "Namespace", &namespace));
    }

    #[test]
    #[expect(deprecated, reason = "released functions keep working")]
    fn some_namespaces_cannot_be_deleted() {
        assert!(refusal("", "Namespace", "default").is_some());
        assert_eq!(refusal("", "Namespace", "mine"), None);
        assert_eq!(refusal("", "ConfigMap", "default"), None);
    }
}
