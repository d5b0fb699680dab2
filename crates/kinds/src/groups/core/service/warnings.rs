//! Warnings of Services.

use api::json::Fields;
use features::Change;
use serde_json::Value;
use validation::field::Path;

use crate::common::address_warnings;
use crate::kind::Warnings;

const OLD_HINTS: &str = "service.kubernetes.io/topology-aware-hints";

pub(super) fn of(service: &Value, warnings: &mut Warnings) {
    if service.member("metadata").member("annotations").has(OLD_HINTS) {
        warnings.say(format!(
            "annotation {OLD_HINTS} is deprecated, please use service.kubernetes.io/topology-mode \
             instead"
        ));
    }

    let spec = service.member("spec");
    let path = Path::new("spec");
    let kind = spec.text("type");
    let external = kind == "ExternalName";
    let headless = kind == "ClusterIP" && spec.text("clusterIP") == "None";
    let external_ips = !spec.items("externalIPs").is_empty();

    if !external && !matches!(spec.text("clusterIP"), "" | "None") {
        of_ips(spec, "clusterIPs", &path, warnings);
    }

    if headless {
        if !spec.text("loadBalancerIP").is_empty() {
            warnings.say("spec.loadBalancerIP is ignored for headless services");
        }
        if external_ips {
            warnings.say("spec.externalIPs is ignored for headless services");
        }
        if spec.text("sessionAffinity") != "None" {
            warnings.say("spec.SessionAffinity is ignored for headless services");
        }
    }

    of_ips(spec, "externalIPs", &path, warnings);
    let deprecates = warnings.features.has(Change::ServiceDeprecations);
    if external_ips && !headless && !external && deprecates {
        warnings.say(
            "spec.externalIPs is deprecated and may no longer be implemented in some clusters",
        );
    }

    let balancer = spec.text("loadBalancerIP");
    if !balancer.is_empty() {
        address_warnings::of_ip(balancer, &path.child("loadBalancerIP"), warnings);
    }
    for (index, range) in spec.items("loadBalancerSourceRanges").iter().enumerate() {
        let path = path.child("loadBalancerSourceRanges").index(index);
        address_warnings::of_cidr(range.as_text(), &path, warnings);
    }

    if external && external_ips {
        warnings.say("spec.externalIPs is ignored when spec.type is \"ExternalName\"");
    }
    if !external && !spec.text("externalName").is_empty() {
        warnings.say("spec.externalName is ignored when spec.type is not \"ExternalName\"");
    }

    if spec.text("trafficDistribution") == "PreferClose" && deprecates {
        warnings
            .say("spec.trafficDistribution: \"PreferClose\" is deprecated; use \"PreferSameZone\"");
    }
}

fn of_ips(spec: &Value, field: &str, path: &Path, warnings: &mut Warnings) {
    for (index, ip) in spec.items(field).iter().enumerate() {
        let path = path.child(field).index(index);
        address_warnings::of_ip(ip.as_text(), &path, warnings);
    }
}
