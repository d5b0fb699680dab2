//! The quota usage of objects.

use std::borrow::Cow;
use std::collections::BTreeMap;

use api::json::Fields;
use api::quantity::Quantity;
use api::time::Timestamp;
use serde_json::Value;

use super::limits::pod_total;
use super::{devices, scopes};
use crate::common::claim::{requested_storage, storage_class};

/// Quantities by quota resource name.
pub type Amounts = BTreeMap<String, Quantity>;

/// The core resources that a quota can also count by their plural, without `count/`.
pub(super) const COUNTED_BY_PLURAL: [&str; 7] = [
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
];

/// An API resource whose objects a quota counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Counted<'a> {
    /// The group; empty for the core group.
    pub group: &'a str,
    /// The resource's plural name.
    pub plural: &'a str,
}

impl Counted<'_> {
    /// The quota resource name for the object count, such as `count/deployments.apps`.
    pub(super) fn count_name(self) -> String {
        match self.group {
            "" => format!("count/{}", self.plural),
            group => format!("count/{}.{group}", self.plural),
        }
    }

    pub(super) fn is_core(self, plural: &str) -> bool {
        self.group.is_empty() && self.plural == plural
    }

    /// Whether the objects are ResourceClaims, which can use extended resources too.
    #[must_use]
    pub fn is_resource_claim(self) -> bool {
        (self.group, self.plural) == ("resource.k8s.io", "resourceclaims")
    }

    /// Whether quotas ignore the resource, as they do Events.
    #[must_use]
    pub fn is_exempt(self) -> bool {
        matches!((self.group, self.plural), ("" | "events.k8s.io", "events"))
    }

    /// Whether usage depends on the objects' content, and not just on their number.
    #[must_use]
    pub fn is_measured(self) -> bool {
        ["pods", "services", "persistentvolumeclaims"].iter().any(|plural| self.is_core(plural))
            || self.is_resource_claim()
    }

    /// Whether a quota limits anything that this resource may use.
    #[must_use]
    pub fn is_in(self, quota: &Value) -> bool {
        let hard = quota.member("spec").entries("hard");
        hard.into_iter().any(|(name, _)| {
            self.matches_quota_resource(name)
                || (self.is_resource_claim() && devices::is_extended_resource(name))
        })
    }

    /// Whether these objects count towards the limit with this name.
    #[must_use]
    pub fn matches_quota_resource(self, name: &str) -> bool {
        if name == self.count_name() {
            return true;
        }
        let core = COUNTED_BY_PLURAL.iter().any(|plural| self.is_core(plural));
        if core && name == self.plural {
            return true;
        }
        if self.is_core("pods") {
            return is_compute_resource(name);
        }
        if self.is_resource_claim() {
            return devices::matches_quota_resource(name);
        }
        (self.is_core("services") && name.starts_with("services."))
            || (self.is_core("persistentvolumeclaims")
                && (name == "requests.storage" || name.contains(".storageclass.storage.k8s.io/")))
    }

    /// Whether the object is a pod that is still there one grace period after its
    /// `deletionTimestamp`, as on a node that is lost.
    #[must_use]
    pub fn is_overdue_pod(self, object: &Value, now: Timestamp) -> bool {
        let metadata = object.member("metadata");
        let grace = metadata.int("deletionGracePeriodSeconds").unwrap_or(0);
        let due = metadata.text("deletionTimestamp").parse::<Timestamp>();
        self.is_core("pods")
            && due.is_ok_and(|due| due.unix_seconds().saturating_add(grace) <= now.unix_seconds())
    }

    /// Like [`Self::usage`], but an overdue pod uses no more than one that has ended.
    pub(super) fn usage_at(self, object: &Value, now: Timestamp) -> Amounts {
        if self.is_overdue_pod(object, now) { self.bare_usage() } else { self.usage(object) }
    }

    /// What every object uses, just by being stored.
    fn bare_usage(self) -> Amounts {
        Amounts::from([(self.count_name(), Quantity::ONE)])
    }

    /// The quota usage of one object.
    #[must_use]
    pub fn usage(self, object: &Value) -> Amounts {
        let mut usage = self.bare_usage();
        let spec = object.member("spec");
        if self.is_core("pods") && scopes::is_terminal(object) {
            return usage;
        }
        if COUNTED_BY_PLURAL.iter().any(|plural| self.is_core(plural)) {
            usage.insert(self.plural.to_owned(), Quantity::ONE);
        }
        match self.plural {
            "pods" if self.group.is_empty() => {
                usage.extend(pod_usage(&with_held_resources(object)));
            }
            "services" if self.group.is_empty() => usage.extend(service_usage(spec)),
            "persistentvolumeclaims" if self.group.is_empty() => {
                usage.extend(claim_usage(object));
            }
            "resourceclaims" if self.is_resource_claim() => usage.extend(devices::usage(spec)),
            _ => {}
        }
        usage
    }
}

fn is_compute_resource(name: &str) -> bool {
    let plain = ["cpu", "memory", "ephemeral-storage"];
    plain.contains(&name.strip_prefix("limits.").unwrap_or(name))
        || name.starts_with("hugepages-")
        || (name.starts_with("requests.") && name != "requests.storage")
}

/// Returns a pod's spec with the requests and limits of each regular container and sidecar raised
/// to the values in its status, which the container still holds during a resize. If the resize is
/// infeasible, only the values in the status count.
fn with_held_resources(pod: &Value) -> Cow<'_, Value> {
    let mut spec = Cow::Borrowed(pod.member("spec"));
    let status = pod.member("status");
    let reported = ["containerStatuses", "initContainerStatuses"]
        .into_iter()
        .flat_map(|list| status.items(list));
    let held: BTreeMap<_, _> = reported
        .filter(|each| each.has("resources"))
        .map(|each| (each.text("name"), each))
        .collect();
    if held.is_empty() {
        return spec;
    }

    let is_infeasible = status.items("conditions").iter().any(|condition| {
        condition["type"] == "PodResizePending" && condition["reason"] == "Infeasible"
    });
    for list in ["containers", "initContainers"] {
        for container in spec.to_mut().items_mut(list) {
            let keeps_running = list == "containers" || container["restartPolicy"] == "Always";
            let Some(held) = held.get(container.text("name")).filter(|_| keeps_running) else {
                continue;
            };
            if is_infeasible {
                container.take_member("resources");
            }
            let resources = container.ensure("resources");
            raise(resources.ensure("limits"), &held["resources"]["limits"]);
            raise(resources.ensure("requests"), &held["resources"]["requests"]);
            raise(resources.ensure("requests"), &held["allocatedResources"]);
        }
    }
    spec
}

fn raise(quantities: &mut Value, to: &Value) {
    for (name, quantity) in to.as_object().into_iter().flatten() {
        if Quantity::of(quantity) > Quantity::of(quantities.member(name)) {
            quantities.set(name, quantity.clone());
        }
    }
}

fn pod_usage(spec: &Value) -> Amounts {
    let mut usage = Amounts::new();
    let overhead = |field: &str| {
        let mut sums = pod_total(spec, field);
        for (name, quantity) in spec.entries("overhead") {
            if let Some(sum) = sums.get_mut(name).filter(|sum| sum.sign().is_ne()) {
                *sum = sum.plus(Quantity::of(quantity));
            } else if field == "requests" {
                sums.insert(name.clone(), Quantity::of(quantity));
            }
        }
        sums
    };

    for (name, quantity) in overhead("requests") {
        let plain = ["cpu", "memory", "ephemeral-storage"].contains(&name.as_str());
        if plain || name.starts_with("hugepages-") {
            usage.insert(name.clone(), quantity);
        }
        usage.insert(format!("requests.{name}"), quantity);
    }

    for (name, quantity) in overhead("limits") {
        if ["cpu", "memory", "ephemeral-storage"].contains(&name.as_str()) {
            usage.insert(format!("limits.{name}"), quantity);
        }
    }
    usage
}

fn service_usage(spec: &Value) -> Amounts {
    let ports = spec.items("ports");
    let allocates = spec.member("allocateLoadBalancerNodePorts") != &Value::Bool(false);
    let (node_ports, balancers) = match spec.text("type") {
        "NodePort" => (ports.len(), 0),
        "LoadBalancer" if allocates => (ports.len(), 1),
        "LoadBalancer" => {
            (ports.iter().filter(|port| port.int("nodePort").unwrap_or(0) != 0).count(), 1)
        }
        _ => (0, 0),
    };
    Amounts::from([
        ("services.nodeports".to_owned(), Quantity::of_count(node_ports)),
        ("services.loadbalancers".to_owned(), Quantity::of_count(balancers)),
    ])
}

fn claim_usage(claim: &Value) -> Amounts {
    // A volume keeps its allocated size even if the request is lowered.
    let allocated = Quantity::of(&claim["status"]["allocatedResources"]["storage"]);
    let requested = requested_storage(claim);
    let storage = if allocated > requested { allocated } else { requested }.rounded_to_whole();
    let mut usage = Amounts::from([("requests.storage".to_owned(), storage)]);
    let class = storage_class(claim);
    if !class.is_empty() {
        let prefix = format!("{class}.storageclass.storage.k8s.io/");
        usage.insert(format!("{prefix}requests.storage"), storage);
        usage.insert(format!("{prefix}persistentvolumeclaims"), Quantity::ONE);
    }
    usage
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn services_and_claims_use_ports_and_storage() {
        let services = Counted { group: "", plural: "services" };
        let service = json!({"spec": {"type": "LoadBalancer", "ports": [{}, {}]}});
        let usage = services.usage(&service);
        assert_eq!(usage["services.nodeports"].to_string(), "2");
        assert_eq!(usage["services.loadbalancers"].to_string(), "1");
        let claims = Counted { group: "", plural: "persistentvolumeclaims" };
        let claim = json!({"spec": {"storageClassName": "gold",
            "resources": {"requests": {"storage": "1Gi"}}}});
        let usage = claims.usage(&claim);
        assert_eq!(usage["gold.storageclass.storage.k8s.io/requests.storage"].to_string(), "1Gi");
        assert_eq!(usage["count/persistentvolumeclaims"].to_string(), "1");
    }

    #[test]
    fn a_claim_counts_for_the_class_of_its_annotation() {
        let claims = Counted { group: "", plural: "persistentvolumeclaims" };
        let claim = json!({"metadata": {"annotations": {"volume.beta.kubernetes.io/storage-class": "old"}},
            "spec": {"storageClassName": "gold", "resources": {"requests": {"storage": "1Gi"}}}});
        let usage = claims.usage(&claim);
        assert_eq!(
            usage["old.storageclass.storage.k8s.io/persistentvolumeclaims"].to_string(),
            "1"
        );
        assert!(!usage.keys().any(|name| name.starts_with("gold.")));
    }

    #[test]
    fn terminal_pods_count_only_as_objects() {
        let pods = Counted { group: "", plural: "pods" };
        let mut pod = json!({"spec": {"containers": [{"resources": {"requests": {"cpu": "1"}}}]}});
        pod["status"] = json!({"phase": "Succeeded"});
        assert_eq!(pods.usage(&pod).into_keys().collect::<Vec<_>>(), ["count/pods"]);
    }
}
