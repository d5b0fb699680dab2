//! The EndpointSlices, Endpoints and load balancer of a Service.

use std::collections::BTreeMap;

use api::json::Fields;
use serde_json::{Value, json};

use crate::object::{Object, Resource};
use crate::{Pass, Verb, address};

const SLICE_MANAGER: (&str, &str) =
    ("endpointslice.kubernetes.io/managed-by", "endpointslice-controller.k8s.io");
const ENDPOINTS_MANAGER: (&str, &str) =
    ("endpoints.kubernetes.io/managed-by", "endpoint-controller");
const SLICE_SIZE: usize = 100;
const ENDPOINTS_MAX: usize = 1000;

pub(crate) fn sync_slices(pass: &mut Pass<'_>) {
    let (cluster, service) = (pass.cluster, pass.object);
    if service.selector.is_none() || service.is_deleted {
        return;
    }
    pass.ignores(
        service.spec().items("ipFamilies").contains(&json!("IPv6")),
        "IPv6 in spec.ipFamilies",
    );
    let groups = by_ports(service, backends(pass));
    let mut wanted: Vec<(&[Value], &[&Object])> = groups
        .iter()
        .flat_map(|(ports, pods)| pods.chunks(SLICE_SIZE).map(|pods| (&**ports, pods)))
        .collect();
    if wanted.is_empty() {
        wanted.push((&[], &[]));
    }
    let mut labels = labels(service, SLICE_MANAGER);
    labels.set("kubernetes.io/service-name", service.name());
    let mut present = cluster
        .owned(Resource::EndpointSlice, service)
        .filter(|slice| !slice.is_deleted && slice.labels()[SLICE_MANAGER.0] == SLICE_MANAGER.1);
    for (ports, pods) in wanted {
        let endpoints: Vec<_> = pods.iter().map(|pod| slice_endpoint(pass, pod)).collect();
        let fill = |slice: &mut Value| {
            slice["metadata"].set("labels", labels.clone());
            slice.set("endpoints", endpoints);
            slice.set("ports", ports);
            slice.items_mut("ports").for_each(|port| port.set_absent("name", ""));
        };
        if let Some(slice) = present.next() {
            pass.update(slice, fill);
        } else {
            let mut slice =
                json!({ "metadata": pass.child_metadata(&labels), "addressType": "IPv4" });
            slice["metadata"].set("generateName", format!("{}-", service.name()));
            fill(&mut slice);
            pass.create(Resource::EndpointSlice, slice);
        }
    }
    for slice in present {
        pass.delete(Verb::Delete, slice);
    }
}

fn slice_endpoint(pass: &Pass<'_>, pod: &Object) -> Value {
    let node = pass.cluster.get(Resource::Node, "", pod.node());
    let ready = publishes_all(pass.object) || (pod.is_ready() && !pod.is_deleted);
    let mut endpoint = endpoint(pass.object, pod);
    endpoint.set("addresses", vec![address::of(pod)]);
    endpoint.set(
        "conditions",
        json!({ "ready": ready, "serving": pod.is_ready(), "terminating": pod.is_deleted }),
    );
    endpoint.set("zone", node.map(|node| node.labels()["topology.kubernetes.io/zone"].clone()));
    endpoint
}

pub(crate) fn sync_endpoints(pass: &mut Pass<'_>) {
    let service = pass.object;
    if service.selector.is_none() || service.is_deleted {
        return;
    }
    let pods =
        backends(pass).filter(|pod| !pod.is_deleted || publishes_all(service)).take(ENDPOINTS_MAX);
    let groups = by_ports(service, pods)
        .into_iter()
        .filter(|(ports, _)| !ports.is_empty() || service.spec().is_blank("ports"));
    let subsets = groups.map(|(ports, pods)| {
        let mut subset = json!({ "ports": ports });
        for pod in pods {
            let mut endpoint = endpoint(service, pod);
            endpoint.set("ip", address::of(pod));
            subset.push_item(
                if pod.is_ready() || publishes_all(service) {
                    "addresses"
                } else {
                    "notReadyAddresses"
                },
                endpoint,
            );
        }
        subset
    });
    let (subsets, labels): (Vec<_>, _) = (subsets.collect(), labels(service, ENDPOINTS_MANAGER));
    if let Some(endpoints) = pass.sibling(Resource::Endpoints, service.name()) {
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

/// Endpoints have no owner, so the garbage collector leaves them.
pub(crate) fn collect_endpoints(pass: &mut Pass<'_>) {
    let endpoints = pass.object;
    if endpoints.labels()[ENDPOINTS_MANAGER.0] == ENDPOINTS_MANAGER.1
        && !endpoints.is_deleted
        && pass.sibling(Resource::Service, endpoints.name()).is_none()
    {
        pass.delete(Verb::Delete, endpoints);
    }
}

pub(crate) fn balance(pass: &mut Pass<'_>) {
    let (spec, mut status) = (pass.object.spec(), pass.object.status().clone());
    if spec["type"] == "LoadBalancer"
        && !spec.has("loadBalancerClass")
        && status["loadBalancer"].is_blank("ingress")
        && let Some(address) = address::assign(pass)
    {
        pass.ignores(spec.has("loadBalancerIP"), "spec.loadBalancerIP");
        status.set("loadBalancer", json!({ "ingress": [{ "ip": address }] }));
        pass.set_status(status);
        pass.event("EnsuredLoadBalancer", "Ensured load balancer");
    }
}

fn backends<'a>(pass: &Pass<'a>) -> impl Iterator<Item = &'a Object> + use<'a> {
    pass.cluster
        .selected_by(pass.object)
        .into_iter()
        .filter(|pod| !pod.has_ended && address::of(pod).is_some())
}

/// Groups pods by their ports, because a named `targetPort` may differ between them.
fn by_ports<'a>(
    service: &Object,
    pods: impl Iterator<Item = &'a Object>,
) -> Vec<(Vec<Value>, Vec<&'a Object>)> {
    let (ports, mut groups) = (service.spec().items("ports"), BTreeMap::<Vec<_>, Vec<_>>::new());
    for pod in pods {
        groups
            .entry(ports.iter().map(|port| target_port(port, pod)).collect())
            .or_default()
            .push(pod);
    }
    let described = |(port, number): (&Value, Option<i64>)| {
        Some(json!({
            "name": port["name"], "port": number?,
            "protocol": port["protocol"], "appProtocol": port["appProtocol"],
        }))
    };
    groups
        .into_iter()
        .map(|(numbers, pods)| (ports.iter().zip(numbers).filter_map(described).collect(), pods))
        .collect()
}

fn target_port(port: &Value, pod: &Object) -> Option<i64> {
    port.int("targetPort").or_else(|| {
        let sidecars = pod
            .spec()
            .items("initContainers")
            .iter()
            .filter(|container| container["restartPolicy"] == "Always");
        let mut offered = pod
            .spec()
            .items("containers")
            .iter()
            .chain(sidecars)
            .flat_map(|container| container.items("ports"));
        offered
            .find(|offered| {
                offered["name"] == port["targetPort"] && offered["protocol"] == port["protocol"]
            })?
            .int("containerPort")
    })
}

/// The fields that both kinds of endpoint have.
fn endpoint(service: &Object, pod: &Object) -> Value {
    let (spec, mut target) = (pod.spec(), pod.reference());
    target.take_member("apiVersion");
    let hostname = spec.get("hostname").filter(|_| spec.text("subdomain") == service.name());
    json!({ "hostname": hostname, "nodeName": spec["nodeName"], "targetRef": target })
}

fn labels(service: &Object, (key, manager): (&str, &str)) -> Value {
    let mut labels = service.labels().clone();
    labels[key] = manager.into();
    if service.spec()["clusterIP"] == "None" {
        labels.set("service.kubernetes.io/headless", "");
    }
    labels
}

fn publishes_all(service: &Object) -> bool {
    service.spec().flag("publishNotReadyAddresses")
}
