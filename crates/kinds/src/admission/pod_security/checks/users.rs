//! Checks of `runAsNonRoot` and `runAsUser`.

use api::json::Fields;
use serde_json::Value;

use super::Finding;
use crate::admission::pod_security::pod::{Pod, containers};

pub(super) fn non_root(pod: Pod<'_>) -> Option<Finding> {
    const REASON: &str = "runAsNonRoot != true";
    const FIELD: &str = "runAsNonRoot";
    let offenders = pod.offenders(|context| context.member(FIELD) == &Value::Bool(false));
    if !offenders.is_empty() {
        let subject = offenders.describe(None);
        let detail = format!("{subject} must not set securityContext.runAsNonRoot=false");
        return Some(Finding::new(REASON, detail));
    }

    let is_set = |parent: &Value| parent.member("securityContext").has(FIELD);
    let unset = pod.container_names(|each| !is_set(each));
    if is_set(pod.spec) || unset.is_empty() {
        return None;
    }
    let detail =
        format!("pod or {} must set securityContext.runAsNonRoot=true", containers(&unset));
    Some(Finding::new(REASON, detail))
}

pub(super) fn run_as_user(pod: Pod<'_>) -> Option<Finding> {
    let offenders = pod.offenders(|context| context.int("runAsUser") == Some(0));
    if offenders.is_empty() {
        return None;
    }
    Some(Finding::new(
        "runAsUser=0",
        format!("{} must not set runAsUser=0", offenders.describe(None)),
    ))
}
