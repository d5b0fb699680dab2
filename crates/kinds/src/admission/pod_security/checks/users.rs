//! As whom containers run.

use api::json::Fields;
use serde_json::Value;

use super::Finding;
use crate::admission::pod_security::pod::{Pod, containers};

pub(super) fn may_be_root(pod: Pod<'_>) -> Option<Finding> {
    const REASON: &str = "runAsNonRoot != true";
    const MEMBER: &str = "runAsNonRoot";
    let setters = pod.setters(|context| context.member(MEMBER) == &Value::Bool(false));
    if !setters.is_empty() {
        let who = setters.and(None);
        let detail = format!("{who} must not set securityContext.runAsNonRoot=false");
        return Some(Finding::new(REASON, detail));
    }
    let says_so = |holder: &Value| holder.member("securityContext").has(MEMBER);
    let open = pod.named(|each| !says_so(each));
    if says_so(pod.spec) || open.is_empty() {
        return None;
    }
    let detail = format!("pod or {} must set securityContext.runAsNonRoot=true", containers(&open));
    Some(Finding::new(REASON, detail))
}

pub(super) fn root(pod: Pod<'_>) -> Option<Finding> {
    let setters = pod.setters(|context| context.int("runAsUser") == Some(0));
    let some = !setters.is_empty();
    some.then(|| {
        Finding::new("runAsUser=0", format!("{} must not set runAsUser=0", setters.and(None)))
    })
}
