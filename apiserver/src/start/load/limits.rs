//! Tells a manifest that tightens a limit from one that only widens it.
//!
//! No request has to wait for a wider limit, because it allows all that the stored limit allows.

use std::collections::BTreeMap;

use api::json::Fields as _;
use api::quantity::Quantity;
use kinds::admission::pod_security::{Level, Policy};
use serde_json::Value;

use super::apply::ObjectChange;

/// Returns the entries of a ResourceQuota's `spec.hard` that could deny more than before.
pub(super) fn tightened_quota_limits(change: &ObjectChange) -> BTreeMap<&String, &Value> {
    let old = &change.stored["spec"];
    let new = &change.planned["spec"];
    // An object must match all expressions of the scope selector. So a quota can count more objects
    // only if an expression is removed or changed. `spec.scopes` is immutable.
    let [old_scopes, new_scopes] =
        [old, new].map(|spec| spec["scopeSelector"].items("matchExpressions"));
    let counts_more = old_scopes.iter().any(|scope| !new_scopes.contains(scope));
    new.entries("hard")
        .filter(|(name, limit)| counts_more || is_lowered(old["hard"].member(name), limit))
        .collect()
}

/// Whether an upper bound is new or lower.
fn is_lowered(old: &Value, new: &Value) -> bool {
    old.is_null() || Quantity::of(new) < Quantity::of(old)
}

/// Whether a lower bound is new or higher.
fn is_raised(old: &Value, new: &Value) -> bool {
    old.is_null() || Quantity::of(new) > Quantity::of(old)
}

/// Whether a LimitRange's item of this type could deny more than before, or sets other defaults.
pub(super) fn tightens_limit_range(change: &ObjectChange, item_type: &str) -> bool {
    let [old, new] = [&change.stored, &change.planned].map(|range| {
        let mut items = range["spec"].items("limits").iter();
        items.find(|item| item.text("type") == item_type).unwrap_or(&Value::Null)
    });
    let has_bound = |field: &str, is_tighter: fn(&Value, &Value) -> bool| {
        new.entries(field).any(|(name, bound)| is_tighter(old[field].member(name), bound))
    };
    has_bound("min", is_raised)
        || has_bound("max", is_lowered)
        || has_bound("maxLimitRequestRatio", is_lowered)
        || changes_default(old, new, "default")
        || changes_default(old, new, "defaultRequest")
}

/// Whether a default changes, other than by following the value that it is derived from. A derived
/// default changes whenever its bound is widened, but its stored value then still lies within the
/// new bounds.
fn changes_default(old: &Value, new: &Value, field: &str) -> bool {
    old.entries(field).chain(new.entries(field)).any(|(name, _)| {
        old[field][name] != new[field][name]
            && !(is_derived(old, field, name) && is_derived(new, field, name))
    })
}

/// Whether a default has the value that the server fills in if a manifest leaves it out.
fn is_derived(item: &Value, field: &str, name: &str) -> bool {
    let source = match field {
        "default" => "max",
        _ if item["default"].has(name) => "default",
        _ => "min",
    };
    item[field][name] == item[source][name]
}

/// Whether a namespace's labels could make Pod Security deny more than before.
pub(super) fn tightens_pod_security(change: &ObjectChange, defaults: Policy) -> bool {
    let [old, new] = [&change.stored, &change.planned]
        .map(|namespace| Policy::of_labels(&namespace["metadata"]["labels"], defaults).0.enforce);
    let is_privileged = new.level == Level::Privileged;
    // Any change of the policy version counts, because another version can both add and relax
    // checks.
    !is_privileged && (new.level > old.level || new.version != old.version)
}
