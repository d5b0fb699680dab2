//! Validation of updates to pods with scheduling gates.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::common::checks;

/// The path from a pod's spec to its required node selector terms.
const TERMS: [&str; 4] = [
    "affinity",
    "nodeAffinity",
    "requiredDuringSchedulingIgnoredDuringExecution",
    "nodeSelectorTerms",
];

/// Gates can only be removed. While a pod is gated, its node selection can only be narrowed.
pub(super) fn validate_update(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    let gates: BTreeSet<_> =
        old.items("schedulingGates").iter().map(|gate| gate.text("name")).collect();
    let names = spec.items("schedulingGates").iter().map(|gate| gate.text("name"));
    for (index, name) in names.enumerate().filter(|(_, name)| !gates.contains(name)) {
        let detail = format!("only deletion is allowed, but found new scheduling gate '{name}'");
        errors.push(Error::forbidden(
            &path.child("schedulingGates").index(index).child("name"),
            detail,
        ));
    }

    if gates.is_empty() {
        return;
    }

    let selector = spec.member("nodeSelector");
    if old.entries("nodeSelector").any(|(key, value)| selector.member(key) != value) {
        let detail = "only additions to spec.nodeSelector are allowed (no mutations or deletions)";
        errors.push(Error::invalid(
            &path.child("nodeSelector"),
            checks::shown_map(selector),
            detail,
        ));
    }

    validate_terms_update(errors, spec, old, path);
}

/// Terms are ORed, so they can be added only to an empty list. Existing terms can gain
/// requirements. Upstream: `validateNodeAffinityMutation`.
fn validate_terms_update(errors: &mut Errors, spec: &Value, old: &Value, path: &Path) {
    let [new, old] =
        [spec, old].map(|spec| TERMS.iter().fold(spec, |value, name| value.member(name)));
    let Some(old) = old.as_array().filter(|old| !old.is_empty()) else { return };
    let path = TERMS.iter().fold(path.clone(), |path, name| path.child(name));
    let release = errors.release();
    let shown = |terms| checks::shown_as(release, "NodeSelectorTerm", terms);
    let Some(terms) = new.as_array().filter(|new| new.len() == old.len()) else {
        let detail = "no additions/deletions to non-empty NodeSelectorTerms list are allowed";
        return errors.push(Error::invalid(&path, shown(new), detail));
    };

    for (index, (term, old)) in terms.iter().zip(old).enumerate() {
        let lists = ["matchExpressions", "matchFields"];
        // An empty term matches no node, so adding to it would widen the selection.
        let is_empty = |term: &Value| lists.iter().all(|list| term.items(list).is_empty());
        let is_kept = lists.iter().all(|list| term.items(list).starts_with(old.items(list)));
        if !is_kept || is_empty(old) != is_empty(term) {
            let detail = "only additions are allowed (no mutations or deletions)";
            errors.push(Error::invalid(&path.index(index), shown(term), detail));
        }
    }
}
