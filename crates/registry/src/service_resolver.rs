//! Resolves a Service to addresses. There may be no kube-proxy to forward a ClusterIP, so the ready
//! endpoints are preferred and dialed directly.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use api::json::Fields as _;
use features::Gate;
use serde_json::Value;

use crate::catalog::{Catalog, Served};
use https::client::ProxyTarget;
use https::webhook::{Loopback, Services};

/// Where the calls to a Service go.
enum ServiceBackend {
    /// The addresses to call. There is at least one.
    Addresses(Vec<String>),
    /// All ready pods are simulated, so there is nothing to connect to.
    Simulated,
}

impl Services for Catalog {
    fn addresses(&self, namespace: &str, name: &str, port: u16) -> Result<Vec<String>, String> {
        match self.resolve_service(namespace, name, port)? {
            ServiceBackend::Addresses(addresses) => Ok(addresses),
            ServiceBackend::Simulated => Err(format!("the pods of service {name:?} are simulated")),
        }
    }

    fn proxy_target(
        &self,
        namespace: &str,
        name: &str,
        port: u16,
        is_webhook: bool,
    ) -> ProxyTarget {
        let service = self.now().object("", "services", namespace, name).unwrap_or_default();

        if is_webhook && !self.features().on(Gate::WebhookRoundTripLoadBalancing) {
            let is_simulated = self.is_simulated()
                && match self.resolve_service(namespace, name, port) {
                    Ok(backend) => matches!(backend, ServiceBackend::Simulated),
                    Err(_) => !service["spec"]["selector"].is_null(),
                };
            // For a simulated Service, return `Replica`, which means a direct call to an endpoint.
            // It has no real endpoints, so no address is found and the proxy is never contacted.
            return if is_simulated { ProxyTarget::Replica } else { ProxyTarget::Name };
        }

        // Never give the proxy a simulated Service's ClusterIP: a real cluster behind the proxy
        // could use the same address.
        let is_simulated = self.is_simulated() && !service["spec"]["selector"].is_null();
        if is_simulated || self.loopback.get().is_some_and(|server| server.routes_to_endpoints()) {
            return ProxyTarget::Replica;
        }

        let address =
            cluster_address(&service, port).and_then(|address| address.to_string().parse().ok());
        address.map_or(ProxyTarget::Replica, ProxyTarget::ClusterIp)
    }

    fn loopback(&self) -> Option<Arc<dyn Loopback>> {
        self.loopback.get().cloned()
    }

    fn has_simulated_pod(&self, namespace: &str, name: &str, port: u16) -> bool {
        // Callers may skip a webhook if this returns true, which is allowed only while
        // `--simulate-nodes` is set.
        self.options.simulates
            && matches!(self.resolve_service(namespace, name, port), Ok(ServiceBackend::Simulated))
    }
}

impl Catalog {
    fn resolve_service(
        &self,
        namespace: &str,
        name: &str,
        port: u16,
    ) -> Result<ServiceBackend, String> {
        let served = self.now();
        let service = served.object("", "services", namespace, name);
        let service = service.ok_or_else(|| format!("service {name:?} not found"))?;
        let Some(port_name) = port_name(&service, port) else {
            return Err(format!("no service port {port} found for service {name:?}"));
        };

        if service["spec"]["type"] == "ExternalName" {
            let host = service["spec"].text("externalName");
            return Ok(ServiceBackend::Addresses(vec![format!("{host}:{port}")]));
        }

        let is_simulated = self.is_simulated();
        let is_real = |address: &SocketAddr| {
            !(is_simulated && kinds::simulated_addresses::is_simulated_address(address.ip()))
        };
        let mut ready = ready_addresses(&slices(&served, namespace, name), port_name);
        if !ready.iter().any(is_real) {
            let endpoints = served.object("", "endpoints", namespace, name);
            ready.extend(ready_addresses(endpoints.as_slice(), port_name));
        }

        // Without ready endpoints, fall back to the ClusterIP. Skip that for a Service with a
        // selector in a simulated cluster, because it can select only simulated pods.
        let spec = &service["spec"];
        if ready.is_empty() && (!is_simulated || spec["selector"].is_null()) {
            ready.extend(cluster_address(&service, port));
        }
        if ready.is_empty() {
            return Err(format!("no endpoints available for service {name:?}"));
        }

        let real =
            Vec::from_iter(ready.into_iter().filter(is_real).map(|address| address.to_string()));
        Ok(if real.is_empty() {
            ServiceBackend::Simulated
        } else {
            ServiceBackend::Addresses(real)
        })
    }
}

fn cluster_address(service: &Value, port: u16) -> Option<SocketAddr> {
    Some(SocketAddr::new(service["spec"]["clusterIP"].as_str()?.parse().ok()?, port))
}

/// The EndpointSlices of a service.
pub fn slices(served: &Served, namespace: &str, name: &str) -> Vec<Value> {
    let Some(store) = served.stores.find("discovery.k8s.io", "endpointslices") else {
        return Vec::new();
    };
    let of_service = store.peek_in(namespace).into_iter().filter(|slice| {
        let labels = &slice.object.metadata.labels;
        labels.get("kubernetes.io/service-name").is_some_and(|service| service == name)
    });
    of_service.map(|slice| slice.object.value(&store.resource)).collect()
}

/// The name of a Service port. A Service's only port may be unnamed.
fn port_name(service: &Value, port: u16) -> Option<&str> {
    let mut ports = service["spec"]["ports"].as_array().into_iter().flatten();
    let found = ports.find(|known| known["port"] == port);
    match found {
        Some(found) => Some(found.text("name")),
        // An ExternalName Service accepts any port.
        None => (service["spec"]["type"] == "ExternalName").then_some(""),
    }
}

/// Returns the ready addresses in `EndpointSlice`s or `Endpoints`, without duplicates.
fn ready_addresses(objects: &[Value], port_name: &str) -> Vec<SocketAddr> {
    let socket = |address: &Value, ports: &Value| {
        let named = |port: &&Value| port.text("name") == port_name;
        let port = u16::try_from(ports.as_items().iter().find(named)?["port"].as_u64()?).ok()?;
        Some(SocketAddr::new(address.as_str()?.parse::<IpAddr>().ok()?, port))
    };

    let mut found = Vec::new();
    for object in objects {
        let ready = object
            .items("endpoints")
            .iter()
            .filter(|endpoint| endpoint["conditions"]["ready"] != false);
        found.extend(
            ready.filter_map(|endpoint| socket(&endpoint["addresses"][0], &object["ports"])),
        );
        for subset in object.items("subsets") {
            let ready = subset.items("addresses").iter();
            found.extend(ready.filter_map(|address| socket(&address["ip"], &subset["ports"])));
        }
    }

    // Remove duplicates: an endpoint that moves between slices is briefly listed in both.
    let mut seen = BTreeSet::new();
    found.retain(|address| seen.insert(*address));
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn service_ports_are_found_by_number() {
        let service =
            json!({ "spec": { "ports": [{ "port": 443, "name": "https" }, { "port": 80 }] } });
        assert_eq!(port_name(&service, 443), Some("https"));
        assert_eq!(port_name(&service, 80), Some(""));
        assert_eq!(port_name(&service, 81), None);
        assert_eq!(port_name(&json!({ "spec": { "type": "ExternalName" } }), 81), Some(""));
    }

    #[test]
    fn every_ready_endpoint_is_found_once() {
        let found = |objects: &[Value], port| {
            Vec::from_iter(ready_addresses(objects, port).iter().map(ToString::to_string))
        };
        let slice = json!({
            "ports": [{ "name": "http", "port": 80 }, { "name": "https", "port": 9443 }],
            "endpoints": [
                { "addresses": ["10.1.0.1"], "conditions": { "ready": false } },
                { "addresses": ["10.1.0.2"], "conditions": { "ready": true } },
                { "addresses": ["10.1.0.3"] },
            ],
        });
        let slices = [slice.clone(), slice];
        assert_eq!(found(&slices, "https"), ["10.1.0.2:9443", "10.1.0.3:9443"]);
        assert!(found(&slices, "other").is_empty());
        let endpoints = json!({ "subsets": [
            { "notReadyAddresses": [{ "ip": "10.1.0.1" }], "ports": [{ "port": 1 }] },
            { "addresses": [{ "ip": "fd00::1" }, { "ip": "fd00::2" }], "ports": [{ "port": 2 }] },
        ] });
        assert_eq!(found(&[endpoints], ""), ["[fd00::1]:2", "[fd00::2]:2"]);
        assert!(found(&[json!({})], "").is_empty());
    }
}
