//! Defaults of API group `autoscaling`.

use api::json::Fields;
use serde_json::{Value, json};

use super::convert;

/// The default target CPU utilization, as a percentage of the pods' requests.
const CPU_PERCENT: i64 = 80;

/// Defaults an autoscaler in v1 or v2. Upstream: `SetDefaults_HorizontalPodAutoscaler`.
pub(super) fn fill(object: &mut Value) {
    let is_v1 = object.text("apiVersion") == "autoscaling/v1";
    let other_metrics = object
        .member("metadata")
        .member("annotations")
        .has("autoscaling.alpha.kubernetes.io/metrics");
    if !is_v1 {
        convert::drop_annotations(object);
    }

    let Some(spec) = object.present_mut("spec") else { return };
    spec.set_default("minReplicas", 1);
    if is_v1 {
        if !other_metrics {
            spec.set_default("targetCPUUtilizationPercentage", CPU_PERCENT);
        }
        return;
    }

    if spec.is_blank("metrics") {
        let target = json!({"type": "Utilization", "averageUtilization": CPU_PERCENT});
        spec.set(
            "metrics",
            json!([{"type": "Resource", "resource": {"name": "cpu", "target": target}}]),
        );
    }
    if let Some(behavior) = spec.present_mut("behavior") {
        default_behavior(behavior);
    }
}

fn default_behavior(behavior: &mut Value) {
    let double = json!({"type": "Percent", "value": 100, "periodSeconds": 15});
    let up = behavior.ensure("scaleUp");
    up.set_default("stabilizationWindowSeconds", 0);
    up.set_absent("selectPolicy", "Max");
    up.set_default(
        "policies",
        json!([{"type": "Pods", "value": 4, "periodSeconds": 15}, double.clone()]),
    );
    let down = behavior.ensure("scaleDown");
    down.set_absent("selectPolicy", "Max");
    down.set_default("policies", json!([double]));
}

/// The status of a new autoscaler.
pub(super) fn no_status(object: &Value) -> Value {
    if object.text("apiVersion") == "autoscaling/v1" {
        json!({"currentReplicas": 0, "desiredReplicas": 0})
    } else {
        json!({"desiredReplicas": 0, "currentMetrics": null})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_default_to_80_percent_cpu() {
        let mut first = json!({"apiVersion": "autoscaling/v1", "spec": {}});
        fill(&mut first);
        assert_eq!(first["spec"], json!({"minReplicas": 1, "targetCPUUtilizationPercentage": 80}));
        let mut second = json!({"apiVersion": "autoscaling/v2", "spec": {"metrics": []}});
        fill(&mut second);
        let metric = &second["spec"]["metrics"][0]["resource"];
        assert_eq!(metric["target"]["averageUtilization"], 80);
    }

    #[test]
    fn scale_up_and_scale_down_are_both_defaulted() {
        let mut object = json!({"spec": {"behavior": {"scaleDown": {"policies": []}}}});
        fill(&mut object);
        let behavior = &object["spec"]["behavior"];
        assert_eq!(behavior["scaleUp"]["policies"].as_array().unwrap().len(), 2);
        assert_eq!(behavior["scaleDown"], json!({"policies": [], "selectPolicy": "Max"}));
    }
}
