//! Implements `--allow-privileged=false`. kube-apiserver checks this during validation, so the
//! errors are 422s.

use api::json::Fields as _;
use registry::admission::{Admitting, Attributes, Phase, Plugin};
use registry::errors;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

use super::pod_security::WORKLOADS;
use super::restrictions::CONTAINER_LISTS;

pub(crate) struct DenyPrivileged;

impl Plugin for DenyPrivileged {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        let kind = request.group_kind();
        phase == Phase::Validate
            && (kind == ("", "Pod") || WORKLOADS.contains(&kind))
            && matches!(request.subresource, "" | "ephemeralcontainers" | "resize")
            && request.writes_object()
            && request.user.is_some()
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        let steps: &[&str] = match request.group_kind().1 {
            "Pod" => &["spec"],
            "PodTemplate" => &["template", "spec"],
            "CronJob" => &["spec", "jobTemplate", "spec", "template", "spec"],
            _ => &["spec", "template", "spec"],
        };
        let spec = steps.iter().fold(object, |at, step| at.member(step));
        let found = privileged(spec, &Path::new(&steps.join(".")));
        Box::pin(std::future::ready(errors::invalid(request.resource, request.name, &found)))
    }
}

fn privileged(spec: &Value, path: &Path) -> ErrorList {
    let host_process = |holder: &Value| {
        holder.member("securityContext").member("windowsOptions").member("hostProcess").as_bool()
    };
    let mut errors = ErrorList::default();
    let mut has_host_process = false;
    for list in CONTAINER_LISTS {
        for (index, container) in spec.items(list).iter().enumerate() {
            has_host_process |= host_process(container).or(host_process(spec)) == Some(true);
            if container.member("securityContext").flag("privileged") {
                let path =
                    path.child(list).index(index).child("securityContext").child("privileged");
                errors.push(Error::forbidden(&path, "disallowed by cluster policy"));
            }
        }
    }
    if has_host_process {
        errors.push(Error::forbidden(
            path,
            "hostProcess containers are disallowed by cluster policy",
        ));
    }
    errors
}
