//! Status validation of Services.

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, Path};

use crate::common::Errors;
use crate::common::checks;
use crate::groups::networking::status::of_ingress;

/// Upstream: `ValidateServiceStatusUpdate`.
pub(super) fn of_service(errors: &mut Errors, service: &Value, old: &Value) {
    let balancer = service.member("status").member("loadBalancer");
    let path = path();
    if !balancer.is_blank("ingress") && service.member("spec").text("type") != "LoadBalancer" {
        let detail = "may only be used when `spec.type` is 'LoadBalancer'";
        return errors.push(Error::forbidden(&path, detail));
    }
    of_ingress(errors, service, old);
    for (index, entry) in balancer.items("ingress").iter().enumerate() {
        if entry.has("ipMode") && entry.is_blank("ip") {
            let detail = "may not be specified when `ip` is not set";
            errors.push(Error::forbidden(&path.index(index).child("ipMode"), detail));
        } else if !entry.has("ipMode") && !entry.is_blank("ip") {
            errors.push(Error::required(
                &path.index(index).child("ipMode"),
                "must be specified when `ip` is set",
            ));
        } else {
            checks::one_of_if_any(errors, entry, &path.index(index), "ipMode", &["Proxy", "VIP"]);
        }
    }
}

pub(crate) fn path() -> Path {
    Path::new("status").child("loadBalancer").child("ingress")
}
