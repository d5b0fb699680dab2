//! ResourceQuota scopes. A quota with scopes matches only pods or claims.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::usage::Counted;
use crate::groups::core::pod::defaults as pod;

pub(super) fn is_terminal(pod: &Value) -> bool {
    matches!(pod.member("status").text("phase"), "Failed" | "Succeeded")
}

/// Whether a quota has `scopes` or a `scopeSelector`.
pub(super) fn has_scopes(quota: &Value) -> bool {
    let spec = quota.member("spec");
    !spec.is_blank("scopes") || !spec.member("scopeSelector").is_blank("matchExpressions")
}

/// Whether an object matches all scopes of a quota.
pub(super) fn matches(quota: &Value, counted: Counted<'_>, object: &Value) -> bool {
    if !has_scopes(quota) {
        return true;
    }
    let is_in_scope = match (counted.group, counted.plural) {
        ("", "pods") => is_pod_in_scope,
        ("", "persistentvolumeclaims") => is_claim_in_scope,
        _ => return false,
    };
    let spec = quota.member("spec");
    let exists = Value::Null;
    let named = spec.items("scopes").iter().map(|scope| (scope.as_str(), &exists));
    let selected = spec.member("scopeSelector").items("matchExpressions");
    let selected = selected.iter().map(|term| (term.member("scopeName").as_str(), term));
    // Evaluating a scope may read the whole pod, so a repeated scope is evaluated only once. The
    // two class scopes are the exception, because their result depends on the selector term.
    let mut checked = BTreeSet::new();
    named.chain(selected).all(|(scope, term)| {
        let is_of_class = matches!(scope, Some("PriorityClass" | "VolumeAttributesClass"));
        let is_repeated = !is_of_class && !checked.insert(scope);
        is_repeated || is_in_scope(object, scope.unwrap_or_default(), term)
    })
}

/// While a claim's VolumeAttributesClass is being changed, the claim matches both the old and the
/// new class.
fn is_claim_in_scope(claim: &Value, scope: &str, term: &Value) -> bool {
    let status = claim.member("status");
    let mut classes = vec![
        claim.member("spec").text("volumeAttributesClassName"),
        status.text("currentVolumeAttributesClassName"),
        status.member("modifyVolumeStatus").text("targetVolumeAttributesClassName"),
    ];
    classes.retain(|class| !class.is_empty());
    if classes.is_empty() {
        classes.push("");
    }
    scope == "VolumeAttributesClass" && classes.iter().any(|class| has_class(class, term))
}

fn is_pod_in_scope(object: &Value, scope: &str, term: &Value) -> bool {
    let pod = object.member("spec");
    let terminating = pod.int("activeDeadlineSeconds").is_some_and(|seconds| seconds >= 0);
    let best_effort = || pod::qos_class_of(object) == "BestEffort";
    match scope {
        "Terminating" => terminating,
        "NotTerminating" => !terminating,
        "BestEffort" => best_effort(),
        "NotBestEffort" => !best_effort(),
        "PriorityClass" => has_class(pod.text("priorityClassName"), term),
        "CrossNamespacePodAffinity" => is_cross_namespace(pod.member("affinity")),
        _ => false,
    }
}

fn has_class(class: &str, term: &Value) -> bool {
    let listed = term.items("values").iter().any(|value| value == class);
    match term.text("operator") {
        "In" => !class.is_empty() && listed,
        "NotIn" => class.is_empty() || !listed,
        "DoesNotExist" => class.is_empty(),
        _ => !class.is_empty(),
    }
}

fn is_cross_namespace(affinity: &Value) -> bool {
    let across = |term: &Value| !term.is_blank("namespaces") || term.has("namespaceSelector");
    ["podAffinity", "podAntiAffinity"].into_iter().any(|kind| {
        let kind = affinity.member(kind);
        let preferred = kind.items("preferredDuringSchedulingIgnoredDuringExecution");
        kind.items("requiredDuringSchedulingIgnoredDuringExecution").iter().any(across)
            || preferred.iter().any(|term| across(term.member("podAffinityTerm")))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn in_scope(scope: &Value, pod: &Value) -> bool {
        let quota = if scope.is_string() {
            json!({"spec": {"scopes": [scope]}})
        } else {
            json!({"spec": {"scopeSelector": {"matchExpressions": [scope]}}})
        };
        matches(&quota, Counted { group: "", plural: "pods" }, &json!({"spec": pod}))
    }

    #[test]
    fn scopes_partition_pods() {
        let terminating = json!({"activeDeadlineSeconds": 5});
        let burstable = json!({"containers": [{"resources": {"requests": {"cpu": "1"}}}]});
        for (scope, matches_terminating, matches_burstable) in [
            ("Terminating", true, false),
            ("NotTerminating", false, true),
            ("BestEffort", true, false),
            ("NotBestEffort", false, true),
            ("Other", false, false),
        ] {
            assert_eq!(in_scope(&json!(scope), &terminating), matches_terminating, "{scope}");
            assert_eq!(in_scope(&json!(scope), &burstable), matches_burstable, "{scope}");
        }
    }

    #[test]
    fn scope_selectors_match_priority_classes() {
        let term = |operator: &str, values: Value| json!({"scopeName": "PriorityClass", "operator": operator, "values": values});
        let high = json!({"priorityClassName": "high"});
        let none = json!({});
        for (term, of_high, of_none) in [
            (term("In", json!(["high"])), true, false),
            (term("In", json!(["low"])), false, false),
            (term("NotIn", json!(["high"])), false, true),
            (term("Exists", Value::Null), true, false),
            (term("DoesNotExist", Value::Null), false, true),
        ] {
            assert_eq!(in_scope(&term, &high), of_high, "{term}");
            assert_eq!(in_scope(&term, &none), of_none, "{term}");
        }
    }

    #[test]
    fn a_quota_with_scopes_matches_only_pods() {
        let quota = json!({"spec": {"scopes": ["NotTerminating"]}});
        assert!(!matches(&quota, Counted { group: "", plural: "services" }, &json!({})));
        assert!(matches(&json!({"spec": {}}), Counted { group: "a", plural: "b" }, &json!({})));
    }
}
