//! Lists the fields that the Table of a built-in kind reads, so that a row can be built without
//! parsing the whole object. Debug builds compare each row with one built from the whole object.

use crate::groups;
use crate::table_choice::TableChoice;

/// The metadata fields that every Table may read.
const METADATA: &[&str] =
    &["metadata.name", "metadata.creationTimestamp", "metadata.deletionTimestamp"];

/// The additional metadata for a kind that has its own Table and is not listed in
/// [`of_large_kind`]. It leaves out managedFields.
const MORE_METADATA: &[&str] = &[
    "metadata.namespace",
    "metadata.generation",
    "metadata.labels",
    "metadata.annotations",
    "metadata.ownerReferences",
    "metadata.finalizers",
];

const POD: &[&str] = &[
    "spec.containers.name",
    "spec.initContainers.name",
    "spec.initContainers.restartPolicy",
    "spec.nodeName",
    "spec.readinessGates",
    "status.phase",
    "status.reason",
    "status.nominatedNodeName",
    "status.podIPs",
    "status.conditions.type",
    "status.conditions.status",
    "status.conditions.reason",
    "status.containerStatuses.ready",
    "status.containerStatuses.restartCount",
    "status.containerStatuses.state",
    "status.containerStatuses.lastState.terminated.finishedAt",
    "status.initContainerStatuses.name",
    "status.initContainerStatuses.ready",
    "status.initContainerStatuses.started",
    "status.initContainerStatuses.restartCount",
    "status.initContainerStatuses.state",
    "status.initContainerStatuses.lastState.terminated.finishedAt",
];

const NODE: &[&str] = &[
    "metadata.labels",
    "spec.unschedulable",
    "status.addresses",
    "status.conditions.type",
    "status.conditions.status",
    "status.nodeInfo",
];

const WORKLOAD: &[&str] = &[
    "spec.replicas",
    "spec.completions",
    "spec.parallelism",
    "spec.selector",
    "spec.template.spec.containers.name",
    "spec.template.spec.containers.image",
    "spec.template.spec.nodeSelector",
    "status",
];

const CRON_JOB: &[&str] = &[
    "spec.schedule",
    "spec.timeZone",
    "spec.suspend",
    "spec.jobTemplate.spec.selector",
    "spec.jobTemplate.spec.template.spec.containers.name",
    "spec.jobTemplate.spec.template.spec.containers.image",
    "status",
];

const POD_TEMPLATE: &[&str] = &[
    "template.metadata.labels",
    "template.spec.containers.name",
    "template.spec.containers.image",
];

const FLOW_SCHEMA: &[&str] = &[
    "spec.priorityLevelConfiguration",
    "spec.matchingPrecedence",
    "spec.distinguisherMethod",
    "status.conditions.type",
    "status.conditions.status",
];

const BINDING: &[&str] =
    &["roleRef.kind", "roleRef.name", "subjects.kind", "subjects.name", "subjects.namespace"];

const DEFINITION: &[&str] =
    &["spec.scope", "spec.group", "spec.names", "spec.versions.name", "status.conditions"];

/// The fields that a Table reads, as dot-separated paths. A path applies to every item of a list
/// that it passes through.
#[derive(Debug, Default)]
pub struct RowFields {
    /// The fields whose values are read.
    pub read: Vec<&'static str>,
    /// The maps and lists of which only the size is read.
    pub counted: &'static [&'static str],
    /// Whether the top-level fields other than `metadata` may all be read.
    pub reads_content: bool,
}

/// The fields that the Table of a resource reads.
#[must_use]
pub fn row_fields(group: &str, plural: &str) -> RowFields {
    if let Some((read, counted)) = of_large_kind(group, plural) {
        return RowFields { read: [METADATA, read].concat(), counted, reads_content: false };
    }
    let has_own_table = groups::find_resource(group, plural).is_some_and(|kind| {
        !matches!(kind.table, TableChoice::Generic | TableChoice::Plain)
            || kind.table_before.is_some()
    });
    let more = if has_own_table { MORE_METADATA } else { &[] };
    RowFields { read: [METADATA, more].concat(), counted: &[], reads_content: has_own_table }
}

/// Whether an object's cells stay the same as time passes, except for the one in the column `Age`.
#[must_use]
pub fn only_age_changes(group: &str, plural: &str) -> bool {
    !matches!(
        (group, plural),
        ("", "pods" | "events")
            | ("events.k8s.io", "events")
            | ("batch", "jobs" | "cronjobs")
            | ("networking.k8s.io", "ipaddresses")
            | ("resource.k8s.io", "devicetaintrules")
    )
}

type Paths = &'static [&'static str];

/// Returns `RowFields::read` and `RowFields::counted` for kinds whose objects are large or
/// numerous.
fn of_large_kind(group: &str, plural: &str) -> Option<(Paths, Paths)> {
    Some(match (group, plural) {
        ("", "pods") => (POD, &[]),
        ("", "nodes") => (NODE, &[]),
        ("", "secrets") => (&["type"], &["data"]),
        ("", "configmaps") => (&[], &["data", "binaryData"]),
        ("apps", "deployments" | "replicasets" | "statefulsets" | "daemonsets")
        | ("", "replicationcontrollers")
        | ("batch", "jobs") => (WORKLOAD, &[]),
        ("batch", "cronjobs") => (CRON_JOB, &[]),
        ("", "podtemplates") => (POD_TEMPLATE, &[]),
        ("apps", "controllerrevisions") => (&["metadata.ownerReferences", "revision"], &[]),
        ("apiextensions.k8s.io", "customresourcedefinitions") => (DEFINITION, &[]),
        ("flowcontrol.apiserver.k8s.io", "flowschemas") => (FLOW_SCHEMA, &[]),
        ("rbac.authorization.k8s.io", "rolebindings" | "clusterrolebindings") => (BINDING, &[]),
        ("networking.k8s.io", "networkpolicies") => (&["spec.podSelector"], &[]),
        ("resource.k8s.io", "resourceslices") => {
            (&["spec.nodeName", "spec.driver", "spec.pool.name"], &[])
        }
        (
            "admissionregistration.k8s.io",
            "validatingwebhookconfigurations" | "mutatingwebhookconfigurations",
        ) => (&[], &["webhooks"]),
        ("admissionregistration.k8s.io", "validatingadmissionpolicies") => {
            (&["spec.paramKind"], &["spec.validations"])
        }
        ("admissionregistration.k8s.io", "mutatingadmissionpolicies") => {
            (&["spec.paramKind"], &["spec.mutations"])
        }
        _ => return None,
    })
}
