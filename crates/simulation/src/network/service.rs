//! The EndpointSlices, Endpoints and load balancer of a Service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use api::json::Fields;
use serde_json::{Value, json};

use crate::cluster::object::{Object, Resource};
use crate::network::address;
use crate::reconcile::bounds;
use crate::{ReconcilePass, Verb};

pub(crate) const SLICE_MANAGER: (&str, &str) =
    ("endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io");
const ENDPOINTS_MANAGER: (&str, &str) =
    ("endpoints.kubernetes.io/managed-by", "endpoint-controller");
const SLICE_SIZE: usize = 100;
const ENDPOINTS_MAX: usize = 1000;

/// Upstream: `endpointslice.Controller.syncService`.
pub(crate) fn sync_slices(pass: &mut ReconcilePass<'_>) {
    let cluster = pass.cluster;
    let service = pass.object;
    if service.selector.is_none() || service.is_deleted {
        return;
    }

    let present = cluster.owned(Resource::EndpointSlice, service).filter(|slice| {
        !slice.is_deleted && slice.labels().text(SLICE_MANAGER.0) == SLICE_MANAGER.1
    });
    let present: Vec<_> = present.collect();
    for slice in cluster.owned(Resource::EndpointSlice, service) {
        pass.count_as_owned(slice);
    }

    let families = families(service);
    pass.warn_not_simulated_if(
        !cluster.has_ipv6 && families.contains(&"IPv6"),
        "IPv6 in spec.ipFamilies",
    );
    for &family in &families {
        let own = present.iter().copied().filter(|it| it.value().text("addressType") == family);
        sync_family(pass, family, own.collect());
    }

    for slice in present {
        if !families.contains(&slice.value().text("addressType")) {
            pass.delete(Verb::Delete, slice);
        }
    }
}

/// Reconciles the Service's EndpointSlices for one IP family.
/// Upstream: `reconcileByAddressType`.
fn sync_family<'a>(pass: &mut ReconcilePass<'a>, family: &str, present: Vec<&'a Object>) {
    let cluster = pass.cluster;
    let service = pass.object;
    let groups = group_by_ports(service, backends(pass, family).into_iter());
    let mut wanted = assign_pods_to_slices(&groups, &present);

    // Each slice repeats the Service's labels and ports, so a large Service gets fewer slices.
    let most = bounds::max_units_per_owner(cluster);
    if wanted.len() > most.div_ceil(service.units()) {
        wanted.truncate(most.div_ceil(service.units()));
        pass.warn_owner_limit_reached(most);
    }

    let mut labels = labels(service, SLICE_MANAGER);
    labels.set("kubernetes.io/service-name", service.name());
    let used: BTreeSet<_> = wanted.iter().filter_map(|it| it.slice).map(Object::name).collect();
    let mut unused = present.into_iter().filter(|slice| !used.contains(slice.name()));

    for DesiredSlice { slice, numbers, pods } in wanted {
        if pass.plan.is_full {
            return;
        }

        let ports = numbers.map(|numbers| ports(service, numbers)).unwrap_or_default();
        let endpoints: Vec<_> = pods.iter().map(|pod| slice_endpoint(pass, pod, family)).collect();
        let fill = |slice: &mut Value| {
            slice["metadata"].set("labels", labels.clone());
            slice.set("endpoints", endpoints);
            slice.set("ports", ports);
            for port in slice.items_mut("ports") {
                port.set_absent("name", "");
            }
        };

        if let Some(slice) = slice.or_else(|| unused.next()) {
            pass.update(slice, fill);
        } else {
            let mut slice =
                json!({ "metadata": pass.child_metadata(&labels), "addressType": family });
            slice["metadata"].set("generateName", format!("{}-", service.name()));
            fill(&mut slice);
            pass.create(Resource::EndpointSlice, slice);
        }
    }

    for slice in unused {
        pass.delete(Verb::Delete, slice);
    }
}

/// The desired content of one EndpointSlice.
#[derive(Default)]
struct DesiredSlice<'a> {
    /// The existing EndpointSlice to update, if any.
    slice: Option<&'a Object>,
    numbers: Option<&'a NamedPortNumbers<'a>>,
    pods: Vec<&'a Object>,
}

/// Assigns pods to EndpointSlices. A pod stays in its current slice, so that a change to one pod
/// rewrites only one slice. New pods fill existing slices first.
/// Upstream: `reconcileByPortMapping`.
fn assign_pods_to_slices<'a>(
    groups: &'a BTreeMap<NamedPortNumbers<'a>, Vec<&'a Object>>,
    present: &[&'a Object],
) -> Vec<DesiredSlice<'a>> {
    let mut position_of = BTreeMap::new();
    for (position, slice) in present.iter().enumerate() {
        for endpoint in slice.value().items("endpoints").iter().take(SLICE_SIZE) {
            position_of.insert(endpoint.member("targetRef").text("name"), position);
        }
    }

    let mut parts = Vec::new();
    let mut taken = BTreeSet::new();
    for (numbers, pods) in groups {
        let mut staying = BTreeMap::<_, Vec<_>>::new();
        let mut new = Vec::new();
        for &pod in pods {
            match position_of.get(pod.name()).filter(|position| !taken.contains(*position)) {
                Some(&position) => staying.entry(position).or_default().push(pod),
                None => new.push(pod),
            }
        }

        let numbers = Some(numbers);
        let mut new = new.into_iter();
        for (position, mut pods) in staying {
            taken.insert(position);
            pods.extend(new.by_ref().take(SLICE_SIZE - pods.len()));
            pods.sort_by_key(|pod| pod.name());
            parts.push(DesiredSlice { slice: Some(present[position]), numbers, pods });
        }

        let rest = new.as_slice().chunks(SLICE_SIZE);
        parts.extend(rest.map(|pods| DesiredSlice { slice: None, numbers, pods: pods.to_vec() }));
    }

    if parts.is_empty() {
        parts.push(DesiredSlice::default());
    }
    parts
}

fn slice_endpoint(pass: &ReconcilePass<'_>, pod: &Object, family: &str) -> Value {
    let node = pass.cluster.get(Resource::Node, "", pod.node());
    let ready = publishes_unready_addresses(pass.object) || (pod.is_ready() && !pod.is_deleted);
    let mut endpoint = endpoint(pass.object, pod);
    endpoint.set("addresses", vec![address::in_family(pod, family)]);
    endpoint.set(
        "conditions",
        json!({ "ready": ready, "serving": pod.is_ready(), "terminating": pod.is_deleted }),
    );
    endpoint
        .set("zone", node.and_then(|node| node.labels().value_of("topology.kubernetes.io/zone")));
    endpoint
}

/// Upstream: `endpoint.Controller.syncService`.
pub(crate) fn sync_endpoints(pass: &mut ReconcilePass<'_>) {
    let service = pass.object;
    if service.selector.is_none() || service.is_deleted {
        return;
    }

    let family = families(service)[0];
    let pods = backends(pass, family)
        .into_iter()
        .filter(|pod| !pod.is_deleted || publishes_unready_addresses(service))
        .take(ENDPOINTS_MAX);
    let groups = group_by_ports(service, pods)
        .into_iter()
        // Each subset repeats the Service's ports, so a large Service gets fewer subsets.
        .take(ENDPOINTS_MAX.div_ceil(service.units()))
        .map(|(numbers, pods)| (ports(service, &numbers), pods))
        .filter(|(ports, _)| !ports.is_empty() || service.spec().is_blank("ports"));

    let subsets = groups.map(|(ports, pods)| {
        let mut subset = json!({ "ports": ports });
        for pod in pods {
            let mut endpoint = endpoint(service, pod);
            endpoint.set("ip", address::in_family(pod, family));
            subset.push_item(
                if pod.is_ready() || publishes_unready_addresses(service) {
                    "addresses"
                } else {
                    "notReadyAddresses"
                },
                endpoint,
            );
        }
        subset
    });
    let subsets: Vec<_> = subsets.collect();
    let labels = labels(service, ENDPOINTS_MANAGER);

    if let Some(endpoints) = pass.get_in_namespace(Resource::Endpoints, service.name()) {
        pass.update(endpoints, |endpoints| {
            endpoints["metadata"].set("labels", labels);
            endpoints.set("subsets", subsets);
        });
    } else {
        let metadata =
            json!({ "namespace": *service.id.namespace, "name": service.name(), "labels": labels });
        pass.create(Resource::Endpoints, json!({ "metadata": metadata, "subsets": subsets }));
    }
}

/// Deletes Endpoints whose Service is gone. They have no owner reference, so the garbage collector
/// does not delete them.
/// Upstream: `checkLeftoverEndpoints`.
pub(crate) fn gc_endpoints(pass: &mut ReconcilePass<'_>) {
    let endpoints = pass.object;
    if endpoints.labels().text(ENDPOINTS_MANAGER.0) == ENDPOINTS_MANAGER.1
        && !endpoints.is_deleted
        && pass.get_in_namespace(Resource::Service, endpoints.name()).is_none()
    {
        pass.delete(Verb::Delete, endpoints);
    }
}

/// Assigns an ingress IP address to a Service of type `LoadBalancer`.
/// Upstream: `syncLoadBalancerIfNeeded`.
pub(crate) fn sync_load_balancer(pass: &mut ReconcilePass<'_>) {
    let spec = pass.object.spec();
    let mut status = pass.object.status().clone();
    if spec["type"] != "LoadBalancer" || spec.has("loadBalancerClass") {
        return;
    }

    let address = match (spec.text("loadBalancerIP"), status["loadBalancer"].items("ingress")) {
        ("", []) => address::assign(pass),
        ("", _) => None,
        (wanted, []) => requested_address(pass, wanted),
        // Keep the existing ingress address, because someone else may have written it.
        (wanted, ingress) => {
            let is_missing = requested_address(pass, wanted)
                .is_some_and(|address| ingress.iter().all(|it| it.text("ip") != address));
            pass.warn_not_simulated_if(
                is_missing,
                "moving a load balancer to its spec.loadBalancerIP",
            );
            None
        }
    };

    if let Some(address) = address {
        status.set("loadBalancer", json!({ "ingress": [{ "ip": address }] }));
        pass.set_status(status);
        pass.event("EnsuredLoadBalancer", "Ensured load balancer");
    }
}

/// Parses `loadBalancerIP`, which the server does not validate.
fn requested_address(pass: &mut ReconcilePass<'_>, wanted: &str) -> Option<String> {
    let Ok(address) = wanted.parse::<IpAddr>() else {
        let message = "Error syncing load balancer: spec.loadBalancerIP is not an IP address";
        pass.warn("SyncLoadBalancerFailed", message);
        return None;
    };
    Some(address.to_canonical().to_string())
}

/// The Service's IP families, of which there is at least one.
fn families(service: &Object) -> Vec<&str> {
    let given = Vec::from_iter(service.spec().items("ipFamilies").iter().filter_map(Value::as_str));
    if given.is_empty() { vec!["IPv4"] } else { given }
}

/// Returns the Service's selected pods that have an address in `family` and have not terminated.
fn backends<'a>(pass: &ReconcilePass<'a>, family: &str) -> Vec<&'a Object> {
    let selected = pass.cluster.selected_by(pass.object).into_iter();
    selected.filter(|pod| !pod.has_ended && address::in_family(pod, family).is_some()).collect()
}

/// Maps each named `targetPort` of a Service (name and protocol) to its port number in a pod.
type NamedPortNumbers<'a> = BTreeMap<(&'a str, &'a str), i64>;

/// Groups pods by their ports, because a named `targetPort` may differ between them.
fn group_by_ports<'a>(
    service: &'a Object,
    pods: impl Iterator<Item = &'a Object>,
) -> BTreeMap<NamedPortNumbers<'a>, Vec<&'a Object>> {
    let named: BTreeSet<_> =
        service.spec().items("ports").iter().filter_map(named_target).collect();
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for pod in pods {
        let mut numbers = NamedPortNumbers::new();
        for port in &pod.pod.named_ports {
            let key = (&*port.name, &*port.protocol);
            if named.contains(&key) {
                numbers.entry(key).or_insert(port.number);
            }
        }
        groups.entry(numbers).or_default().push(pod);
    }
    groups
}

fn named_target(port: &Value) -> Option<(&str, &str)> {
    Some((port.member("targetPort").as_str()?, port.text("protocol")))
}

/// Builds the endpoint ports for a Service, resolving named target ports through `numbers`.
fn ports<'a>(service: &'a Object, numbers: &NamedPortNumbers<'a>) -> Vec<Value> {
    let described = |port: &'a Value| {
        let number =
            port.int("targetPort").or_else(|| numbers.get(&named_target(port)?).copied())?;
        Some(json!({
            "name": port["name"], "port": number,
            "protocol": port["protocol"], "appProtocol": port["appProtocol"],
        }))
    };
    service.spec().items("ports").iter().filter_map(described).collect()
}

/// Builds the fields that an EndpointSlice endpoint and an Endpoints address have in common.
fn endpoint(service: &Object, pod: &Object) -> Value {
    let target = [
        ("kind", "Pod"),
        ("namespace", &pod.id.namespace),
        ("name", pod.name()),
        ("uid", pod.uid()),
    ];
    let hostname = pod.pod.hostname.as_deref().filter(|_| *pod.pod.subdomain == *service.name());
    let node = Some(pod.node()).filter(|name| !name.is_empty());
    Value::from_iter([
        ("hostname", hostname.into()),
        ("nodeName", node.into()),
        ("targetRef", Value::from_iter(target)),
    ])
}

fn labels(service: &Object, (key, manager): (&str, &str)) -> Value {
    let mut labels = service.metadata().member("labels").clone();
    labels[key] = manager.into();
    if service.spec()["clusterIP"] == "None" {
        labels.set("service.kubernetes.io/headless", "");
    }
    labels
}

fn publishes_unready_addresses(service: &Object) -> bool {
    service.spec().flag("publishNotReadyAddresses")
}
