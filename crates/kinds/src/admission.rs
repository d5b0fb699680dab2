//! The logic of the built-in admission plugins.
//!
//! These are pure functions: the caller passes in any other objects that a plugin needs. A
//! [`Refusal`] holds only the reason, which the caller usually puts after `… is forbidden: `.

mod classes;
mod devices;
pub(crate) mod limits;
pub(crate) mod namespaces;
pub mod pod_security;
pub(crate) mod priority;
pub mod quota;
mod redundant_tolerations;
mod runtime_class;
mod scopes;
mod secrets;
mod service_account;
mod tolerations;
mod usage;

use api::json::Fields;
use api::loggable::shown_name;
use api::quote::go_quote;
use serde_json::{Value, json};

pub use classes::{check_expansion, default_class, set_ingress_class, set_storage_class};
pub use limits::check_limits;
pub use limits::{fill_limits, is_limited};
pub use namespaces::namespace_refusal;
pub use priority::set_group_priority;
pub use priority::{keep_priority, second_default, set_priority};
pub use runtime_class::{check_overhead, set_runtime_class};
pub use secrets::check_mountable_secrets;
pub use service_account::{
    DEFAULT_ACCOUNT, account_name, mirror_refusal, no_such_account, set_account,
};
pub use tolerations::{TolerationSeconds, tolerate_node_failures};

/// The reason why a plugin rejects a request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refusal(pub String);

/// The field of a pod that has a value in place of an object's name, if `refusal` quotes that value.
/// Plugins look these names up before they are validated.
#[must_use]
pub fn quoted_value_in_reference(pod: &Value, refusal: &str) -> Option<String> {
    let spec = pod.member("spec");
    let is_quoted_value = |name: &str| {
        shown_name(name) != name && (refusal.contains(name) || refusal.contains(&go_quote(name)))
    };

    let named = ["serviceAccountName", "priorityClassName", "runtimeClassName"]
        .map(|field| (field, spec.text(field)));
    let volumes = spec.items("volumes").iter();
    let mounted = volumes.map(|it| ("volumes", it.member("secret").text("secretName")));
    let pulled =
        spec.items("imagePullSecrets").iter().map(|it| ("imagePullSecrets", it.text("name")));
    let mut references = named.into_iter().chain(mounted).chain(pulled);
    references.find(|(_, name)| is_quoted_value(name)).map(|(field, _)| format!("spec.{field}"))
}

/// TaintNodesByCondition: adds the `not-ready` taint to a new node, whatever its status is.
pub fn taint_node(node: &mut Value) {
    let taint = json!({"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"});
    let spec = node.ensure("spec");
    let same = |each: &Value| {
        each.text("key") == taint.text("key") && each.text("effect") == taint.text("effect")
    };
    if !spec.items("taints").iter().any(same) {
        spec.push_item("taints", taint);
    }
}

/// StorageObjectInUseProtection and PodGroupProtection: adds the finalizer that keeps an object in
/// use from being deleted.
pub fn protect(object: &mut Value, finalizer: &str) {
    let metadata = object.ensure("metadata");
    if !metadata.items("finalizers").iter().any(|each| each == finalizer) {
        metadata.push_item("finalizers", finalizer.into());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_tainted_once() {
        let mut node = json!({});
        taint_node(&mut node);
        taint_node(&mut node);
        assert_eq!(node["spec"]["taints"].as_array().unwrap().len(), 1);
    }

    #[test]
    fn the_protection_finalizer_is_appended_once() {
        let mut claim = json!({"metadata": {"finalizers": ["a/b"]}});
        protect(&mut claim, "kubernetes.io/pvc-protection");
        protect(&mut claim, "kubernetes.io/pvc-protection");
        let expected = json!(["a/b", "kubernetes.io/pvc-protection"]);
        assert_eq!(claim["metadata"]["finalizers"], expected);
    }
}
