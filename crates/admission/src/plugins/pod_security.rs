//! PodSecurity: enforces the Pod Security Standards that a namespace's labels select.
//!
//! Upstream: `Plugin.Validate` in `plugin/pkg/admission/security/podsecurity`.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use api::quote::go_quote;
use api::status::Status;
use codec::json::Projection;
use kinds::admission::pod_security::{
    ANNOTATION_PREFIX, NamespaceVerdict, Place, PodSecurity, Policy, Standard, Verdict,
    first_of_each, read_fields, tested_fields,
};
use registry::admission::{Admitting, Attributes, Operation, Phase, Plugin, Recorder};
use registry::errors;
use registry::objects::{ObjectEntry, metadata};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::observer::{PodSecurityCounter, PodSecurityEvent, PodSecurityRequest};

/// The time limit for checking a namespace's existing pods when its enforced standard changes.
const EXISTING_PODS_TIME_MAX: Duration = Duration::from_secs(1);

/// The part of an existing pod that is parsed and checked.
static CHECKED: LazyLock<Projection> = LazyLock::new(|| {
    let mut projection = Projection::default();
    for path in read_fields() {
        projection.keep(path.split('.'));
    }
    for path in tested_fields() {
        projection.count(path.split('.'));
    }
    projection
});

/// The kinds that have a pod template.
pub(super) const WORKLOADS: [(&str, &str); 8] = [
    ("", "ReplicationController"),
    ("", "PodTemplate"),
    ("apps", "ReplicaSet"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("batch", "Job"),
    ("batch", "CronJob"),
];

pub(crate) struct Enforcer {
    pub(crate) config: PodSecurity,
    pub(crate) counter: Option<Box<dyn PodSecurityCounter>>,
}

impl Plugin for Enforcer {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        let is_relevant = || match (request.group_kind(), request.subresource) {
            (("", "Namespace"), "") | (("", "Pod"), "" | "ephemeralcontainers" | "resize") => true,
            (kind, subresource) => subresource.is_empty() && WORKLOADS.contains(&kind),
        };
        phase == Phase::Validate && is_relevant() && request.writes_object()
    }

    fn validate<'a>(&'a self, request: &'a Attributes<'a>, object: &'a Value) -> Admitting<'a> {
        Box::pin(std::future::ready(self.check(request, object)))
    }
}

impl Enforcer {
    fn check(&self, request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
        // The server's own writes are exempt.
        let (Some(user), Some(recorder)) = (request.user, request.recorder) else { return Ok(()) };
        let namespace = request.namespace;
        let (_, kind) = request.group_kind();
        if kind == "Namespace" {
            return self.check_namespace(request, recorder, object);
        }

        let Some(found) = request.registry.served().stores.peek("", "namespaces", "", namespace)
        else {
            self.count(request, PodSecurityEvent::Failed { is_fatal: true });
            let why = format!("failed to lookup namespace {}", go_quote(namespace));
            return if kind == "Pod" { Err(Status::internal_error(&why)) } else { Ok(()) };
        };

        let labels = json!(found.object.metadata.labels);
        let place = Place { user: &user.name, namespace, labels: &labels };
        let release = request.registry.features().release();
        let verdict = match kind {
            "Pod" => self.config.pod(release, place, object, request.old),
            workload => self.config.template(release, place, workload, object),
        };

        let (policy, _) = Policy::of_labels(&labels, self.config.defaults);
        for event in events(&verdict, policy) {
            self.count(request, event);
        }

        let Verdict { refused, warning, annotations } = verdict;
        for (key, value) in annotations {
            recorder.annotate(format!("{ANNOTATION_PREFIX}{key}"), value);
        }
        if let Some(warning) = warning {
            recorder.warn_and_log_as(warning, "it would violate PodSecurity");
        }
        refused.map_or(Ok(()), |why| Err(request.forbidden(object, &why.0)))
    }

    fn count(&self, request: &Attributes<'_>, event: PodSecurityEvent) {
        let Some(counter) = &self.counter else { return };
        let is_create = request.operation == Operation::Create;
        let is_pod = request.group_kind() == ("", "Pod");
        let subresource = request.subresource;
        counter.count(event, PodSecurityRequest { is_create, is_pod, subresource });
    }

    fn check_namespace(
        &self,
        request: &Attributes<'_>,
        recorder: &dyn Recorder,
        object: &Value,
    ) -> Result<(), Status> {
        match self.config.namespace(object, request.old) {
            Err(invalid) => {
                errors::invalid(request.resource, metadata::text(object, "name"), &invalid)?;
            }
            Ok(NamespaceVerdict::Fine) => {}
            Ok(NamespaceVerdict::Warn(warning)) => recorder.warn(warning),
            Ok(NamespaceVerdict::Existing(standard)) => {
                for warning in self.check_existing_pods(request, standard) {
                    recorder.warn(warning);
                }
            }
        }
        Ok(())
    }

    /// Returns warnings about a namespace's existing pods. It is called when the namespace's
    /// enforced standard may have become stricter, through a higher level or another version.
    fn check_existing_pods(&self, request: &Attributes<'_>, standard: Standard) -> Vec<String> {
        let served = request.registry.served();
        let namespace = request.name;
        let Some(store) = served.stores.find("", "pods") else { return Vec::new() };
        let pods = first_of_each(store.peek_in(namespace), controller);
        let deadline = Instant::now() + EXISTING_PODS_TIME_MAX;
        let pods = pods.iter().map(|pod| {
            let whole = || pod.object.item_value().to_string();
            (pod.object.metadata.name.as_str(), pod.object.project(&CHECKED).unwrap_or_else(whole))
        });
        self.config.existing(
            request.registry.features().release(),
            namespace,
            standard,
            pods,
            || Instant::now() >= deadline,
        )
    }
}

/// Derives the metric events from a verdict. The `warn` event comes from its warning, and all other
/// events from its audit annotations.
fn events(verdict: &Verdict, policy: Policy) -> impl Iterator<Item = PodSecurityEvent> {
    let evaluated =
        |mode, standard, is_allowed| PodSecurityEvent::Evaluated { mode, standard, is_allowed };
    let annotated = verdict.annotations.iter().filter_map(move |(key, _)| match *key {
        "exempt" => Some(PodSecurityEvent::Exempt),
        "error" => Some(PodSecurityEvent::Failed { is_fatal: false }),
        "enforce-policy" => Some(evaluated("enforce", policy.enforce, verdict.refused.is_none())),
        "audit-violations" => Some(evaluated("audit", policy.audit, false)),
        _ => None,
    });
    annotated.chain(verdict.warning.as_ref().map(|_| evaluated("warn", policy.warn, false)))
}

/// The uid of a pod's controller.
fn controller(pod: &ObjectEntry) -> Option<&str> {
    let owners = &Arc::as_ref(pod).object.metadata.owner_references;
    let controller = owners.iter().find(|owner| owner.controller == Some(true));
    controller.map(|owner| owner.uid.as_str())
}
