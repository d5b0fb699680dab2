//! The DefaultTolerationSeconds plugin, which delays eviction from a failing node.

use api::json::Fields;
use serde_json::{Value, json};

/// The `tolerationSeconds` of the two default tolerations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TolerationSeconds {
    /// For the `node.kubernetes.io/not-ready` taint.
    pub not_ready: i64,
    /// For the `node.kubernetes.io/unreachable` taint.
    pub unreachable: i64,
}

impl Default for TolerationSeconds {
    fn default() -> Self {
        Self { not_ready: 300, unreachable: 300 }
    }
}

/// Adds the `not-ready` and `unreachable` tolerations, unless the pod already tolerates them.
pub fn tolerate_node_failures(pod: &mut Value, seconds: TolerationSeconds) {
    let Some(spec) = pod.present_mut("spec") else { return };
    for (key, seconds) in [
        ("node.kubernetes.io/not-ready", seconds.not_ready),
        ("node.kubernetes.io/unreachable", seconds.unreachable),
    ] {
        let tolerated = spec.items("tolerations").iter().any(|toleration| {
            let own_key = toleration.text("key");
            let effect = toleration.text("effect");
            (own_key == key || own_key.is_empty()) && matches!(effect, "NoExecute" | "")
        });
        if !tolerated {
            let toleration = json!({"key": key, "operator": "Exists", "effect": "NoExecute",
                "tolerationSeconds": seconds});
            spec.push_item("tolerations", toleration);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_tolerations_are_not_duplicated() {
        let mut pod = json!({"spec": {"tolerations": [{"operator": "Exists"}]}});
        tolerate_node_failures(&mut pod, TolerationSeconds::default());
        assert_eq!(pod["spec"]["tolerations"].as_array().unwrap().len(), 1);
        let mut pod = json!({"spec": {}});
        tolerate_node_failures(&mut pod, TolerationSeconds { not_ready: 7, unreachable: 8 });
        assert_eq!(pod["spec"]["tolerations"][0]["tolerationSeconds"], 7);
        assert_eq!(pod["spec"]["tolerations"][1]["tolerationSeconds"], 8);
    }
}
