//! Caches the fields that controllers read from many objects in one reconcile. These fields stay in
//! memory when an object's parsed JSON is dropped, so looping over the pods of a workload, a
//! Service or a node needs no JSON parsing.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use api::json::Fields;
use serde_json::Value;

use crate::cluster::labels::TextMap;
use crate::cluster::object::{Resource, controller_of, number};
use crate::config::awaited::AwaitedConfig;
use crate::hashing::hash;
use crate::kubelet::{container_events, resize};
use crate::network::address;
use crate::nodes::eviction;
use crate::reconcile::conditions;
use crate::scheduler::devices::{self, ClaimKind};
use crate::scheduler::disks::InlineDisks;
use crate::scheduler::peers::AffinityAndSpreadRules;
use crate::scheduler::placement::HostPorts;
use crate::scheduler::repulsion;
use crate::scheduler::term::AffinityTerm;
use crate::scheduler::verdicts::RequirementHashes;
use crate::volumes::ephemeral;
use crate::workloads::daemon_set;
use crate::{Millis, time};

/// The annotation in which `kubectl apply` stores a copy of the whole object.
pub(crate) const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The owner reference to an object's controller.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ControllerRef {
    /// `None` if the simulation does not know the kind.
    pub(crate) resource: Option<Resource>,
    pub(crate) name: String,
    pub(crate) uid: String,
}

/// The frequently read fields of an object of any kind, available without parsing its JSON.
#[derive(Debug)]
pub(crate) struct ObjectSummary {
    pub(crate) uid: Box<str>,
    pub(crate) resource_version: Box<str>,
    pub(crate) created: Box<str>,
    pub(crate) generation: i64,
    pub(crate) replicas: Option<i32>,
    pub(crate) labels: TextMap,
    /// The annotations, without [`LAST_APPLIED`].
    pub(crate) annotations: TextMap,
    pub(crate) finalizers: Box<[String]>,
    pub(crate) controller: Option<Box<ControllerRef>>,
    pub(crate) is_in_grace_period: bool,
    pub(crate) phase: Box<str>,
    pub(crate) address: Option<Box<str>>,
}

impl ObjectSummary {
    pub(crate) fn of(resource: Resource, object: &Value) -> Self {
        let metadata = object.member("metadata");
        let status = object.member("status");

        Self {
            uid: metadata.text("uid").into(),
            resource_version: metadata.text("resourceVersion").into(),
            created: metadata.text("creationTimestamp").into(),
            generation: number(metadata, "generation"),
            replicas: object.member("spec").int("replicas").and_then(|it| it.try_into().ok()),
            labels: TextMap::of(metadata.entries("labels")),
            annotations: TextMap::of(
                metadata.entries("annotations").filter(|(key, _)| *key != LAST_APPLIED),
            ),
            finalizers: metadata.texts("finalizers").into(),
            controller: controller_of(object).map(|owner| {
                Box::new(ControllerRef {
                    resource: Resource::find(owner.text("apiVersion"), owner.text("kind")),
                    name: owner.text("name").to_owned(),
                    uid: owner.text("uid").to_owned(),
                })
            }),
            is_in_grace_period: number(metadata, "deletionGracePeriodSeconds") > 0,
            phase: status.text("phase").into(),
            address: address::in_status(resource, status).map(Box::from),
        }
    }
}

/// A container's port that a Service can name.
#[derive(Debug)]
pub(crate) struct NamedPort {
    pub(crate) name: Box<str>,
    pub(crate) protocol: Box<str>,
    pub(crate) number: i64,
}

/// The frequently read fields that only pods have. For other objects they have default values.
#[derive(Debug, Default)]
pub(crate) struct PodSummary {
    pub(crate) node: Box<str>,
    /// The node that a DaemonSet's pod is meant for. See [`daemon_set::target_node`].
    pub(crate) target_node: Box<str>,
    pub(crate) hostname: Option<Box<str>>,
    pub(crate) subdomain: Box<str>,
    /// The pod's second address, if it has both IP families.
    pub(crate) second_address: Option<Box<str>>,
    /// The names of its PersistentVolumeClaims, each once.
    pub(crate) claims: Box<[Box<str>]>,
    pub(crate) has_ephemeral_volumes: bool,
    pub(crate) device_claims: Box<[(ClaimKind, String)]>,
    /// The name of its PodGroup.
    pub(crate) group: Option<Box<str>>,
    pub(crate) named_ports: Box<[NamedPort]>,
    pub(crate) host_ports: HostPorts,
    pub(crate) disks: InlineDisks,
    pub(crate) repulsions: Box<[AffinityTerm]>,
    pub(crate) peer_rules: Option<Box<AffinityAndSpreadRules>>,
    /// Whether it is for the default scheduler, and has no scheduling gates.
    pub(crate) is_for_scheduler: bool,
    pub(crate) priority: i64,
    pub(crate) is_unschedulable: bool,
    /// A hash of the message of the condition `PodScheduled`.
    pub(crate) scheduling_message: u64,
    /// Hashes of the pod's scheduling requirements, computed when the scheduler first tries it.
    pub(crate) needs: OnceLock<RequirementHashes>,
    /// Whether the condition `DisruptionTarget` holds.
    pub(crate) is_disrupted: bool,
    pub(crate) awaits_resize: bool,
    pub(crate) awaited_config: Option<Box<AwaitedConfig>>,
    /// Whether any of its containers has started.
    pub(crate) has_run: bool,
    /// The restarts of all its containers, including init containers.
    pub(crate) restarts: i64,
    /// When the last of its containers ended. Init containers count only if the pod has failed.
    pub(crate) finished: Option<Millis>,
}

impl PodSummary {
    pub(crate) fn of(namespace: &str, pod: &Value) -> Self {
        let spec = pod.member("spec");
        let status = pod.member("status");
        let containers = status.items("containerStatuses");
        let named_ports = ports(spec).filter(|port| port.has("name")).filter_map(|port| {
            let [name, protocol] = ["name", "protocol"].map(|field| port.text(field).into());
            Some(NamedPort { name, protocol, number: port.int("containerPort")? })
        });
        let scheduled = conditions::find(status, "PodScheduled");

        Self {
            node: spec.text("nodeName").into(),
            target_node: daemon_set::target_node(pod).into(),
            hostname: spec.member("hostname").as_str().map(Box::from),
            subdomain: spec.text("subdomain").into(),
            second_address: status.items("podIPs").get(1).map(|it| it.text("ip").into()),
            claims: claims(pod).collect(),
            has_ephemeral_volumes: spec.items("volumes").iter().any(|it| it.has("ephemeral")),
            device_claims: devices::required_claims(spec, status),
            group: spec.member("schedulingGroup").member("podGroupName").as_str().map(Box::from),
            named_ports: named_ports.collect(),
            host_ports: HostPorts::of(ports(spec)),
            disks: InlineDisks::of(spec),
            repulsions: repulsion::terms_of(namespace, spec),
            peer_rules: AffinityAndSpreadRules::of(namespace, pod),
            is_for_scheduler: spec.text("schedulerName") == "default-scheduler"
                && spec.is_blank("schedulingGates"),
            priority: number(spec, "priority"),
            scheduling_message: hash(scheduled.text("message")),
            needs: OnceLock::new(),
            is_unschedulable: scheduled.text("reason") == "Unschedulable",
            is_disrupted: conditions::is_true(status, eviction::TARGET),
            awaits_resize: conditions::is_true(status, resize::PENDING),
            awaited_config: AwaitedConfig::of(namespace, pod),
            has_run: matches!(status.text("phase"), "Running" | "Succeeded")
                || containers
                    .iter()
                    .chain(status.items("initContainerStatuses"))
                    .any(container_events::has_run),
            restarts: containers
                .iter()
                .chain(status.items("initContainerStatuses"))
                .map(|container| number(container, "restartCount"))
                .sum(),
            finished: last_container_end(status),
        }
    }
}

fn last_container_end(status: &Value) -> Option<Millis> {
    let has_failed = status.text("phase") == "Failed";
    let init = if has_failed { status.items("initContainerStatuses") } else { &[] };
    let states = status.items("containerStatuses").iter().chain(init).map(|it| it.member("state"));
    states.filter_map(|state| time::parse(state.member("terminated").member("finishedAt"))).max()
}

fn claims(pod: &Value) -> impl Iterator<Item = Box<str>> {
    let own_name = pod.member("metadata").text("name");
    let mut seen = BTreeSet::new();
    pod.member("spec").items("volumes").iter().filter_map(move |volume| {
        match volume.member("persistentVolumeClaim").member("claimName").as_str() {
            Some(name) => seen.insert(name).then(|| Box::<str>::from(name)),
            None => ephemeral::claim_name(own_name, volume).map(String::into_boxed_str),
        }
    })
}

/// The ports of a pod's containers and sidecars.
fn ports(spec: &Value) -> impl Iterator<Item = &Value> {
    let initial = spec.items("initContainers").iter();
    let sidecars = initial.filter(|container| container["restartPolicy"] == "Always");
    spec.items("containers").iter().chain(sidecars).flat_map(|container| container.items("ports"))
}
