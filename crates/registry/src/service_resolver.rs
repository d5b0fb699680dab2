//! Resolves a Service to an address. There is no kube-proxy to forward a ClusterIP, so a ready
//! endpoint is preferred and dialed directly.

use std::net::{IpAddr, SocketAddr};

use serde_json::Value;

use crate::catalog::{Catalog, Served};
use https::webhook::Services;

/// Where the calls to a Service go.
enum Backend {
    Address(String),
    /// A ready pod that runs no program.
    Simulated,
}

impl Services for Catalog {
    fn address(&self, namespace: &str, name: &str, port: u16) -> Result<String, String> {
        match self.backend(namespace, name, port)? {
            Backend::Address(address) => Ok(address),
            Backend::Simulated => Err(format!("the pods of service {name:?} are simulated")),
        }
    }

    fn has_simulated_pod(&self, namespace: &str, name: &str, port: u16) -> bool {
        // Only the flag lets a webhook be skipped.
        self.simulates && matches!(self.backend(namespace, name, port), Ok(Backend::Simulated))
    }
}

impl Catalog {
    fn backend(&self, namespace: &str, name: &str, port: u16) -> Result<Backend, String> {
        let served = self.now();
        let service = served.object("", "services", namespace, name);
        let service = service.ok_or_else(|| format!("service {name:?} not found"))?;
        let Some(port_name) = port_name(&service, port) else {
            return Err(format!("no service port {port} found for service {name:?}"));
        };
        if service["spec"]["type"] == "ExternalName" {
            let host = service["spec"]["externalName"].as_str().unwrap_or_default();
            return Ok(Backend::Address(format!("{host}:{port}")));
        }
        let mut slices = slices(&served, namespace, name);
        slices.extend(served.object("", "endpoints", namespace, name));
        let is_simulated = self.is_simulated();
        let ready = slices.iter().filter_map(|slice| ready_address(slice, port_name));
        let own = || {
            // Behind the cluster IP of a Service with a selector there can only be simulated pods.
            let spec = Some(&service["spec"])
                .filter(|spec| !is_simulated || spec["selector"].is_null())?;
            Some(SocketAddr::new(spec["clusterIP"].as_str()?.parse().ok()?, port))
        };
        let is_fake =
            |address: &SocketAddr| is_simulated && simulation::is_simulated_address(address.ip());
        let address = ready.min_by_key(is_fake).or_else(own).map(|address| {
            if is_fake(&address) {
                Backend::Simulated
            } else {
                Backend::Address(address.to_string())
            }
        });
        address.ok_or_else(|| format!("no endpoints available for service {name:?}"))
    }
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
        Some(found) => Some(found["name"].as_str().unwrap_or_default()),
        // An ExternalName Service accepts any port.
        None => (service["spec"]["type"] == "ExternalName").then_some(""),
    }
}

/// The first ready address in an `EndpointSlice` or `Endpoints`.
fn ready_address(slice: &Value, port_name: &str) -> Option<SocketAddr> {
    fn items(list: &Value) -> impl Iterator<Item = &Value> {
        list.as_array().into_iter().flatten()
    }
    let port = |of: &Value| {
        let named = |port: &&Value| port["name"].as_str().unwrap_or_default() == port_name;
        items(&of["ports"]).find(named)?["port"].as_u64().and_then(|port| u16::try_from(port).ok())
    };
    let address = |text: Option<&str>| text?.parse::<IpAddr>().ok();
    let in_slice = || {
        let mut ready =
            items(&slice["endpoints"]).filter(|endpoint| endpoint["conditions"]["ready"] != false);
        let first = ready.find_map(|endpoint| address(endpoint["addresses"][0].as_str()))?;
        Some(SocketAddr::new(first, port(slice)?))
    };
    let in_subset = |subset: &Value| {
        let first = items(&subset["addresses"]).find_map(|each| address(each["ip"].as_str()))?;
        Some(SocketAddr::new(first, port(subset)?))
    };
    in_slice().or_else(|| items(&slice["subsets"]).find_map(in_subset))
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
    fn the_first_ready_endpoint_is_chosen() {
        let slice = json!({
            "ports": [{ "name": "http", "port": 80 }, { "name": "https", "port": 9443 }],
            "endpoints": [
                { "addresses": ["10.1.0.1"], "conditions": { "ready": false } },
                { "addresses": ["10.1.0.2"], "conditions": { "ready": true } },
            ],
        });
        assert_eq!(ready_address(&slice, "https"), Some("10.1.0.2:9443".parse().unwrap()));
        assert_eq!(ready_address(&slice, "other"), None);
        let endpoints = json!({ "subsets": [
            { "notReadyAddresses": [{ "ip": "10.1.0.1" }], "ports": [{ "port": 1 }] },
            { "addresses": [{ "ip": "fd00::1" }], "ports": [{ "port": 2 }] },
        ] });
        assert_eq!(ready_address(&endpoints, ""), Some("[fd00::1]:2".parse().unwrap()));
        assert_eq!(ready_address(&json!({}), ""), None);
    }
}
