//! ServiceCIDRs, which add service networks to those set by flags.

use api::json::Fields;
use serde_json::Value;

use super::Network;

/// The networks set by flags (`own`), followed by those of all usable ServiceCIDRs. Networks of an
/// IP family that `own` lacks are left out.
#[must_use]
pub fn with_further<'v>(
    own: &[Network],
    cidrs: impl IntoIterator<Item = &'v Value>,
) -> Vec<Network> {
    let mut networks = own.to_vec();
    for cidr in cidrs.into_iter().filter(|cidr| is_usable(cidr)) {
        let strings = cidr.member("spec").items("cidrs").iter().filter_map(Value::as_str);
        for network in strings.filter_map(|text| text.parse::<Network>().ok()) {
            let is_wanted = own.iter().any(|own| own.family() == network.family());
            if is_wanted && !networks.contains(&network) {
                networks.push(network);
            }
        }
    }
    networks
}

/// Whether a ServiceCIDR is ready and not being deleted. A missing `Ready` condition counts as
/// ready.
fn is_usable(cidr: &Value) -> bool {
    let conditions = cidr.member("status").items("conditions");
    let ready = conditions.iter().find(|condition| condition.text("type") == "Ready");
    !cidr.member("metadata").has("deletionTimestamp")
        && ready.is_none_or(|ready| ready.text("status") == "True")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn usable_networks_of_the_clusters_families_are_added() {
        let own = ["10.0.0.0/24".parse().unwrap()];
        let ready = |status: &str| json!([{ "type": "Ready", "status": status }]);
        let cidrs = [
            json!({ "spec": { "cidrs": ["10.0.0.0/24"] }, "status": { "conditions": ready("True") } }),
            json!({ "spec": { "cidrs": ["10.1.0.0/24", "fd00::/120"] } }),
            json!({ "spec": { "cidrs": ["10.2.0.0/24"] }, "status": { "conditions": ready("False") } }),
            json!({ "spec": { "cidrs": ["10.3.0.0/24"] }, "metadata": { "deletionTimestamp": "t" } }),
            json!({ "spec": { "cidrs": ["nonsense"] } }),
        ];
        let networks = with_further(&own, &cidrs);
        let shown: Vec<String> = networks.iter().map(ToString::to_string).collect();
        assert_eq!(shown, ["10.0.0.0/24", "10.1.0.0/24"]);
        assert!(with_further(&[], &cidrs).is_empty());
    }
}
