//! API group `apps`.

pub(super) mod defaults;
mod status;
mod table;
mod validation;
mod warnings;

use api::raw::RawMember;
use features::Change;
use serde_json::json;

use super::core::pod::workload;
use crate::common::objects::empty;
use crate::kind::{Kind, Names, SPEC};
use crate::traits::Traits;

pub(super) const KINDS: &[Kind] = &[
    Kind::new("apps", "Deployment", "deployments")
        .table(&table::DEPLOYMENT)
        .warnings(workload::replicated)
        .rules(validation::validate_deployment)
        .update_rules(validation::validate_deployment_update)
        .fill_defaults(defaults::default_deployment)
        .status(empty)
        .generation(SPEC_AND_ANNOTATIONS)
        .traits(Traits {
            // A status write must not change the labels.
            metadata_with_status: &["annotations", "finalizers", "ownerReferences"],
            ..Traits::PLAIN
        })
        .lenient_generate_name()
        .status_rules(status::deployment),
    Kind::new("apps", "ReplicaSet", "replicasets")
        .table(&table::REPLICA_SET)
        .warnings(workload::replicated)
        .rules(validation::validate_replica_set)
        .update_rules(validation::validate_replica_set_update)
        .fill_defaults(defaults::default_replica_set)
        .status(|_| json!({"replicas": 0}))
        .generation(SPEC)
        .lenient_generate_name()
        .status_rules(workload::replicas),
    Kind::new("apps", "StatefulSet", "statefulsets")
        .prepare_create(defaults::prepare_create_stateful_set)
        .table(&table::STATEFUL_SET)
        .warnings(warnings::stateful_set)
        .rules(validation::validate_stateful_set)
        .update_rules(validation::validate_stateful_set_update)
        .names(Names::Label)
        .fill_defaults(defaults::default_stateful_set)
        .gated_defaults(defaults::default_max_unavailable)
        .tags_since(Change::StatefulSetTemplateRules, "spec.template.")
        .status(|_| json!({"replicas": 0, "availableReplicas": 0}))
        .generation(SPEC)
        .lenient_generate_name()
        .status_rules(status::stateful_set),
    Kind::new("apps", "DaemonSet", "daemonsets")
        .table(&table::DAEMON_SET)
        .warnings(workload::of_spec_template)
        .rules(validation::validate_daemon_set)
        .update_rules(validation::validate_daemon_set_update)
        .fill_defaults(defaults::default_daemon_set)
        .prepare_create(defaults::prepare_create_daemon_set)
        .prepare_update(defaults::prepare_update_daemon_set)
        .status(|_| {
            json!({"currentNumberScheduled": 0, "numberMisscheduled": 0,
                "desiredNumberScheduled": 0, "numberReady": 0})
        })
        .generation(SPEC)
        .conversion_error(defaults::template_generation_error)
        .derived_annotation(defaults::TEMPLATE_GENERATION)
        .prepare_subresource(|_, new, old, _| {
            defaults::prepare_update_daemon_set(new, old);
            true
        })
        .lenient_generate_name()
        .status_rules(status::collision_count),
    Kind::new("apps", "ControllerRevision", "controllerrevisions")
        .table(&table::CONTROLLER_REVISION)
        .rules(validation::validate_controller_revision)
        .update_rules(validation::validate_controller_revision_update)
        .raw(&[RawMember { path: &["data"], immutable: Some("data") }]),
];

/// A Deployment's annotations are copied to its ReplicaSets, so they also bump its generation.
const SPEC_AND_ANNOTATIONS: &[&str] = &["/spec", "/metadata/annotations"];
