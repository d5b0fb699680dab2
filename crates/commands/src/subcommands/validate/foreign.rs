//! Distinguishes other tools' YAML files from manifests, including broken manifests.

use std::sync::LazyLock;

use api::decode::Tree;
use regex::Regex;
use system::manifests::objects::{self, Object};

use super::releases::EVERY_VERSION;

/// API groups of the files that tools such as kind and kubeadm read, besides `*.config.k8s.io`.
const TOOL_GROUPS: [&str; 6] =
    ["audit.k8s.io", "k3d.io", "kind.x-k8s.io", "kpt.dev", "kubeadm.k8s.io", "skaffold"];

const HEADER: [&str; 3] = ["apiVersion", "kind", "metadata"];

/// Requires two of the three `HEADER` fields, so that a manifest without `kind` is still an error.
/// One is not enough, because a Chart.yaml has one, and so do some charts' values files.
fn has_header(has: impl Fn(&str) -> bool) -> bool {
    HEADER.into_iter().filter(|field| has(field)).count() >= 2
}

/// Whether these name a built-in type, in any version. Other tools use `v1` too, as a kubeconfig
/// does, so there the kind decides.
fn is_built_in(api_version: &str, kind: &str) -> bool {
    if api_version.is_empty() || kind.is_empty() || !kind.chars().all(char::is_alphanumeric) {
        return false;
    }
    let group = objects::group_of(api_version);
    if !group.is_empty() && EVERY_VERSION.has_group(group) {
        return true;
    }

    let item_kind = kind.strip_suffix("List").unwrap_or(kind);
    // The kinds of `extensions` moved to other groups.
    ["", "extensions"].contains(&group)
        && (item_kind.is_empty()
            || EVERY_VERSION.iter().any(|it| it.kind.kind.eq_ignore_ascii_case(item_kind)))
}

/// Whether a document that cannot be parsed was meant as a manifest.
pub(super) fn resembles_manifest(source: &str) -> bool {
    /// The name and value of a top-level field of YAML, or of any field of JSON.
    #[expect(clippy::expect_used, reason = "the pattern is a constant, and tested")]
    static TYPE_FIELD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?m)(?:^|")([A-Za-z]+)"? *: *["']?([A-Za-z0-9./-]+)"#)
            .expect("a valid pattern")
    });

    let has = |field: &str| {
        source.match_indices(field).any(|(at, _)| {
            source[at + field.len()..].trim_start_matches(['"', ' ']).starts_with(':')
        })
    };
    let [api_version, kind] = ["apiVersion", "kind"].map(|wanted| {
        let mut fields = TYPE_FIELD.captures_iter(source).map(|found| found.extract().1);
        fields.find(|[name, _]| name.eq_ignore_ascii_case(wanted)).map_or("", |[_, value]| value)
    });
    has_header(has) || is_built_in(api_version, kind)
}

/// Whether a value without a known schema was meant for a cluster.
pub(super) fn is_manifest(tree: &Tree) -> bool {
    if let Tree::List(items) = tree {
        return items.iter().any(is_manifest);
    }
    let has = |field: &str| tree.member(field).is_some();
    let [api_version, kind] = objects::intended_type(tree);
    // Many tools give their settings a kind, but few give them metadata.
    (has_header(has) && (has("metadata") || has("spec") || has("items")))
        || is_built_in(api_version, kind)
}

/// Whether an object configures a tool.
pub(super) fn is_for_a_tool(object: &Object) -> bool {
    let annotations = object.tree.member("metadata").and_then(|it| it.member("annotations"));
    let local = annotations.and_then(|it| it.text_member("config.kubernetes.io/local-config"));
    object.group().ends_with(".config.k8s.io")
        || TOOL_GROUPS.contains(&object.group())
        || object.api_version() == "builtin"
        || local.is_some_and(|value| value != "false")
}
