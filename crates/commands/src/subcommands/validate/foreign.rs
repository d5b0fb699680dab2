//! Distinguishes other tools' YAML files from manifests, including broken manifests.

use api::decode::Tree;
use system::manifests::objects::Object;

use super::unrendered;

/// API groups of the files that tools such as kind and kubeadm read, besides `*.config.k8s.io`.
const TOOL_GROUPS: [&str; 6] =
    ["audit.k8s.io", "k3d.io", "kind.x-k8s.io", "kpt.dev", "kubeadm.k8s.io", "skaffold"];

const HEADER: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// Requires two of the three `HEADER` fields, so that a manifest without `kind` is still an error.
/// One is not enough, because a Chart.yaml has one, and so do some charts' values files.
fn has_header(has: impl Fn(&str) -> bool) -> bool {
    HEADER.into_iter().filter(|field| has(field)).count() >= 2
}

/// Whether a document that cannot be parsed was meant as a manifest.
pub(super) fn resembles_manifest(source: &str) -> bool {
    has_header(|field| {
        source.match_indices(field).any(|(at, _)| {
            source[at + field.len()..].trim_start_matches(['"', ' ']).starts_with(':')
        })
    })
}

/// Whether a value without a known schema was meant for a cluster.
pub(super) fn is_manifest(tree: &Tree) -> bool {
    let has = |field: &str| tree.member(field).is_some();
    match tree {
        Tree::List(items) => items.iter().any(is_manifest),
        // Many tools give their settings a kind, but few give them metadata.
        _ => has_header(has) && (has("metadata") || has("spec") || has("items")),
    }
}

/// Whether an object configures a tool, or has an apiVersion or kind that is not rendered yet.
pub(super) fn is_for_a_tool(object: &Object) -> bool {
    let annotations = object.tree.member("metadata").and_then(|it| it.member("annotations"));
    let local = annotations.and_then(|it| it.text_member("config.kubernetes.io/local-config"));
    object.group().ends_with(".config.k8s.io")
        || TOOL_GROUPS.contains(&object.group())
        || object.api_version() == "builtin"
        || local.is_some_and(|value| value != "false")
        || [object.api_version(), object.kind()].into_iter().any(unrendered::is_unknown)
}
