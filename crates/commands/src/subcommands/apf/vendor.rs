//! FlowSchema subjects of a vendor-specific kind, such as `UserAgent`. The vendor's server accepts
//! them, so they occur in dumps, but we cannot tell which requests they match.

use api::decode::Tree;
use api::quote::go_quote;
use insight::Objects;
use serde_json::{Value, json};

const KNOWN_KINDS: [&str; 3] = ["User", "Group", "ServiceAccount"];

/// The JSON pointer and kind of each vendor-specific subject of one FlowSchema.
#[derive(Default)]
pub(super) struct Subjects(Vec<(String, String)>);

impl Subjects {
    /// Replaces each vendor-specific subject with a valid one, so that the rest can be validated.
    pub(super) fn take(schema: &mut Tree) -> Self {
        let text = |name: &str, text: &str| (name.to_owned(), Tree::String(text.to_owned()));
        let mut taken = Vec::new();
        let rules = member(schema, "spec").map(|spec| items(spec, "rules")).unwrap_or_default();
        for (number, rule) in rules.iter_mut().enumerate() {
            for (index, subject) in items(rule, "subjects").iter_mut().enumerate() {
                if let Some(kind) = subject.text_member("kind").filter(|kind| is_unknown(kind)) {
                    taken.push((format!("/spec/rules/{number}/subjects/{index}"), kind.to_owned()));
                    let user = ("user".to_owned(), Tree::Object(vec![text("name", "*")]));
                    *subject = Tree::Object(vec![text("kind", "User"), user]);
                }
            }
        }
        Self(taken)
    }

    /// Whether to ignore an error in `field`. A FlowSchema with a vendor-specific subject may have
    /// the precedence that Kubernetes reserves for `exempt`.
    pub(super) fn ignores_error_in(&self, field: &str) -> bool {
        !self.0.is_empty() && field == "spec.matchingPrecedence"
    }

    pub(super) fn put_back(self, schema: &mut Value) {
        for (pointer, kind) in self.0 {
            if let Some(subject) = schema.pointer_mut(&pointer) {
                *subject = json!({ "kind": kind });
            }
        }
    }
}

/// A warning for each FlowSchema that has a vendor-specific subject.
pub(super) fn warnings(objects: &Objects) -> impl Iterator<Item = String> {
    objects.schemas.iter().filter_map(|(name, entry)| {
        let mut subjects = entry.object.spec.rules.iter().flat_map(|rule| &rule.subjects);
        let kind = go_quote(&subjects.find(|subject| is_unknown(&subject.kind))?.kind);
        Some(format!(
            "FlowSchema {name} has a subject of kind {kind}, which is not understood. This report \
             assumes that it matches no request."
        ))
    })
}

/// A known kind in the wrong case is a typo, which validation should report.
fn is_unknown(kind: &str) -> bool {
    !kind.is_empty() && !KNOWN_KINDS.iter().any(|known| known.eq_ignore_ascii_case(kind))
}

fn member<'t>(tree: &'t mut Tree, name: &str) -> Option<&'t mut Tree> {
    let Tree::Object(members) = tree else { return None };
    members.iter_mut().rfind(|(key, _)| key == name).map(|(_, value)| value)
}

fn items<'t>(tree: &'t mut Tree, name: &str) -> &'t mut [Tree] {
    match member(tree, name) {
        Some(Tree::List(items)) => items,
        _ => &mut [],
    }
}
