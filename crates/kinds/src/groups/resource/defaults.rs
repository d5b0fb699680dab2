//! Defaults of API group `resource.k8s.io`.

use api::json::Fields;
use api::time::Timestamp;
use features::{Change, Features};
use serde_json::Value;

pub(super) fn default_resource_claim(claim: &mut Value) {
    if let Some(spec) = claim.present_mut("spec") {
        default_claim_spec(spec);
    }
}

/// Defaults each taint's `timeAdded` to the creation time of its ResourceSlice or DeviceTaintRule.
pub(super) fn stamp_taints(object: &mut Value) {
    let now = object.member("metadata").member("creationTimestamp").clone();
    default_time_added(object, now);
}

/// Defaults each taint's `timeAdded` to the time of the update. Since Kubernetes 1.36, a new effect
/// also renews the time of a DeviceTaintRule, unless the update changes that time itself.
pub(super) fn stamp_updated_taints(
    object: &mut Value,
    old: &Value,
    now: Timestamp,
    features: &Features,
) {
    let before = old.member("spec").member("taint");
    if let Some(taint) = object.pointer_mut("/spec/taint")
        && features.has(Change::TaintEffectResetsTime)
        && taint["effect"] != before["effect"]
        && taint["timeAdded"] == before["timeAdded"]
    {
        taint.take_member("timeAdded");
    }
    default_time_added(object, now.to_string().into());
}

fn default_time_added(object: &mut Value, now: Value) {
    let Some(spec) = object.present_mut("spec") else { return };
    for taint in spec.items_mut("devices").flat_map(|device| device.items_mut("taints")) {
        taint.set_absent("timeAdded", now.clone());
    }
    if let Some(taint) = spec.present_mut("taint") {
        taint.set_absent("timeAdded", now);
    }
}

pub(super) fn default_resource_claim_template(template: &mut Value) {
    if let Some(spec) = template.present_mut("spec") {
        default_resource_claim(spec);
    }
}

fn default_claim_spec(spec: &mut Value) {
    let Some(devices) = spec.present_mut("devices") else { return };
    for request in devices.items_mut("requests") {
        if let Some(exactly) = request.present_mut("exactly") {
            default_device_request(exactly);
        }
        request.items_mut("firstAvailable").for_each(default_device_request);
    }
}

fn default_device_request(request: &mut Value) {
    request.set_default("allocationMode", "ExactCount");
    if request.text("allocationMode") == "ExactCount" && request.int("count").unwrap_or(0) == 0 {
        request.set("count", 1);
    }
    for toleration in request.items_mut("tolerations") {
        toleration.set_default("operator", "Equal");
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn exact_count_defaults_to_one() {
        let mut template = json!({"spec": {"spec": {"devices": {"requests": [
            {"name": "r", "exactly": {"deviceClassName": "c", "tolerations": [{"key": "k"}]}},
            {"name": "s", "exactly": {"allocationMode": "All"}}]}}}});
        default_resource_claim_template(&mut template);
        let requests = &template["spec"]["spec"]["devices"]["requests"];
        assert_eq!(requests[0]["exactly"]["count"], 1);
        assert_eq!(requests[0]["exactly"]["tolerations"][0]["operator"], "Equal");
        assert!(!requests[1]["exactly"].has("count"));
    }
}
