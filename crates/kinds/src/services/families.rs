//! Decides a Service's IP families from its spec and the cluster's configuration.

use std::net::IpAddr;

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Detail, Error, ErrorList, Path, Shown};

use crate::groups::core::service::validation::{self as service, is_headless};

const SINGLE: &str = "SingleStack";
const PREFER: &str = "PreferDualStack";
const REQUIRE: &str = "RequireDualStack";

/// Sets `ipFamilyPolicy` and `ipFamilies` on a new or updated Service. `families` lists the
/// cluster's IP families, the primary one first. Upstream: `initIPFamilies`.
///
/// # Errors
///
/// The spec is inconsistent, or requires a family that the cluster lacks.
pub fn settle(
    service: &mut Value,
    old: Option<&Value>,
    families: &[&str],
) -> Result<(), ErrorList> {
    let old = old.map(|old| old.member("spec"));
    let Some(spec) = service.present_mut("spec") else { return Ok(()) };
    if spec.text("type") == "ExternalName" || old.is_some_and(|old| keeps_families(spec, old)) {
        return Ok(());
    }

    default_policy(spec, old);
    into_result(service::addresses(spec))?;

    let mut errors = ErrorList::default();
    if let Some(old) = old {
        release_secondary(&mut errors, spec, old);
    }
    check_policy(&mut errors, spec);
    infer_families(&mut errors, spec, families);
    into_result(errors)?;

    let primary = families.first().copied().unwrap_or("IPv4");
    if is_headless(spec) && spec.is_blank("selector") {
        add_families(spec, primary, true);
        return Ok(());
    }

    into_result(unsupported_family_errors(spec, families))?;
    add_families(spec, primary, families.len() > 1);
    Ok(())
}

fn into_result(errors: ErrorList) -> Result<(), ErrorList> {
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Whether an update leaves a `PreferDualStack` Service's type, IPs and families unchanged. Such a
/// Service does not gain or lose a family because the cluster's configuration changed.
fn keeps_families(spec: &Value, old: &Value) -> bool {
    let same = ["type", "clusterIPs", "ipFamilies"];
    let prefers = |spec: &Value| spec.text("ipFamilyPolicy") == PREFER;
    prefers(spec)
        && (prefers(old) || !old.has("ipFamilyPolicy"))
        && same.iter().all(|field| spec.member(field) == old.member(field))
}

fn default_policy(spec: &mut Value, old: Option<&Value>) {
    let before = old.map(|old| old.text("ipFamilyPolicy")).filter(|policy| !policy.is_empty());
    let policy = match before {
        Some(policy) => policy,
        None if is_headless(spec) && spec.is_blank("selector") => REQUIRE,
        None => SINGLE,
    };
    spec.set_absent("ipFamilyPolicy", policy);
}

/// Drops the secondary IP and family on a change to `SingleStack`, and rejects their removal under
/// any other policy.
fn release_secondary(errors: &mut ErrorList, spec: &mut Value, old: &Value) {
    let is_single = spec.text("ipFamilyPolicy") == SINGLE;
    for (field, what) in
        [("clusterIPs", "secondary cluster IP"), ("ipFamilies", "secondary IP family")]
    {
        let now = spec.items(field).len();
        let before = old.items(field).len();
        if is_single && now > 1 && spec.member(field) == old.member(field) {
            let first = spec.items(field)[..1].to_vec();
            spec.set(field, first);
        } else if !is_single && (1..before).contains(&now) {
            let detail = Detail::rule(format!("must be 'SingleStack' to release the {what}"));
            errors.push(policy_error(spec, detail));
        }
    }
}

fn policy_error(spec: &Value, detail: impl Into<Detail>) -> Error {
    let shown = Shown::json(spec.member("ipFamilyPolicy"));
    Error::invalid(&Path::new("spec").child("ipFamilyPolicy"), shown, detail)
}

fn check_policy(errors: &mut ErrorList, spec: &Value) {
    if spec.text("ipFamilyPolicy") != SINGLE {
        return;
    }
    for (field, what) in [("clusterIPs", "cluster IPs"), ("ipFamilies", "IP families")] {
        if spec.items(field).len() == 2 {
            let detail = format!(
                "must be 'RequireDualStack' or 'PreferDualStack' when multiple {what} are specified"
            );
            errors.push(policy_error(spec, detail));
        }
    }
}

/// Completes `ipFamilies` from the requested cluster IPs.
fn infer_families(errors: &mut ErrorList, spec: &mut Value, families: &[&str]) {
    let addresses = spec.items("clusterIPs").to_vec();
    for (index, address) in addresses.iter().enumerate().skip(spec.items("ipFamilies").len()) {
        let Some(family) = address.as_str().and_then(family_of) else { return };
        if families.contains(&family) {
            spec.push_item("ipFamilies", family.into());
        } else if !errors.is_truncated() {
            let path = Path::new("spec").child("clusterIPs").index(index);
            let detail = Detail::rule(format!("{family} is not configured on this cluster"));
            errors.push(Error::invalid(&path, Shown::json(&addresses), detail));
        }
    }
}

/// The errors for a policy or family that the cluster does not support.
fn unsupported_family_errors(spec: &Value, families: &[&str]) -> ErrorList {
    let mut errors = ErrorList::default();
    if spec.text("ipFamilyPolicy") == REQUIRE && families.len() < 2 {
        errors.push(policy_error(spec, "this cluster is not configured for dual-stack services"));
    }
    let path = Path::new("spec").child("ipFamilies");
    for (index, family) in spec.items("ipFamilies").iter().enumerate() {
        if !families.iter().any(|known| family == known) {
            let detail = "not configured on this cluster";
            errors.push(Error::invalid(&path.index(index), Shown::json(family), detail));
        }
    }
    errors
}

/// Defaults to the primary family, and adds the other one for a dual-stack Service.
fn add_families(spec: &mut Value, primary: &str, is_dual_stack: bool) {
    if spec.is_blank("ipFamilies") {
        spec.set("ipFamilies", json!([primary]));
    }
    if spec.text("ipFamilyPolicy") != SINGLE && is_dual_stack && spec.items("ipFamilies").len() == 1
    {
        let other = if spec.items("ipFamilies")[0] == "IPv4" { "IPv6" } else { "IPv4" };
        spec.push_item("ipFamilies", other.into());
    }
}

/// The IP family of an address; `None` if it is not an IP address.
pub(crate) fn family_of(address: &str) -> Option<&'static str> {
    match address.parse::<IpAddr>() {
        Ok(IpAddr::V4(_)) => Some("IPv4"),
        Ok(IpAddr::V6(_)) => Some("IPv6"),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::testing;

    fn settled(spec: &Value, old: Option<&Value>, families: &[&str]) -> String {
        let mut service = json!({ "spec": spec });
        let old = old.map(|old| json!({ "spec": old }));
        match settle(&mut service, old.as_ref(), families) {
            Err(errors) => errors.aggregate().unwrap(),
            Ok(()) => {
                let spec = &service["spec"];
                let families = spec.items("ipFamilies").iter().filter_map(Value::as_str);
                let families: Vec<&str> = families.collect();
                let addresses = spec.items("clusterIPs").len();
                format!("{} {} {addresses}", spec.text("ipFamilyPolicy"), families.join(","))
            }
        }
    }

    /// `service-families.jsonl` has the results of Kubernetes 1.37.2 on a dual-stack cluster, and
    /// its errors for the Services that it rejected before allocating addresses.
    #[test]
    fn families_on_a_dual_stack_cluster_match_kube_apiserver() {
        let lines = include_str!("../../tests/data/service-families.jsonl").lines();
        for line in lines {
            let case: Value = serde_json::from_str(line).unwrap();
            let mut service = json!({ "spec": case["spec"] });
            service["spec"]["ports"] = json!([{ "port": 80 }]);
            testing::built_in("", "Service").fill_defaults(&mut service);
            testing::prepare_and_read("", "Service", &mut service);
            let result = settle(&mut service, None, &["IPv4", "IPv6"]);
            if let Some(error) = case["error"].as_str() {
                let message = result.err().and_then(|errors| errors.aggregate());
                assert_eq!(message.as_deref(), Some(error), "{line}");
            } else {
                assert_eq!(result, Ok(()), "{line}");
                for field in ["ipFamilies", "ipFamilyPolicy"] {
                    assert_eq!(service["spec"][field], case[field], "{line}");
                }
            }
        }
    }

    #[test]
    fn a_single_stack_cluster_rejects_the_other_family() {
        let one = &["IPv4"];
        assert_eq!(settled(&json!({}), None, one), "SingleStack IPv4 0");
        assert_eq!(
            settled(&json!({ "ipFamilyPolicy": PREFER }), None, one),
            "PreferDualStack IPv4 0"
        );
        assert_eq!(
            settled(&json!({ "ipFamilyPolicy": REQUIRE }), None, one),
            "spec.ipFamilyPolicy: Invalid value: \"RequireDualStack\": this cluster is not \
             configured for dual-stack services"
        );
        assert_eq!(
            settled(&json!({ "ipFamilies": ["IPv6"] }), None, one),
            "spec.ipFamilies[0]: Invalid value: \"IPv6\": not configured on this cluster"
        );
        assert_eq!(
            settled(&json!({ "clusterIP": "fd00::1", "clusterIPs": ["fd00::1"] }), None, one),
            "spec.clusterIPs[0]: Invalid value: [\"fd00::1\"]: IPv6 is not configured on this \
             cluster"
        );
        let headless = json!({ "clusterIP": "None", "clusterIPs": ["None"] });
        assert_eq!(settled(&headless, None, one), "RequireDualStack IPv4,IPv6 1");
    }

    #[test]
    fn families_change_only_with_the_policy() {
        let two = &["IPv4", "IPv6"];
        let single = json!({ "type": "ClusterIP", "ipFamilyPolicy": SINGLE, "ipFamilies": ["IPv4"],
            "clusterIP": "10.0.0.1", "clusterIPs": ["10.0.0.1"] });
        let dual = json!({ "type": "ClusterIP", "ipFamilyPolicy": PREFER,
            "ipFamilies": ["IPv4", "IPv6"], "clusterIP": "10.0.0.1",
            "clusterIPs": ["10.0.0.1", "fd00::1"] });
        let with = |spec: &Value, policy: &str| {
            let mut spec = spec.clone();
            spec.set("ipFamilyPolicy", policy);
            spec
        };

        let wanted = settled(&with(&single, PREFER), Some(&single), two);
        assert_eq!(wanted, "PreferDualStack IPv4,IPv6 1");
        let left = settled(&with(&single, PREFER), Some(&with(&single, PREFER)), two);
        assert_eq!(left, "PreferDualStack IPv4 1");
        assert_eq!(settled(&with(&dual, SINGLE), Some(&dual), two), "SingleStack IPv4 1");

        let mut fewer = with(&dual, REQUIRE);
        fewer.set("ipFamilies", json!(["IPv4"]));
        assert_eq!(
            settled(&fewer, Some(&dual), two),
            "spec.ipFamilyPolicy: Invalid value: \"RequireDualStack\": must be 'SingleStack' to \
             release the secondary IP family"
        );
    }
}
