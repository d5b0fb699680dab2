//! Defaults of API group `networking.k8s.io`.

use api::json::Fields;
use serde_json::{Value, json};

pub(super) fn default_ingress_class(class: &mut Value) {
    if let Some(spec) = class.present_mut("spec")
        && let Some(parameters) = spec.present_mut("parameters")
    {
        parameters.set_absent("scope", "Cluster");
    }
}

/// Defaults protocols to TCP. `policyTypes` defaults to `Ingress`, plus `Egress` if the policy has
/// egress rules.
pub(super) fn default_network_policy(policy: &mut Value) {
    let Some(spec) = policy.present_mut("spec") else { return };
    for direction in ["ingress", "egress"] {
        for rule in spec.items_mut(direction) {
            for port in rule.items_mut("ports") {
                port.set_absent("protocol", "TCP");
            }
        }
    }
    if spec.is_blank("policyTypes") {
        let both = !spec.is_blank("egress");
        spec.set(
            "policyTypes",
            if both { json!(["Ingress", "Egress"]) } else { json!(["Ingress"]) },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn egress_rules_default_both_policy_types() {
        let mut policy = json!({"spec": {"egress": [{"ports": [{"port": 53}]}]}});
        default_network_policy(&mut policy);
        assert_eq!(policy["spec"]["policyTypes"], json!(["Ingress", "Egress"]));
        assert_eq!(policy["spec"]["egress"][0]["ports"][0]["protocol"], "TCP");
    }
}
