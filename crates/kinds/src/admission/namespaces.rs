//! The namespaces that the NamespaceLifecycle plugin protects from deletion.

const PROTECTED: [&str; 3] = ["default", "kube-public", "kube-system"];

/// Why the plugin rejects the deletion of a namespace, if it does.
#[must_use]
pub fn namespace_refusal(name: &str) -> Option<&'static str> {
    PROTECTED.contains(&name).then_some("this namespace may not be deleted")
}
