//! The LimitRanger plugin: default requests and limits, and their minimum, maximum and ratio.

use std::collections::BTreeSet;

use api::json::Fields;
use api::quantity::Quantity;
use serde_json::{Value, json};

use super::Refusal;
use super::usage::Amounts;
use crate::groups::core::pod::defaults as pod;

/// The annotation that records which defaults the plugin set.
const ANNOTATION: &str = "kubernetes.io/limit-ranger";

/// Whether LimitRanges apply to a kind.
#[must_use]
pub fn is_limited(group: &str, kind: &str) -> bool {
    group.is_empty() && matches!(kind, "Pod" | "PersistentVolumeClaim")
}

/// Sets the default requests and limits of a LimitRange on the containers of a pod.
pub fn fill_limits(pod: &mut Value, range: &Value) {
    let mut defaults = json!({});
    for item in items(range, "Container") {
        defaults.add_missing("limits", item.member("default"));
        defaults.add_missing("requests", item.member("defaultRequest"));
    }

    let mut applied = Vec::new();
    if let Some(spec) = pod.present_mut("spec") {
        for (list, what) in [("containers", "container"), ("initContainers", "init container")] {
            for container in spec.items_mut(list) {
                for (field, word) in [("requests", "request"), ("limits", "limit")] {
                    let names = add_defaults(container, field, defaults.member(field));
                    if !names.is_empty() {
                        let name = container.text("name");
                        applied.push(format!("{} {word} for {what} {name}", names.join(", ")));
                    }
                }
            }
        }
    }

    if !applied.is_empty() {
        let text = format!("LimitRanger plugin set: {}", applied.join("; "));
        let annotations = pod.ensure("metadata").ensure("annotations");
        annotations.set(ANNOTATION, text);
        if let Value::Object(annotations) = annotations {
            annotations.sort_keys();
        }
    }
}

/// Adds the defaults that a container lacks, and returns their resource names, sorted.
fn add_defaults(container: &mut Value, field: &str, quantities: &Value) -> Vec<String> {
    let own = container.member("resources").member(field);
    let missing = quantities.as_object().into_iter().flatten();
    let missing = missing.map(|(name, _)| name.clone()).filter(|name| !own.has(name));
    let mut names: Vec<String> = missing.collect();
    names.sort_unstable();
    if !names.is_empty() {
        container.ensure("resources").add_missing(field, quantities);
    }
    names
}

fn items<'a>(range: &'a Value, kind: &'a str) -> impl Iterator<Item = &'a Value> {
    range.member("spec").items("limits").iter().filter(move |item| item.text("type") == kind)
}

/// Checks a pod or claim against a LimitRange, but not the requests and limits that are unchanged
/// from `old`.
///
/// # Errors
///
/// Every minimum, maximum and ratio that the object violates, in one message.
pub fn check_limits(
    kind: &str,
    object: &Value,
    old: Option<&Value>,
    range: &Value,
) -> Result<(), Refusal> {
    let spec = object.member("spec");
    let old = old.map(|old| old.member("spec"));
    let own = |parent: &Value, field: &str| quantities(parent.member("resources").member(field));
    let mut errors = Vec::new();

    if kind == "Pod" {
        for item in items(range, "Container") {
            for list in ["containers", "initContainers"] {
                for (index, container) in spec.items(list).iter().enumerate() {
                    let old = old.and_then(|old| old.items(list).get(index));
                    check_item(
                        item,
                        &UpdatedAmounts::requests_and_limits(container, old, own),
                        &mut errors,
                    );
                }
            }
        }
        for item in items(range, "Pod") {
            check_item(
                item,
                &UpdatedAmounts::requests_and_limits(spec, old, pod_total),
                &mut errors,
            );
        }
    } else {
        let [requests, _] = UpdatedAmounts::requests_and_limits(spec, old, own);
        for item in items(range, kind) {
            check_requests(item, kind, &requests, &mut errors);
        }
    }

    let mut seen = BTreeSet::new();
    errors.retain(|error| seen.insert(error.clone()));
    match errors.len() {
        0 => Ok(()),
        1 => Err(Refusal(errors.remove(0))),
        _ => Err(Refusal(format!("[{}]", errors.join(", ")))),
    }
}

pub(super) fn quantities(object: &Value) -> Amounts {
    let fields = object.as_object().into_iter().flatten();
    fields.map(|(name, quantity)| (name.clone(), Quantity::of(quantity))).collect()
}

/// A pod's total requests or limits: the sum over its containers, or the peak during init
/// containers if that is higher. Pod-level resources override both.
pub(super) fn pod_total(spec: &Value, field: &str) -> Amounts {
    let mut sums = pod::container_sums(spec, field);
    sums.extend(quantities(spec.member("resources").member(field)));
    sums
}

/// An object's requests or limits. On an update, `old` holds their previous values.
struct UpdatedAmounts {
    new: Amounts,
    old: Option<Amounts>,
}

impl UpdatedAmounts {
    fn requests_and_limits(
        new: &Value,
        old: Option<&Value>,
        read: fn(&Value, &str) -> Amounts,
    ) -> [Self; 2] {
        ["requests", "limits"]
            .map(|field| Self { new: read(new, field), old: old.map(|old| read(old, field)) })
    }

    fn is_unchanged(&self, name: &str) -> bool {
        self.old.as_ref().is_some_and(|old| match (old.get(name), self.new.get(name)) {
            (Some(old), Some(new)) => old.equals(*new),
            (old, new) => old == new,
        })
    }

    /// The new amount, unless it is missing or unchanged.
    fn changed(&self, name: &str) -> Option<&Quantity> {
        self.new.get(name).filter(|_| !self.is_unchanged(name))
    }
}

fn check_item(item: &Value, [requests, limits]: &[UpdatedAmounts; 2], errors: &mut Vec<String>) {
    let kind = item.text("type");
    for (name, min) in quantities(item.member("min")) {
        let rule = format!("minimum {name} usage per {kind} is {min}");
        match (requests.changed(&name), limits.changed(&name)) {
            (None, _) if !requests.is_unchanged(&name) => {
                errors.push(format!("{rule}.  No request is specified"));
            }
            (Some(own), _) if *own < min => errors.push(format!("{rule}, but request is {own}")),
            (_, Some(own)) if *own < min => errors.push(format!("{rule}, but limit is {own}")),
            _ => {}
        }
    }

    for (name, max) in quantities(item.member("max")) {
        let rule = format!("maximum {name} usage per {kind} is {max}");
        match (requests.changed(&name), limits.changed(&name)) {
            (_, None) if !limits.is_unchanged(&name) => {
                errors.push(format!("{rule}.  No limit is specified"));
            }
            (_, Some(own)) if *own > max => errors.push(format!("{rule}, but limit is {own}")),
            (Some(own), _) if *own > max => errors.push(format!("{rule}, but request is {own}")),
            _ => {}
        }
    }

    for (name, max) in quantities(item.member("maxLimitRequestRatio")) {
        let rule = format!("{name} max limit to request ratio per {kind} is {max}");
        let own =
            |quantities: &Amounts| quantities.get(&name).copied().filter(|own| own.sign().is_gt());
        match (own(&requests.new), own(&limits.new)) {
            _ if requests.is_unchanged(&name) && limits.is_unchanged(&name) => {}
            (None, _) => {
                errors.push(format!("{rule}, but no request is specified or request is 0"));
            }
            (_, None) => errors.push(format!("{rule}, but no limit is specified or limit is 0")),
            (Some(request), Some(limit)) => {
                // Divide whole thousandths. With floating-point fractions, 270m / 90m exceeds 3.
                let millis =
                    |each: Quantity| (each.rounded_to_millis().approximate() * 1e3).round();
                let ratio = millis(limit) / millis(request);
                if ratio * 1e3 > millis(max) {
                    errors.push(format!("{rule}, but provided ratio is {ratio:.6}"));
                }
            }
        }
    }
}

/// Checks the requests of a PersistentVolumeClaim. A claim's limits are not checked.
fn check_requests(item: &Value, kind: &str, requests: &UpdatedAmounts, errors: &mut Vec<String>) {
    for (name, min) in quantities(item.member("min")) {
        let rule = format!("minimum {name} usage per {kind} is {min}");
        match requests.changed(&name) {
            None if requests.is_unchanged(&name) => {}
            None => errors.push(format!("{rule}.  No request is specified")),
            Some(own) if *own < min => errors.push(format!("{rule}, but request is {own}")),
            Some(_) => {}
        }
    }
    for (name, max) in quantities(item.member("max")) {
        let rule = format!("maximum {name} usage per {kind} is {max}");
        match requests.changed(&name) {
            None if requests.is_unchanged(&name) => {}
            None => errors.push(format!("{rule}.  No request is specified")),
            Some(own) if *own > max => errors.push(format!("{rule}, but request is {own}")),
            Some(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(item: &Value) -> Value {
        json!({"spec": {"limits": [item]}})
    }

    fn pod(requests: &Value, limits: &Value) -> Value {
        let resources = json!({"requests": requests, "limits": limits});
        json!({"metadata": {}, "spec": {"containers": [{"name": "c", "resources": resources}]}})
    }

    #[test]
    fn containers_get_default_requests_and_limits() {
        let range = range(&json!({"type": "Container", "default": {"memory": "1Gi", "cpu": "2"},
            "defaultRequest": {"cpu": "1"}}));
        let mut pod = pod(&json!({}), &json!({"cpu": "4"}));
        fill_limits(&mut pod, &range);
        let resources = &pod["spec"]["containers"][0]["resources"];
        assert_eq!(resources["requests"], json!({"cpu": "1"}));
        assert_eq!(resources["limits"], json!({"cpu": "4", "memory": "1Gi"}));
        assert_eq!(
            pod["metadata"]["annotations"][ANNOTATION],
            "LimitRanger plugin set: cpu request for container c; memory limit for container c"
        );
    }

    #[test]
    fn violations_have_kube_apiservers_messages() {
        let container = |field: &str, quantity: &str| {
            let mut item = json!({"type": "Container"});
            item[field] = json!({"cpu": quantity});
            range(&item)
        };
        for (range, requests, limits, message) in [
            (
                container("min", "100m"),
                json!({}),
                json!({}),
                "minimum cpu usage per Container is 100m.  No request is specified",
            ),
            (
                container("min", "100m"),
                json!({"cpu": "50m"}),
                json!({}),
                "minimum cpu usage per Container is 100m, but request is 50m",
            ),
            (
                container("max", "1"),
                json!({"cpu": "50m"}),
                json!({"cpu": "2"}),
                "maximum cpu usage per Container is 1, but limit is 2",
            ),
            (
                container("max", "1"),
                json!({}),
                json!({}),
                "maximum cpu usage per Container is 1.  No limit is specified",
            ),
            (
                container("maxLimitRequestRatio", "2"),
                json!({"cpu": "1"}),
                json!({"cpu": "3"}),
                "cpu max limit to request ratio per Container is 2, but provided ratio is 3.000000",
            ),
            (
                container("maxLimitRequestRatio", "2"),
                json!({"cpu": "0"}),
                json!({"cpu": "3"}),
                "cpu max limit to request ratio per Container is 2, but no request is specified or \
                 request is 0",
            ),
        ] {
            let rejection =
                check_limits("Pod", &pod(&requests, &limits), None, &range).unwrap_err();
            assert_eq!(rejection.0, message);
        }

        let fine = pod(&json!({"cpu": "1"}), &json!({"cpu": "1"}));
        assert!(check_limits("Pod", &fine, None, &container("max", "1")).is_ok());
    }

    #[test]
    fn pod_totals_are_limited_and_all_violations_are_reported() {
        let container = json!({"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}});
        let pod = json!({"spec": {"containers": [container, container]}});
        let range = range(&json!({"type": "Pod", "max": {"cpu": "1", "memory": "1Gi"}}));
        assert_eq!(
            check_limits("Pod", &pod, None, &range).unwrap_err().0,
            "[maximum cpu usage per Pod is 1, but limit is 2, maximum memory usage per Pod is \
             1Gi, but limit is 2Gi]"
        );
    }

    #[test]
    fn claims_are_limited_by_what_they_request() {
        let claim = json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}});
        let kind = "PersistentVolumeClaim";
        let range = range(&json!({"type": kind, "max": {"storage": "1Gi"}}));
        assert_eq!(
            check_limits(kind, &claim, None, &range).unwrap_err().0,
            "maximum storage usage per PersistentVolumeClaim is 1Gi, but request is 2Gi"
        );
    }
}
