//! Conversion of HorizontalPodAutoscalers between `autoscaling/v1` and the storage version, v2.
//! Fields that v1 lacks round-trip through annotations.

use std::borrow::Cow;

use api::json::Fields;
use serde_json::{Value, json};

use super::metrics;
use crate::common::go_types;
use crate::kind::Conversion;

pub(super) const CONVERSION: Conversion =
    Conversion { group: "autoscaling", version: "v2", to_hub, from_hub };

const METRICS: &str = "autoscaling.alpha.kubernetes.io/metrics";
const CURRENT_METRICS: &str = "autoscaling.alpha.kubernetes.io/current-metrics";
const CONDITIONS: &str = "autoscaling.alpha.kubernetes.io/conditions";
const BEHAVIOR: &str = "autoscaling.alpha.kubernetes.io/behavior";

const TARGET: &str = "targetCPUUtilizationPercentage";
const CURRENT: &str = "currentCPUUtilizationPercentage";

/// Returns the percentage if `metric` is CPU utilization, the only metric with a field in v1.
fn cpu_utilization(metric: &Value, field: &str) -> Option<Value> {
    let resource = &metric["resource"];
    let utilization = &resource[field]["averageUtilization"];
    (metric["type"] == "Resource" && resource["name"] == "cpu" && utilization.is_number())
        .then(|| utilization.clone())
}

fn cpu_target(percent: &Value) -> Value {
    json!({
        "type": "Resource",
        "resource": {
            "name": "cpu",
            "target": { "type": "Utilization", "averageUtilization": percent },
        },
    })
}

fn from_hub(hpa: &mut Value) {
    let mut metrics = take_list(hpa, "/spec", "metrics");
    if let Some(percent) = metrics.iter().find_map(|metric| cpu_utilization(metric, "target")) {
        hpa["spec"][TARGET] = percent;
    }
    metrics.retain(|metric| cpu_utilization(metric, "target").is_none());
    let metrics = metrics.iter().map(|metric| metrics::to_v1(metric, "target")).collect();

    let current = take_list(hpa, "/status", "currentMetrics");
    if let Some(percent) =
        current.iter().rev().find_map(|metric| cpu_utilization(metric, "current"))
    {
        hpa["status"][CURRENT] = percent;
    }
    let current = current.iter().map(|metric| metrics::to_v1(metric, "current")).collect();

    let conditions = take_list(hpa, "/status", "conditions");
    let behavior = take(hpa, "/spec", "behavior");
    for (name, list) in [(METRICS, metrics), (CURRENT_METRICS, current), (CONDITIONS, conditions)] {
        if !list.is_empty() {
            annotate(hpa, name, &Value::Array(list));
        }
    }
    if let Some(behavior) = behavior {
        // The annotation must be able to hold the fields of any release.
        let kept =
            go_types::kept(features::Release::LATEST, "HorizontalPodAutoscalerBehavior", &behavior);
        annotate(hpa, BEHAVIOR, &kept);
    }
}

fn to_hub(hpa: &mut Value) {
    let mut metrics = take_metrics_annotation(hpa, METRICS, "target").unwrap_or_default();
    if let Some(percent) = take(hpa, "/spec", TARGET) {
        metrics.push(cpu_target(&percent));
    }
    if !metrics.is_empty() {
        hpa["spec"]["metrics"] = Value::Array(metrics);
    }

    if let Some(behavior) =
        take_annotation(hpa, BEHAVIOR).filter(Value::is_object).map(with_json_names)
    {
        hpa["spec"]["behavior"] = behavior;
    }

    let percent = take(hpa, "/status", CURRENT);
    let current =
        take_metrics_annotation(hpa, CURRENT_METRICS, "current").map(Value::Array).or_else(|| {
            let percent = percent?;
            Some(json!([{
                "type": "Resource",
                "resource": { "name": "cpu", "current": { "averageUtilization": percent } },
            }]))
        });

    for (field, value) in [
        ("currentMetrics", current),
        ("conditions", take_annotation(hpa, CONDITIONS).filter(Value::is_array)),
    ] {
        if let (Some(value), Some(status)) = (value, hpa.pointer_mut("/status"))
            && status.is_object()
        {
            status[field] = value;
        }
    }
}

fn take(hpa: &mut Value, parent: &str, field: &str) -> Option<Value> {
    let taken = hpa.pointer_mut(parent)?.as_object_mut()?.shift_remove(field)?;
    (!taken.is_null()).then_some(taken)
}

fn take_list(hpa: &mut Value, parent: &str, field: &str) -> Vec<Value> {
    take(hpa, parent, field).and_then(into_list).unwrap_or_default()
}

fn into_list(value: Value) -> Option<Vec<Value>> {
    if let Value::Array(items) = value { Some(items) } else { None }
}

fn annotate(hpa: &mut Value, name: &str, value: &Value) {
    let Some(metadata) = hpa.get_mut("metadata").filter(|metadata| metadata.is_object()) else {
        return;
    };
    if !metadata["annotations"].is_object() {
        metadata["annotations"] = json!({});
    }
    metadata["annotations"][name] = json!(value.to_string());
}

/// Removes an annotation and parses it. Returns `None` if it is absent or not JSON.
fn take_annotation(hpa: &mut Value, name: &str) -> Option<Value> {
    let metadata = hpa.get_mut("metadata")?.as_object_mut()?;
    let annotations = metadata.get_mut("annotations")?.as_object_mut()?;
    let text = annotations.shift_remove(name)?;
    if annotations.is_empty() {
        metadata.shift_remove("annotations");
    }
    api::json::parse(text.as_str()?.as_bytes())
}

fn take_metrics_annotation(hpa: &mut Value, name: &str, part: &str) -> Option<Vec<Value>> {
    let listed = take_annotation(hpa, name).and_then(into_list)?;
    Some(listed.iter().map(|metric| metrics::from_v1(metric, part)).collect())
}

/// Converts the behavior annotation's Go field names to JSON names and drops its nulls.
fn with_json_names(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(with_json_names).collect(),
        Value::Object(fields) => {
            let set = fields.into_iter().filter(|(_, value)| !value.is_null());
            set.map(|(mut name, value)| {
                if let Some(first_letter) = name.get_mut(..1) {
                    first_letter.make_ascii_lowercase();
                }
                (name, with_json_names(value))
            })
            .collect()
        }
        other => other,
    }
}

/// Converts an autoscaler to the storage version, v2, if it is in v1.
pub(super) fn stored(hpa: &Value) -> Cow<'_, Value> {
    let mut hpa = Cow::Borrowed(hpa);
    if hpa.text("apiVersion") == "autoscaling/v1" && hpa.member("spec").is_object() {
        to_hub(hpa.to_mut());
        hpa.to_mut().set("apiVersion", "autoscaling/v2");
    }
    hpa
}

/// Removes v1's round-trip annotations, which have no meaning in v2.
pub(super) fn drop_annotations(hpa: &mut Value) {
    let tolerances = ["up", "down"]
        .map(|direction| format!("autoscaling.alpha.kubernetes.io/scale-{direction}-tolerance"));
    let names = [METRICS, CURRENT_METRICS, CONDITIONS, BEHAVIOR].into_iter();
    for name in names.chain(tolerances.iter().map(String::as_str)) {
        take_annotation(hpa, name);
    }
}

/// Restores the annotations that hold status from `old`, ignoring what the client sent.
pub(super) fn copy_status(hpa: &mut Value, old: &Value) {
    for name in [CURRENT_METRICS, CONDITIONS] {
        match old.member("metadata").member("annotations").member(name) {
            Value::Null => drop(take_annotation(hpa, name)),
            text => hpa.ensure("metadata").ensure("annotations").set(name, text.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v1_has_cpu_in_a_field_and_other_metrics_in_an_annotation() {
        let memory = json!({ "type": "Resource", "resource": { "name": "memory", "target": { "type": "AverageValue", "averageValue": "1Gi" } } });
        let v2 = json!({
            "metadata": { "name": "a" },
            "spec": { "maxReplicas": 3, "metrics": [memory, cpu_target(&json!(80))] },
            "status": { "desiredReplicas": 0 },
        });
        let mut v1 = v2.clone();
        from_hub(&mut v1);
        assert_eq!(v1["spec"][TARGET], 80);
        assert!(v1["metadata"]["annotations"][METRICS].as_str().unwrap().contains("memory"));
        to_hub(&mut v1);
        assert_eq!(v1, v2);
    }

    #[test]
    fn an_annotation_with_invalid_json_is_dropped() {
        let mut hpa = json!({ "metadata": { "annotations": { METRICS: "[" } }, "spec": {} });

        to_hub(&mut hpa);
        assert_eq!(hpa, json!({ "metadata": {}, "spec": {} }));
    }
}
