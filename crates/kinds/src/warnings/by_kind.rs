//! The functions that the rows of the kinds name. `old` is the stored object in an update.

use api::json::Fields;
use custom::definition::unrecognized_formats;
use serde_json::Value;
use validation::field::Path;
use validation::text::go_quote;

use super::{
    POD_NAMES, Warnings, certificate, is_changed, networking, node_label, of_cron_job, of_job,
    of_spec_template, pod, service, storage,
};

/// Only on create: pods are updated often, and seldom by people.
pub(crate) fn pod(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, "the Pod's hostname");
        pod::of_pod(object, warnings);
    }
}

pub(crate) fn pod_template(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if is_changed(object, old) {
        pod::of_template(object.member("template"), &Path::new("template"), warnings);
    }
}

/// ReplicationControllers, ReplicaSets and Deployments.
pub(crate) fn replicated(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, POD_NAMES);
    }
    of_spec_template(object, old, warnings);
}

pub(crate) fn node(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    if !object.member("spec").is_blank("externalID") {
        let path = Path::new("spec").child("externalID");
        warnings.at(&path, "this field is deprecated, and is unused by Kubernetes");
    }
}

pub(crate) fn daemon_set(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    of_spec_template(object, old, warnings);
}

pub(crate) fn stateful_set(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    of_spec_template(object, old, warnings);
    storage::of_claim_templates(object.member("spec"), old.is_none(), warnings);
}

pub(crate) fn job(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        warnings.name(object, POD_NAMES);
    }
    if is_changed(object, old) {
        of_job(object.member("spec"), &Path::new("spec"), warnings);
    }
}

pub(crate) fn cron_job(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    of_cron_job(object, old, warnings);
}

pub(crate) fn secret(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    certificate::of_secret(object, warnings);
}

pub(crate) fn service_account(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    const KEY: &str = "kubernetes.io/enforce-mountable-secrets";
    let has_key = |account: &Value| account.member("metadata").member("annotations").has(KEY);
    if has_key(object) && !old.is_some_and(has_key) {
        warnings.at(
            &Path::new("metadata").child("annotations").key(KEY),
            "deprecated in v1.32+; prefer separate namespaces to isolate access to mounted secrets",
        );
    }
}

pub(crate) fn service(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    service::of(object, warnings);
}

pub(crate) fn volume(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    storage::of_volume(object, warnings);
}

pub(crate) fn claim(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    storage::of_claim(object, warnings);
}

pub(crate) fn ingress(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        networking::of_ingress(object, warnings);
    }
}

pub(crate) fn network_policy(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    networking::of_policy(object, warnings);
}

pub(crate) fn endpoint_slice(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        networking::of_slice(object, warnings);
    }
}

pub(crate) fn csi_driver(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    if old.is_none() {
        storage::of_driver(object, warnings);
    }
}

pub(crate) fn storage_class(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    storage::of_class(object, warnings);
}

pub(crate) fn storage_capacity(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    node_label::of_selector(object.member("nodeTopology"), &Path::new("nodeTopology"), warnings);
}

pub(crate) fn crd(object: &Value, old: Option<&Value>, warnings: &mut Warnings) {
    let before = old.map(unrecognized_formats).unwrap_or_default();
    for format in unrecognized_formats(object).difference(&before) {
        warnings.say(format!("unrecognized format {}", go_quote(format)));
    }
}

pub(crate) fn runtime_class(object: &Value, _: Option<&Value>, warnings: &mut Warnings) {
    let path = Path::new("scheduling").child("nodeSelector");
    for (key, _) in object.member("scheduling").entries("nodeSelector") {
        if let Some(why) = node_label::deprecated(key) {
            warnings.at(&path, why);
        }
    }
}
