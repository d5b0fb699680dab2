//! Keeps one pod of a DaemonSet on each node that suits it.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::{Value, json};

use crate::Pass;
use crate::object::{Object, Resource, Round, count, share};
use crate::placement::{BLOCKING, Demands, REQUIRED};
use crate::revisions::{self, History, POD_LABEL};

/// The taints `node.kubernetes.io/…` that every daemon tolerates.
const TOLERATED: [(&str, &str); 6] = [
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
];

/// Upstream: `DaemonSetsController.syncDaemonSet`.
pub(crate) fn sync(pass: &mut Pass<'_>) {
    let (set, cluster) = (pass.object, pass.cluster);
    let Some(mut pods) = pass.claim(Resource::Pod, |_| true).filter(|_| !set.is_deleted) else {
        return;
    };
    let Some(history) = History::of(pass, POD_LABEL) else { return };
    let hash = history.latest.labels().text(POD_LABEL);
    let daemon = new_daemon(pass, hash);
    let demands = Demands::of(daemon.member("spec"));
    pods.sort_by_key(|pod| (!pod.is_active(), pod.node().is_empty(), pod.created()));
    let mut by_node = BTreeMap::new();
    for &pod in &pods {
        let is_first = by_node.entry(&*pod.pod.target_node).or_insert(pod).id == pod.id;
        let node = cluster.get(Resource::Node, "", &pod.pod.target_node);
        let stays = is_first
            && !pod.has_ended
            && node.is_some_and(|node| demands.suit(node, &["NoExecute"]));
        if !stays && !pod.is_deleted {
            pass.delete_pod(pod);
        }
    }
    let (mut desired, mut placed) = (0, Vec::new());
    for node in cluster.list(Resource::Node, "").filter(|node| demands.suit(node, &BLOCKING)) {
        desired += 1;
        match by_node.remove(node.name()) {
            Some(pod) => placed.extend(Some(pod).filter(|pod| pod.is_active())),
            None if pass.may_create(Resource::Pod) => {
                pass.create_pod(pinned(daemon.clone(), node.name()));
            }
            None => {}
        }
    }
    let available = count(&placed, |pod| pass.is_available(pod, set));
    let (updated, outdated): (Vec<&Object>, Vec<_>) =
        placed.iter().partition(|pod| revisions::of_pod(pod) == hash);
    roll(pass, &outdated, desired, available);
    history.trim(pass, |revision| {
        pods.iter().any(|pod| revisions::of_pod(pod) == revision.labels().text(POD_LABEL))
    });
    pass.set_status(json!({
        "observedGeneration": set.generation(),
        "desiredNumberScheduled": desired,
        "currentNumberScheduled": placed.len(),
        "updatedNumberScheduled": updated.len(),
        "numberMisscheduled": count(by_node.values(), |pod| pod.is_active()),
        "numberReady": count(&placed, |pod| pod.is_ready()),
        "numberAvailable": available,
        "numberUnavailable": desired - available,
        "collisionCount": set.status()["collisionCount"],
        "conditions": set.status().items("conditions"),
    }));
}

/// Upstream: `rollingUpdate`.
fn roll(pass: &mut Pass<'_>, outdated: &[&Object], desired: i64, available: i64) {
    let strategy = pass.object.spec().member("updateStrategy");
    if strategy.text("type") != "RollingUpdate" {
        return;
    }
    let [surge, unavailable] = ["maxSurge", "maxUnavailable"]
        .map(|field| share(&strategy["rollingUpdate"][field], desired, Round::Up));
    pass.ignores(surge > 0, "spec.updateStrategy.rollingUpdate.maxSurge");
    let mut spare = unavailable.max(1) - (desired - available);
    for pod in outdated {
        let is_available = pass.is_available(pod, pass.object);
        if !is_available || spare > 0 {
            spare -= i64::from(is_available);
            pass.delete_pod(pod);
        }
    }
}

/// A pod for no node in particular.
fn new_daemon(pass: &Pass<'_>, hash: &str) -> Value {
    let mut pod = pass.new_pod(pass.object.spec().member("template"));
    let labels = pod["metadata"].ensure("labels");
    labels.set(POD_LABEL, hash);
    labels.set(
        "pod-template-generation",
        pass.object.annotation("deprecated.daemonset.template.generation").unwrap_or("1"),
    );
    let spec = pod.ensure("spec");
    for (taint, effect) in TOLERATED
        .into_iter()
        .chain(spec.flag("hostNetwork").then_some(("network-unavailable", "NoSchedule")))
    {
        let key = format!("node.kubernetes.io/{taint}");
        let toleration = json!({ "key": key, "operator": "Exists", "effect": effect });
        match spec.items_mut("tolerations").find(|given| {
            ["key", "operator", "effect"].iter().all(|field| given[field] == toleration[field])
        }) {
            Some(given) => *given = toleration,
            None => spec.push_item("tolerations", toleration),
        }
    }
    pod
}

/// Leaves the binding to the scheduler, which may choose only this node.
/// Upstream: `ReplaceDaemonSetPodNodeNameNodeAffinity`.
fn pinned(mut pod: Value, node: &str) -> Value {
    let field = json!({ "key": "metadata.name", "operator": "In", "values": [node] });
    let selector = json!({ "nodeSelectorTerms": [{ "matchFields": [field] }] });
    pod["spec"].ensure("affinity").ensure("nodeAffinity").set(REQUIRED, selector);
    pod
}

/// The node that a pod is for. One that was made here stays that node's wherever admission puts it,
/// because its replacement would be put there too.
pub(crate) fn target(pod: &Value) -> &str {
    let (spec, labels) = (pod.member("spec"), pod.member("metadata").member("labels"));
    let term = &spec.member("affinity")["nodeAffinity"][REQUIRED]["nodeSelectorTerms"][0];
    match (term["matchFields"][0]["values"][0].as_str(), spec.text("nodeName")) {
        (Some(pinned), bound) if bound.is_empty() || labels.has(POD_LABEL) => pinned,
        (_, bound) => bound,
    }
}
