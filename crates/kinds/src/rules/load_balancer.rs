//! Where a load balancer is reached, in the status of a Service or Ingress.

use std::net::IpAddr;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path};

use super::checks;

/// The status of a Service.
pub(super) fn of_service(errors: &mut ErrorList, service: &Value, old: &Value) {
    let (balancer, path) = (service.member("status").member("loadBalancer"), path());
    if !balancer.is_blank("ingress") && service.member("spec").text("type") != "LoadBalancer" {
        let detail = "may only be used when `spec.type` is 'LoadBalancer'";
        return errors.push(Error::forbidden(&path, detail));
    }
    of_ingress(errors, service, old);
    for (index, entry) in balancer.items("ingress").iter().enumerate() {
        if entry.has("ipMode") && entry.is_blank("ip") {
            let detail = "may not be specified when `ip` is not set";
            errors.push(Error::forbidden(&path.index(index).child("ipMode"), detail));
        } else {
            checks::one_of_if_any(errors, entry, &path.index(index), "ipMode", &["Proxy", "VIP"]);
        }
    }
}

/// The status of an Ingress. An address that was there may stay, however it is written.
pub(super) fn of_ingress(errors: &mut ErrorList, object: &Value, old: &Value) {
    let known = checks::texts_of(old.member("status").member("loadBalancer"), "ingress", "ip");
    let entries = object.member("status").member("loadBalancer").items("ingress");
    for (index, entry) in entries.iter().enumerate() {
        let (path, address, name) = (path().index(index), entry.text("ip"), entry.text("hostname"));
        if !address.is_empty() && !known.contains(address) {
            checks::address(errors, &path.child("ip"), address);
        }
        if !name.is_empty() {
            checks::subdomain(errors, &path.child("hostname"), name);
        }
        if name.parse::<IpAddr>().is_ok() {
            errors.push(Error::invalid(
                &path.child("hostname"),
                name,
                "must be a DNS name, not an IP address",
            ));
        }
    }
}

fn path() -> Path {
    Path::new("status").child("loadBalancer").child("ingress")
}
