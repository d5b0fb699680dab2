//! Defaults of API group `apps`.

use api::json::Fields;
use features::{Features, Gate};
use serde_json::Value;

use crate::common::objects::drop_zero_deletion_time;
use crate::groups::core::persistent_volume_claim;
use crate::groups::core::pod::workload::with_spec;

/// The annotation that counts changes to a DaemonSet's pod template.
pub const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

/// Upstream: `SetDefaults_Deployment`.
pub(super) fn default_deployment(object: &mut Value) {
    with_spec(object, |spec| {
        spec.set_default("replicas", 1);
        let strategy = spec.ensure("strategy");
        strategy.set_default("type", "RollingUpdate");
        if strategy.text("type") == "RollingUpdate" {
            let rolling = strategy.ensure("rollingUpdate");
            rolling.set_default("maxUnavailable", "25%");
            rolling.set_default("maxSurge", "25%");
        }
        spec.set_default("revisionHistoryLimit", 10);
        spec.set_default("progressDeadlineSeconds", 600);
    });
}

/// Upstream: `SetDefaults_ReplicaSet`.
pub(super) fn default_replica_set(object: &mut Value) {
    with_spec(object, |spec| spec.set_default("replicas", 1));
}

/// Upstream: `SetDefaults_StatefulSet`.
pub(super) fn default_stateful_set(object: &mut Value) {
    with_spec(object, |spec| {
        spec.set_default("podManagementPolicy", "OrderedReady");

        let strategy = spec.ensure("updateStrategy");
        if strategy.is_blank("type") {
            strategy.set("type", "RollingUpdate");
            strategy.ensure("rollingUpdate");
        }
        if strategy.text("type") == "RollingUpdate"
            && let Some(rolling) = strategy.present_mut("rollingUpdate")
        {
            rolling.set_default("partition", 0);
        }

        let retention = spec.ensure("persistentVolumeClaimRetentionPolicy");
        retention.set_default("whenDeleted", "Retain");
        retention.set_default("whenScaled", "Retain");
        spec.set_default("replicas", 1);
        spec.set_default("revisionHistoryLimit", 10);

        for claim in spec.items_mut("volumeClaimTemplates") {
            claim.set("kind", "PersistentVolumeClaim");
            claim.set("apiVersion", "v1");
            persistent_volume_claim::fill_claim(claim);
        }
    });
}

/// Upstream: `SetDefaults_DaemonSet`.
pub(super) fn default_daemon_set(object: &mut Value) {
    object.ensure("metadata").ensure("annotations").set_default(TEMPLATE_GENERATION, "0");
    with_spec(object, |spec| {
        let strategy = spec.ensure("updateStrategy");
        strategy.set_default("type", "RollingUpdate");
        if strategy.text("type") == "RollingUpdate" {
            let rolling = strategy.ensure("rollingUpdate");
            rolling.set_default("maxUnavailable", 1);
            rolling.set_default("maxSurge", 0);
        }
        spec.set_default("revisionHistoryLimit", 10);
    });
}

/// Raises the template generation to at least 1.
pub(super) fn prepare_create_daemon_set(object: &mut Value) {
    let annotations = object.ensure("metadata").ensure("annotations");
    let sent: i64 = annotations.text(TEMPLATE_GENERATION).parse().unwrap_or(0);
    annotations.set(TEMPLATE_GENERATION, sent.max(1).to_string());
}

pub(super) fn prepare_create_stateful_set(object: &mut Value) {
    for template in object.ensure("spec").items_mut("volumeClaimTemplates") {
        drop_zero_deletion_time(template);
    }
}

/// Keeps the old template generation, incremented if `spec.template` changed.
pub(super) fn prepare_update_daemon_set(object: &mut Value, old: &Value) {
    let count = old.member("metadata").member("annotations").text(TEMPLATE_GENERATION);
    let count: i64 = count.parse().unwrap_or(0);
    let template = |object: &Value| object.member("spec").member("template").clone();
    let changed = template(object) != template(old);
    let count = if changed { count.saturating_add(1) } else { count };
    let annotations = object.ensure("metadata").ensure("annotations");
    annotations.set(TEMPLATE_GENERATION, count.to_string());
}

/// The error for a template generation annotation that is not an integer.
pub(super) fn template_generation_error(object: &Value) -> Option<String> {
    let count = object.member("metadata").member("annotations").get(TEMPLATE_GENERATION)?;
    api::strconv::parse_int(count.as_str()?).err().map(|why| why.to_string())
}

pub(super) fn default_max_unavailable(stateful_set: &mut Value, features: &Features) {
    if features.on(Gate::MaxUnavailableStatefulSet)
        && let Some(strategy) = stateful_set.pointer_mut("/spec/updateStrategy")
        && strategy.text("type") == "RollingUpdate"
        && let Some(rolling) = strategy.present_mut("rollingUpdate")
    {
        rolling.set_default("maxUnavailable", 1);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn recreate_gets_no_rolling_update_defaults() {
        let mut object = json!({"spec": {"strategy": {"type": "Recreate"}}});
        default_deployment(&mut object);
        assert_eq!(object["spec"]["strategy"], json!({"type": "Recreate"}));
    }

    #[test]
    fn claim_templates_get_a_kind_and_phase() {
        let mut object = json!({"spec": {"volumeClaimTemplates": [{"spec": {}}]}});
        default_stateful_set(&mut object);
        let claim = &object["spec"]["volumeClaimTemplates"][0];
        assert_eq!(claim["kind"], "PersistentVolumeClaim");
        assert_eq!(claim["status"]["phase"], "Pending");
    }

    #[test]
    fn changes_of_a_daemon_sets_template_are_counted() {
        let old = json!({"metadata": {"annotations": {TEMPLATE_GENERATION: "4"}}, "spec": {}});
        let mut same = json!({"metadata": {}, "spec": {"minReadySeconds": 1}});
        prepare_update_daemon_set(&mut same, &old);
        assert_eq!(same["metadata"]["annotations"][TEMPLATE_GENERATION], "4");
        let mut changed = json!({"metadata": {}, "spec": {"template": {}}});
        prepare_update_daemon_set(&mut changed, &old);
        assert_eq!(changed["metadata"]["annotations"][TEMPLATE_GENERATION], "5");
    }
}
