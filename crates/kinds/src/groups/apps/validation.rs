//! Validation of API group `apps`.

use std::collections::BTreeSet;

use api::json::Fields;
use features::{Change, Gate};
use serde_json::{Value, json};
use validation::field::{Detail, Error, Path, Shown};

use crate::common::Errors;
use crate::common::{checks, selector};
use crate::groups::core::persistent_volume_claim;
use crate::groups::core::pod::validation::pod_spec;
use crate::groups::core::pod::workload::{NO_MATCH, always_running};

/// Validates a new ControllerRevision.
pub(super) fn validate_controller_revision(errors: &mut Errors, object: &Value) {
    let path = Path::new("data");
    match object.member("data") {
        Value::Null => errors.push(Error::required(&path, "data is mandatory")),
        Value::Object(_) => {}
        _ => errors.push(Error::required(&path, "data must be a valid JSON object")),
    }
    checks::not_negative(errors, object, &Path::default(), &["revision"]);
}

/// Validates a ControllerRevision update. The registry, not this function, checks that the bytes of
/// the immutable `data` are unchanged (see [`crate::raw`]).
pub(super) fn validate_controller_revision_update(
    errors: &mut Errors,
    object: &Value,
    _old: &Value,
) {
    checks::not_negative(errors, object, &Path::default(), &["revision"]);
}

const ROLLBACK_TO: &str = "deprecated.deployment.rollback.to";

/// Upstream: `ValidateDeploymentSpec`.
pub(super) fn validate_deployment(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    let path = Path::new("spec");

    required_selector(errors, spec, &path, "deployment");
    replicated_template(errors, spec, &path, "invalid label selector", "ReplicaSet");
    deployment_strategy(errors, spec.member("strategy"), &path.child("strategy"));

    checks::not_negative(errors, spec, &path, &["progressDeadlineSeconds"]);
    let ready = spec.int("minReadySeconds").unwrap_or(0);
    if let Some(seconds) = spec.int("progressDeadlineSeconds").filter(|seconds| *seconds <= ready) {
        let detail = "must be greater than minReadySeconds";
        errors.push(Error::invalid(&path.child("progressDeadlineSeconds"), seconds, detail));
    }

    // kube-apiserver converts the rollback annotation to a field of an earlier API version, so a
    // negative revision is reported under `spec`.
    let revision = object.member("metadata").member("annotations").text(ROLLBACK_TO);
    let path = path.child("rollback").child("version");
    match revision.parse::<i64>() {
        Ok(number @ ..0) => errors.push(Error::invalid(&path, number, checks::NOT_NEGATIVE)),
        Err(_) if !revision.is_empty() => {
            let path = Path::new("metadata").child("annotations").key(ROLLBACK_TO);
            errors.push(Error::invalid(&path, revision, "must be an integer"));
        }
        _ => {}
    }
}

fn deployment_strategy(errors: &mut Errors, strategy: &Value, path: &Path) {
    let rolling = strategy.member("rollingUpdate");
    let rolling_path = path.child("rollingUpdate");
    match strategy.text("type") {
        "Recreate" if !rolling.is_null() => errors.push(Error::forbidden(
            &rolling_path,
            "may not be specified when strategy `type` is 'Recreate'",
        )),
        "Recreate" => {}
        "RollingUpdate" => {
            let unavailable = rolling.member("maxUnavailable");
            let surge = rolling.member("maxSurge");
            let path = rolling_path.child("maxUnavailable");
            checks::int_or_percent(errors, &path, unavailable);
            checks::int_or_percent(errors, &rolling_path.child("maxSurge"), surge);
            if !checks::is_nonzero_amount(unavailable) && !checks::is_nonzero_amount(surge) {
                let detail = "may not be 0 when `maxSurge` is 0";
                errors.push(Error::invalid(&path, Shown::json(unavailable), detail));
            }
            checks::at_most_all(errors, &path, unavailable);
        }
        _ => {
            let shown = checks::shown_as(errors.release(), "DeploymentStrategy", strategy);
            errors.push(Error::not_supported(path, shown, &["Recreate", "RollingUpdate"]));
        }
    }
}

/// Upstream: `ValidateReplicaSetSpec`.
pub(super) fn validate_replica_set(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    let path = Path::new("spec");

    // kube-apiserver's message says "deployment" for ReplicaSets too.
    required_selector(errors, spec, &path, "deployment");
    replicated_template(errors, spec, &path, "invalid label selector", "ReplicaSet");
}

/// Upstream: `ValidateStatefulSetSpec`.
pub(super) fn validate_stateful_set(errors: &mut Errors, object: &Value) {
    stateful_set_spec(errors, object, true);
}

/// Validates a StatefulSet's spec. Updates skip `volumeClaimTemplates` and `serviceName`, which are
/// immutable.
fn stateful_set_spec(errors: &mut Errors, object: &Value, is_new: bool) {
    let spec = object.member("spec");
    let path = Path::new("spec");
    let policy_path = path.child("podManagementPolicy");
    match spec.text("podManagementPolicy") {
        "" => errors.push(Error::required(&policy_path, "")),
        "OrderedReady" | "Parallel" => {}
        other => errors.push(Error::invalid(
            &policy_path,
            Shown::json(&other),
            "must be 'OrderedReady' or 'Parallel'",
        )),
    }
    stateful_strategy(errors, spec.member("updateStrategy"), &path.child("updateStrategy"));
    if is_new && errors.features.has(Change::StatefulSetTemplateRules) {
        for (index, template) in spec.items("volumeClaimTemplates").iter().enumerate() {
            let path = path.child("volumeClaimTemplates").index(index).child("spec");
            persistent_volume_claim::validate_claim(errors, template.member("spec"), &path);
        }
    }

    // `replicas` is checked here and not by a validation tag, because its error must come before
    // the errors for immutable fields.
    checks::not_negative(errors, spec, &path, &["replicas"]);
    if is_new && !spec.is_blank("serviceName") {
        checks::label(errors, &path.child("serviceName"), spec.text("serviceName"));
    }
    required_selector(errors, spec, &path, "statefulset");
    replicated_template(errors, spec, &path, "", "StatefulSet");
}

fn stateful_strategy(errors: &mut Errors, strategy: &Value, path: &Path) {
    let rolling = strategy.member("rollingUpdate");
    let rolling_path = path.child("rollingUpdate");
    let name = match strategy.text("type") {
        "Recreate" if errors.features.on(Gate::StatefulSetRecreateStrategy) => "OnDelete",
        name => name,
    };

    match name {
        "" => errors.push(Error::required(path, "")),
        "OnDelete" if !rolling.is_null() => {
            let shown =
                checks::shown_as(errors.release(), "RollingUpdateStatefulSetStrategy", rolling);
            let detail = "only allowed for updateStrategy 'RollingUpdate'";
            errors.push(Error::invalid(&rolling_path, shown, detail));
        }
        "OnDelete" => {}
        "RollingUpdate" => {
            checks::not_negative(errors, rolling, &rolling_path, &["partition"]);
            let unavailable = rolling.member("maxUnavailable");
            let path = rolling_path.child("maxUnavailable");
            if !unavailable.is_null() {
                checks::int_or_percent(errors, &path, unavailable);
                if !checks::is_nonzero_amount(unavailable) {
                    errors.push(Error::invalid(&path, Shown::json(unavailable), "cannot be 0"));
                }
                checks::at_most_all(errors, &path, unavailable);
            }
        }
        other => {
            let parameters = (!rolling.is_null()).then(|| {
                json!({"Partition": rolling.int("partition").unwrap_or(0),
                    "MaxUnavailable": rolling.member("maxUnavailable")})
            });
            let shown = json!({"Type": other, "RollingUpdate": parameters});
            let detail = "must be 'RollingUpdate' or 'OnDelete'";
            errors.push(Error::invalid(path, Shown::json(&shown), detail));
        }
    }
}

/// Upstream: `ValidateDaemonSetSpec`.
pub(super) fn validate_daemon_set(errors: &mut Errors, object: &Value) {
    let spec = object.member("spec");
    let path = Path::new("spec");
    let selected = spec.member("selector");
    selector::validate(errors, selected, &path.child("selector"));
    let template_path = path.child("template");
    match_template(errors, selected, spec.member("template"), &template_path);

    if !selected.is_null() && selector::is_empty(selected) {
        let detail = "empty selector is invalid for daemonset";
        errors.push(Error::invalid(&path.child("selector"), Shown::plain("{}".to_owned()), detail));
    }

    pod_spec::validate_template(errors, spec.member("template"), &template_path);
    always_running(errors, spec.member("template"), &template_path, "DaemonSet");
    daemon_strategy(errors, spec.member("updateStrategy"), &path.child("updateStrategy"));
}

fn daemon_strategy(errors: &mut Errors, strategy: &Value, path: &Path) {
    let rolling = strategy.member("rollingUpdate");
    let path_of_rolling = path.child("rollingUpdate");
    match strategy.text("type") {
        "OnDelete" => {}
        "RollingUpdate" if rolling.is_null() => errors.push(Error::required(&path_of_rolling, "")),
        "RollingUpdate" => daemon_rolling_update(errors, rolling, &path_of_rolling),
        _ => {
            let shown = checks::shown_as(errors.release(), "DaemonSetUpdateStrategy", strategy);
            errors.push(Error::not_supported(path, shown, &["RollingUpdate", "OnDelete"]));
        }
    }
}

/// Exactly one of `maxUnavailable` and `maxSurge` must be non-zero.
/// Upstream: `ValidateRollingUpdateDaemonSet`.
fn daemon_rolling_update(errors: &mut Errors, rolling: &Value, path: &Path) {
    let fields = ["maxUnavailable", "maxSurge"];
    for check in [checks::int_or_percent, checks::at_most_all] {
        for field in fields {
            check(errors, &path.child(field), rolling.member(field));
        }
    }
    let [unavailable, surge] = fields.map(|field| checks::is_nonzero_amount(rolling.member(field)));
    if unavailable && surge {
        let detail = "may not be set when maxUnavailable is non-zero";
        let shown = Shown::json(rolling.member("maxSurge"));
        errors.push(Error::invalid(&path.child("maxSurge"), shown, detail));
    } else if !unavailable && !surge {
        let detail = "cannot be 0 when maxSurge is 0";
        errors.push(Error::required(&path.child("maxUnavailable"), detail));
    }
}

/// Upstream: `ValidateDeploymentUpdate`.
pub(super) fn validate_deployment_update(errors: &mut Errors, object: &Value, old: &Value) {
    validate_deployment(errors, object);
    immutable_selector(errors, object, old);
}

/// Upstream: `ValidateReplicaSetUpdate`.
pub(super) fn validate_replica_set_update(errors: &mut Errors, object: &Value, old: &Value) {
    validate_replica_set(errors, object);
    immutable_selector(errors, object, old);
}

/// Upstream: `ValidateDaemonSetUpdate`.
pub(super) fn validate_daemon_set_update(errors: &mut Errors, object: &Value, old: &Value) {
    validate_daemon_set(errors, object);
    immutable_selector(errors, object, old);
}

fn immutable_selector(errors: &mut Errors, object: &Value, old: &Value) {
    let path = Path::new("spec");
    checks::immutable(errors, object.member("spec"), old.member("spec"), &path, "selector");
}

const STATEFUL_SET_IMMUTABLE_FIELDS: [&str; 4] =
    ["selector", "volumeClaimTemplates", "serviceName", "podManagementPolicy"];

/// Upstream: `ValidateStatefulSetUpdate`.
pub(super) fn validate_stateful_set_update(errors: &mut Errors, object: &Value, old: &Value) {
    stateful_set_spec(errors, object, false);
    let spec = object.member("spec");
    let before = old.member("spec");
    for field in STATEFUL_SET_IMMUTABLE_FIELDS {
        if errors.features.has(Change::StatefulSetImmutableFields) {
            checks::immutable(errors, spec, before, &Path::new("spec"), field);
        } else if !checks::is_same(spec.member(field), before.member(field)) {
            let detail = "updates to statefulset spec for fields other than 'replicas', 'ordinals', \
                'template', 'updateStrategy', 'revisionHistoryLimit', \
                'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden";
            return errors.push(Error::forbidden(&"spec", detail));
        }
    }
}

fn required_selector(errors: &mut Errors, spec: &Value, path: &Path, kind: &str) {
    let selected = spec.member("selector");
    let path = path.child("selector");
    if selected.is_null() {
        errors.push(Error::required(&path, ""));
        return;
    }
    selector::validate(errors, selected, &path);
    if selector::is_empty(selected) {
        let detail = Detail::rule(format!("empty selector is invalid for {kind}"));
        errors.push(Error::invalid(&path, Shown::plain("{}".to_owned()), detail));
    }
}

/// Validates the pod template of a long-running workload and matches it against the selector.
fn replicated_template(
    errors: &mut Errors,
    spec: &Value,
    path: &Path,
    bad_selector_detail: &'static str,
    kind: &str,
) {
    let selected = spec.member("selector");
    let template = spec.member("template");
    if selector::matches(selected, &Value::Null).is_none() {
        errors.push(Error::invalid(
            &path.child("selector"),
            Shown::json(selected),
            bad_selector_detail,
        ));
        return;
    }

    let path = path.child("template");
    match_template(errors, selected, template, &path);
    if kind == "StatefulSet" && !errors.features.has(Change::StatefulSetTemplateRules) {
        pod_spec::validate_template_metadata(errors, template, &path);
    } else if kind == "StatefulSet" {
        pod_spec::validate_template(errors, &with_claims(spec), &path);
    } else {
        pod_spec::validate_template(errors, template, &path);
    }
    always_running(errors, template, &path, kind);
}

/// Returns a StatefulSet's pod template with a volume for each claim template, and without
/// `hostname` and `subdomain`, which the controller overwrites.
fn with_claims(spec: &Value) -> Value {
    let mut template = spec.member("template").clone();
    let names = spec.items("volumeClaimTemplates").iter();
    let names: Vec<&str> = names.map(|claim| claim.member("metadata").text("name")).collect();
    let Some(pod) = template.present_mut("spec") else { return template };
    for field in ["hostname", "subdomain"] {
        pod.take_member(field);
    }
    if names.is_empty() {
        return template;
    }

    let mut replaced = BTreeSet::new();
    let claims = names
        .iter()
        .filter(|name| replaced.insert(**name))
        .map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": name}}));
    let claims: Vec<Value> = claims.collect();
    let others =
        pod.items("volumes").iter().filter(|volume| !replaced.contains(volume.text("name")));
    let volumes: Vec<Value> = claims.into_iter().chain(others.cloned()).collect();
    pod.set("volumes", volumes);
    template
}

/// Requires the selector to match the template's labels. An empty selector matches any labels.
fn match_template(errors: &mut Errors, selected: &Value, template: &Value, path: &Path) {
    let labels = template.member("metadata").member("labels");
    let matching = selector::matches(selected, labels) != Some(false);
    if !matching {
        let path = path.child("metadata").child("labels");
        errors.push(Error::invalid(&path, checks::shown_map(labels), NO_MATCH));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing;
    use crate::common::testing::messages;

    #[test]
    fn controller_revision_data_must_be_a_json_object() {
        let of = |data: Value| {
            messages(|errors| validate_controller_revision(errors, &json!({ "data": data })))
        };
        assert!(of(json!({})).is_empty());
        assert_eq!(of(Value::Null), ["data: Required value: data is mandatory"]);
        for data in [json!([1]), json!("x"), json!(5)] {
            assert_eq!(of(data), ["data: Required value: data must be a valid JSON object"]);
        }
    }

    #[test]
    fn the_number_of_a_revision_is_not_negative() {
        let of = |number: i64| {
            messages(|errors| {
                validate_controller_revision_update(
                    errors,
                    &json!({ "revision": number }),
                    &Value::Null,
                );
            })
        };
        assert!(of(0).is_empty());
        assert_eq!(of(-1), ["revision: Invalid value: -1: must be greater than or equal to 0"]);
    }

    fn object(spec: &Value) -> Value {
        let template = json!({"metadata": {"labels": {"a": "b"}},
            "spec": {"containers": [{"name": "c", "image": "i"}]}});
        let mut object =
            json!({"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}});
        for (field, value) in spec.as_object().unwrap() {
            object["spec"][field] = value.clone();
        }
        object
    }

    fn errors_of(kind: &str, spec: &Value) -> Vec<String> {
        let mut object = object(spec);
        testing::built_in("apps", kind).fill_defaults(&mut object);
        let mut errors = Errors::default();
        match kind {
            "Deployment" => validate_deployment(&mut errors, &object),
            "StatefulSet" => validate_stateful_set(&mut errors, &object),
            _ => validate_daemon_set(&mut errors, &object),
        }
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn minimal_workloads_are_valid() {
        for kind in ["Deployment", "StatefulSet", "DaemonSet"] {
            assert_eq!(errors_of(kind, &json!({})), Vec::<String>::new(), "{kind}");
        }
    }

    #[test]
    fn conflicting_max_surge_and_max_unavailable_are_rejected() {
        let none = json!({"maxUnavailable": 0, "maxSurge": "0%"});
        assert_eq!(
            errors_of("Deployment", &json!({"strategy": {"rollingUpdate": none}})),
            ["spec.strategy.rollingUpdate.maxUnavailable: Invalid value: 0: may not be 0 when \
              `maxSurge` is 0"]
        );
        let both = json!({"maxUnavailable": 1, "maxSurge": 1});
        assert_eq!(
            errors_of("DaemonSet", &json!({"updateStrategy": {"rollingUpdate": both}})),
            ["spec.updateStrategy.rollingUpdate.maxSurge: Invalid value: 1: may not be set when \
              maxUnavailable is non-zero"]
        );
    }

    #[test]
    fn an_empty_selector_is_rejected() {
        assert_eq!(
            errors_of("Deployment", &json!({"selector": {}, "progressDeadlineSeconds": 0})),
            [
                "spec.selector: Invalid value: {}: empty selector is invalid for deployment",
                "spec.progressDeadlineSeconds: Invalid value: 0: must be greater than minReadySeconds",
            ]
        );
    }

    #[test]
    fn selector_and_service_name_are_immutable() {
        let old = object(&json!({}));
        let new = object(&json!({"selector": {"matchLabels": {"a": "b", "c": "d"}},
            "serviceName": "other"}));
        let mut errors = Errors::default();
        immutable_selector(&mut errors, &new, &old);
        assert_eq!(
            errors.iter().map(ToString::to_string).collect::<Vec<_>>(),
            [
                "spec.selector: Invalid value: {\"matchLabels\":{\"a\":\"b\",\"c\":\"d\"}}: field is immutable"
            ]
        );
        let mut errors = Errors::default();
        validate_stateful_set_update(&mut errors, &new, &old);
        let fixed = errors.iter().filter(|error| error.detail == "field is immutable");
        assert_eq!(
            fixed.map(|error| error.field.to_string()).collect::<Vec<_>>(),
            ["spec.selector", "spec.serviceName"]
        );
    }
}
