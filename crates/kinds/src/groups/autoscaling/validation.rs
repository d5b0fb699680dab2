//! Validation of API group `autoscaling`.

use std::cmp::Ordering;

use api::json::Fields;
use api::quantity::Quantity;
use features::{Change, Gate};
use serde_json::Value;
use validation::field::{Error, Path, Shown};

use crate::common::Errors;
use crate::common::checks;
use crate::groups::core::pod::validation::resources;

/// Each metric source type and the field that configures it.
const SOURCES: [(&str, &str); 5] = [
    ("ContainerResource", "containerResource"),
    ("External", "external"),
    ("Object", "object"),
    ("Pods", "pods"),
    ("Resource", "resource"),
];
const TARGETS: [&str; 3] = ["Utilization", "Value", "AverageValue"];
const WINDOW_SECONDS_MAX: i64 = 3600;
const PERIOD_SECONDS_MAX: i64 = 1800;

/// Validates an autoscaler, which must be in v2. Upstream: `ValidateHorizontalPodAutoscaler`.
pub(super) fn validate_autoscaler(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    let path = Path::new("spec");
    let min = spec.int("minReplicas");
    let max = spec.int("maxReplicas").unwrap_or(0);
    if min.is_some_and(|min| max < min) {
        let detail = "must be greater than or equal to `minReplicas`";
        errors.push(Error::invalid(&path.child("maxReplicas"), max, detail));
    }

    let target = spec.member("scaleTargetRef");
    // ReplicationController is the only scalable kind in the core group.
    let needs_group = target.text("kind") != "ReplicationController";
    validate_reference(errors, target, needs_group, &path.child("scaleTargetRef"));

    for (index, metric) in spec.items("metrics").iter().enumerate() {
        validate_metric(errors, metric, &path.child("metrics").index(index));
    }
    let can_scale_to_zero = |metric: &Value| matches!(metric.text("type"), "Object" | "External");
    if min == Some(0) && !spec.items("metrics").iter().any(can_scale_to_zero) {
        let detail = "must specify at least one Object or External metric to support scaling to zero replicas";
        errors.push(Error::forbidden(&path.child("metrics"), detail));
    }

    for direction in ["scaleUp", "scaleDown"] {
        let rules = spec.member("behavior").member(direction);
        if !rules.is_null() {
            validate_behavior(errors, rules, &path.child("behavior").child(direction));
        }
    }

    // The replica bounds come last, because kube-apiserver checks them with validation tags, and
    // tags run last.
    let least = i64::from(!errors.features.on(Gate::HPAScaleToZero));
    if let Some(min) = min.filter(|min| *min < least) {
        errors.push(Error::invalid(
            &path.child("minReplicas"),
            min,
            format!("must be greater than or equal to {least}"),
        ));
    }

    let path = path.child("maxReplicas");
    match max {
        ..1 if !errors
            .follows_tags_of("autoscaling.v2.HorizontalPodAutoscalerSpec.maxReplicas") =>
        {
            errors.push(Error::invalid(&path, max, "must be greater than 0"));
        }
        0 => errors.push(Error::required(&path, "")),
        ..0 => errors.push(Error::invalid(&path, max, "must be greater than or equal to 1")),
        _ => {}
    }
}

fn validate_reference(errors: &mut Errors, object: &Value, needs_group: bool, path: &Path) {
    for field in ["kind", "name"] {
        if checks::required(errors, object, path, field) {
            checks::path_segment(errors, object, path, field);
        }
    }
    if !errors.features.has(Change::ScaleTargetVersion) {
        return;
    }
    let version = object.text("apiVersion");
    let detail = if version.matches('/').count() > 1 {
        format!("unexpected GroupVersion string: {version}")
    } else if needs_group && version.split_once('/').is_none_or(|(group, _)| group.is_empty()) {
        "apiVersion must specify API group".to_owned()
    } else {
        return;
    };
    errors.push(Error::invalid(&path.child("apiVersion"), version, detail));
}

fn validate_metric(errors: &mut Errors, metric: &Value, path: &Path) {
    let kind = metric.text("type");
    let type_path = path.child("type");
    if kind.is_empty() {
        errors.push(Error::required(&type_path, "must specify a metric source type"));
    }
    let known = SOURCES.map(|(kind, _)| kind);
    let expected = SOURCES.iter().find(|(known, _)| *known == kind).map(|(_, field)| *field);
    if expected.is_none() {
        errors.push(Error::not_supported(&type_path, Shown::json(&kind), &known));
    }

    let order = ["object", "external", "pods", "resource", "containerResource"];
    let present: Vec<&str> = order.into_iter().filter(|field| metric.has(field)).collect();
    if let Some(first) = present.first() {
        validate_source(errors, first, metric.member(first), &path.child(first));
    }

    if let Some(expected) = expected.filter(|expected| !metric.has(expected)) {
        let detail = "must populate information for the given metric source";
        errors.push(Error::required(&path.child(expected), detail));
    }
    if present.len() > 1 {
        for field in present.iter().filter(|field| Some(**field) != expected) {
            let detail = "must populate the given metric source only";
            errors.push(Error::forbidden(&path.child(field), detail));
        }
    }
}

fn validate_source(errors: &mut Errors, kind: &str, source: &Value, path: &Path) {
    let target = source.member("target");
    let target_path = path.child("target");
    if kind == "object" {
        let object = source.member("describedObject");
        validate_reference(errors, object, false, &path.child("describedObject"));
    }

    if matches!(kind, "object" | "external" | "pods") {
        let metric = source.member("metric");
        let path = path.child("metric");
        if metric.is_blank("name") {
            errors.push(Error::required(&path.child("name"), "must specify a metric name"));
        } else {
            checks::path_segment(errors, metric, &path, "name");
        }
    } else if source.is_blank("name") {
        errors.push(Error::required(&path.child("name"), "must specify a resource name"));
    }

    if kind == "containerResource" {
        if !source.is_blank("name") {
            resources::container_resource(errors, source.text("name"), &path.child("name"));
        }
        if source.is_blank("container") {
            let detail = "must specify a container";
            errors.push(Error::required(&path.child("container"), detail));
        } else {
            checks::label(errors, &path.child("container"), source.text("container"));
        }
    }

    validate_target(errors, target, &target_path);
    let has = |field: &str| target.has(field);
    let average = target_path.child("averageValue");
    match kind {
        "object" if !has("value") && !has("averageValue") => {
            errors
                .push(Error::required(&average, "must set either a target value or averageValue"));
        }
        "external" if !has("value") && !has("averageValue") => {
            let detail = "must set either a target value for metric or a per-pod target";
            errors.push(Error::required(&average, detail));
        }
        "external" if has("value") && has("averageValue") => {
            let detail = "may not set both a target value for metric and a per-pod target";
            errors.push(Error::forbidden(&target_path.child("value"), detail));
        }
        "pods" if !has("averageValue") => {
            errors.push(Error::required(&average, "must specify a positive target averageValue"));
        }
        "resource" | "containerResource" => {
            match (has("averageUtilization"), has("averageValue")) {
                (false, false) => {
                    let detail = "must set either a target raw value or a target utilization";
                    let path = target_path.child("averageUtilization");
                    errors.push(Error::required(&path, detail));
                }
                (true, true) => {
                    let detail = "may not set both a target raw value and a target utilization";
                    errors.push(Error::forbidden(&average, detail));
                }
                _ => {}
            }
        }
        _ => {}
    }
}

fn validate_target(errors: &mut Errors, target: &Value, path: &Path) {
    let kind = target.text("type");
    let type_path = path.child("type");
    if kind.is_empty() {
        errors.push(Error::required(&type_path, "must specify a metric target type"));
    }
    if !TARGETS.contains(&kind) {
        let detail = "must be either Utilization, Value, or AverageValue";
        errors.push(Error::invalid(&type_path, Shown::json(&kind), detail));
    }
    for field in ["value", "averageValue"].into_iter().filter(|field| target.has(field)) {
        let quantity = Quantity::of(target.member(field));
        if quantity.sign() != Ordering::Greater {
            let shown = quantity.to_string();
            errors.push(Error::invalid(&path.child(field), &shown, "must be positive"));
        }
    }
    if let Some(percent) = target.int("averageUtilization").filter(|percent| *percent < 1) {
        let path = path.child("averageUtilization");
        errors.push(Error::invalid(&path, percent, "must be greater than 0"));
    }
}

fn validate_behavior(errors: &mut Errors, rules: &Value, rules_path: &Path) {
    let path = rules_path;
    let window_path = path.child("stabilizationWindowSeconds");
    match rules.int("stabilizationWindowSeconds") {
        Some(seconds) if seconds < 0 => {
            let detail = "must be greater than or equal to zero";
            errors.push(Error::invalid(&window_path, seconds, detail));
        }
        Some(seconds) if seconds > WINDOW_SECONDS_MAX => {
            let detail = format!("must be less than or equal to {WINDOW_SECONDS_MAX}");
            errors.push(Error::invalid(&window_path, seconds, detail));
        }
        _ => {}
    }

    checks::one_of_if_any(errors, rules, path, "selectPolicy", &["Disabled", "Max", "Min"]);
    let path = path.child("policies");
    if rules.is_blank("policies") {
        errors.push(Error::required(&path, "must specify at least one Policy"));
    }
    for (index, policy) in rules.items("policies").iter().enumerate() {
        let path = path.index(index);
        let kind = policy.text("type");
        if !matches!(kind, "Percent" | "Pods") {
            let path = path.child("type");
            errors.push(Error::not_supported(&path, Shown::json(&kind), &["Percent", "Pods"]));
        }

        for field in ["value", "periodSeconds"] {
            let number = policy.int(field).unwrap_or(0);
            if number <= 0 {
                let detail = "must be greater than zero";
                errors.push(Error::invalid(&path.child(field), number, detail));
            }
        }
        let period = policy.int("periodSeconds").filter(|period| *period > PERIOD_SECONDS_MAX);
        if let Some(period) = period {
            let detail = format!("must be less than or equal to {PERIOD_SECONDS_MAX}");
            errors.push(Error::invalid(&path.child("periodSeconds"), period, detail));
        }
    }

    let tolerance = rules.member("tolerance");
    if !tolerance.is_null() && Quantity::of(tolerance).sign() == Ordering::Less {
        let shown = Quantity::of(tolerance).to_string();
        let path = rules_path.child("tolerance");
        errors.push(Error::invalid(&path, &shown, checks::NOT_NEGATIVE));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::common::testing::messages;

    fn errors_of(mut spec: Value) -> Vec<String> {
        spec.set_default("maxReplicas", 3);
        spec.set_default(
            "scaleTargetRef",
            json!({"kind": "Deployment", "name": "d", "apiVersion": "apps/v1"}),
        );
        messages(|errors| validate_autoscaler(errors, &json!({"spec": spec})))
    }

    #[test]
    fn scale_target_and_replica_bounds_are_validated() {
        assert_eq!(
            errors_of(
                json!({"minReplicas": 2, "maxReplicas": 1, "scaleTargetRef": {"apiVersion": "a/b"}})
            ),
            [
                "spec.maxReplicas: Invalid value: 1: must be greater than or equal to `minReplicas`",
                "spec.scaleTargetRef.kind: Required value",
                "spec.scaleTargetRef.name: Required value",
            ]
        );
    }

    #[test]
    fn replication_controllers_and_described_objects_need_no_group() {
        let of = |version: &str| {
            let object =
                json!({"apiVersion": version, "kind": "ReplicationController", "name": "a"});
            let source = json!({"describedObject": object, "metric": {"name": "m"},
                "target": {"type": "Value", "value": "1"}});
            errors_of(
                json!({"scaleTargetRef": object, "metrics": [{"type": "Object", "object": source}]}),
            )
        };
        assert!(of("v1").is_empty() && of("").is_empty());
        let why = "apiVersion: Invalid value: \"a/b/c\": unexpected GroupVersion string: a/b/c";
        let places = ["spec.scaleTargetRef", "spec.metrics[0].object.describedObject"];
        assert_eq!(of("a/b/c"), places.map(|place| format!("{place}.{why}")));
    }

    #[test]
    fn a_metric_source_must_match_its_type() {
        let metrics = json!([
            {"type": "Resource", "pods": {}},
            {"type": "Resource", "resource": {"name": "cpu",
                "target": {"type": "Utilization", "averageUtilization": 0}}},
        ]);
        assert_eq!(
            errors_of(json!({"metrics": metrics})),
            [
                "spec.metrics[0].pods.metric.name: Required value: must specify a metric name",
                "spec.metrics[0].pods.target.type: Required value: must specify a metric target type",
                "spec.metrics[0].pods.target.type: Invalid value: \"\": must be either Utilization, \
                 Value, or AverageValue",
                "spec.metrics[0].pods.target.averageValue: Required value: must specify a positive \
                 target averageValue",
                "spec.metrics[0].resource: Required value: must populate information for the given \
                 metric source",
                "spec.metrics[1].resource.target.averageUtilization: Invalid value: 0: must be \
                 greater than 0",
            ]
        );
    }

    #[test]
    fn behavior_is_within_bounds() {
        let behavior = json!({"scaleUp": {"policies": []}, "scaleDown": {
            "stabilizationWindowSeconds": 3601,
            "policies": [{"type": "Pods", "value": 0, "periodSeconds": 1801}]}});
        assert_eq!(
            errors_of(json!({"behavior": behavior})),
            [
                "spec.behavior.scaleUp.policies: Required value: must specify at least one Policy",
                "spec.behavior.scaleDown.stabilizationWindowSeconds: Invalid value: 3601: must be \
                 less than or equal to 3600",
                "spec.behavior.scaleDown.policies[0].value: Invalid value: 0: must be greater than \
                 zero",
                "spec.behavior.scaleDown.policies[0].periodSeconds: Invalid value: 1801: must be \
                 less than or equal to 1800",
            ]
        );
    }
}
