//! Status validation of API group `networking.k8s.io`.

use api::json::Fields;
use serde_json::Value;
use validation::field::Error;

use crate::common::Errors;
use crate::common::{checks, cidr};
use crate::groups::core::service::status::path;

/// Validates the `status.loadBalancer` of an Ingress or Service. IPs from the old status are not
/// checked again.
pub(crate) fn of_ingress(errors: &mut Errors, object: &Value, old: &Value) {
    let known = checks::texts_of(old.member("status").member("loadBalancer"), "ingress", "ip");
    let entries = object.member("status").member("loadBalancer").items("ingress");
    for (index, entry) in entries.iter().enumerate() {
        let path = path().index(index);
        let address = entry.text("ip");
        let name = entry.text("hostname");
        if !address.is_empty() && !known.contains(address) {
            checks::address(errors, &path.child("ip"), address);
        }
        if !name.is_empty() {
            checks::subdomain(errors, &path.child("hostname"), name);
        }
        if !cidr::is_no_address(name) {
            errors.push(Error::invalid(
                &path.child("hostname"),
                name,
                "must be a DNS name, not an IP address",
            ));
        }
    }
}
