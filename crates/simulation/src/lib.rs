//! Simulates nodes and workload controllers. This crate does no I/O and never reads the clock.
//!
//! A [`Cluster`] holds the objects, and reports which of them must be reconciled after a change. A
//! [`Controller`] reconciles one object and returns a [`Plan`], which has the writes to send and
//! the time to run again. The caller must apply the results of these writes to the cluster before
//! it runs the same controller on that object again. A plan has a size limit, so a large change
//! takes several plans.

mod cluster;
pub mod config;
pub mod credentials;
mod deleted_tokens;
mod hashing;
mod kubelet;
mod network;
mod nodes;
pub mod reconcile;
pub mod scheduler;
pub mod steering;
#[cfg(test)]
mod tests;
mod time;
pub mod volumes;
mod workloads;

use self::cluster::object::Object;
pub use self::cluster::object::{Id, Resource};
pub use self::cluster::{Affected, Cluster, ClusterOptions, ReferenceKind, Source};
use self::network::service;
pub use self::nodes::declared_features::declared_features;
pub use self::nodes::node::{NODES_MAX, new_node};
use self::nodes::{eviction, node, outage};
use self::reconcile::budget::WriteBudget;
pub use self::reconcile::event::Event;
use self::reconcile::plan::ReconcilePass;
pub use self::reconcile::plan::{Failure, Plan, Verb, Write};
pub use self::time::{Millis, backoff};
pub use self::volumes::volume::new_storage_class;
use self::volumes::{ephemeral, reclaim, volume};
use self::workloads::{
    autoscaler, cron_job, daemon_set, deployment, disruption, job, replica_set, stateful_set,
};

/// The program that does a controller's work in a real cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    /// kube-controller-manager
    ControllerManager,
    /// kube-scheduler
    Scheduler,
    /// The kubelet.
    Kubelet,
    /// The kubelet's heartbeat, which only kube-controller-manager reads.
    Heartbeat,
    /// A storage driver or a cloud provider.
    Provider,
}

/// One control loop.
#[derive(Debug)]
pub struct Controller {
    /// The name of the controller's service account in `kube-system`. The kubelet, the scheduler
    /// and the token controller write as other users instead.
    pub account: &'static str,
    /// The names by which `--controllers` enables or disables this controller.
    pub names: &'static [&'static str],
    /// The resource that this controller reconciles.
    pub resource: Resource,
    /// The Kubernetes component that runs this controller in a real cluster.
    pub program: Program,
    /// The `source.component` of the controller's Events. It defaults to `account`.
    source: &'static str,
    sync: fn(&mut ReconcilePass<'_>),
    /// Cheap predicates that an object must satisfy for `sync` to run, unless the previous plan has
    /// left a `deadline`. They save work, because most changes to a pod concern only one of the pod
    /// controllers.
    conditions: &'static [fn(&Cluster, &Object) -> bool],
}

macro_rules! controllers {
    ($($program:ident $resource:ident $account:literal $(as $source:literal)? [$($name:literal),*] $sync:path $(where $condition:path)?;)*) => {
        &[$(Controller {
            account: $account,
            names: &[$($name),*],
            resource: Resource::$resource,
            program: Program::$program,
            source: [$($source,)? $account][0],
            sync: $sync,
            conditions: &[$($condition)?],
        }),*]
    };
}

/// Every controller.
pub static CONTROLLERS: &[Controller] = controllers! {
    Kubelet Pod "kubelet" [] kubelet::sync;
    Kubelet Node "kubelet" [] node::register;
    Heartbeat Node "kubelet" [] node::renew_lease;
    Scheduler Pod "default-scheduler" ["scheduler"] scheduler::sync where scheduler::needs_node;
    ControllerManager Node "node-controller" ["nodelifecycle", "node-lifecycle"] node::reconcile;
    ControllerManager Pod "pod-garbage-collector" ["podgc", "pod-garbage-collector"] node::gc_pod where node::needs_garbage_collection;
    ControllerManager ReplicaSet "replicaset-controller" ["replicaset"] replica_set::sync;
    ControllerManager Deployment "deployment-controller" ["deployment"] deployment::sync;
    ControllerManager StatefulSet "statefulset-controller" ["statefulset"] stateful_set::sync;
    ControllerManager DaemonSet "daemon-set-controller" as "daemonset-controller" ["daemonset"] daemon_set::sync;
    ControllerManager Job "job-controller" ["job"] job::sync;
    ControllerManager Pod "job-controller" ["job"] job::remove_orphan_finalizer where job::is_orphan;
    ControllerManager Job "ttl-after-finished-controller" ["ttl-after-finished"] job::expire;
    ControllerManager Claim "persistent-volume-binder" as "persistentvolume-controller" ["persistentvolume-binder"] volume::bind;
    ControllerManager Volume "persistent-volume-binder" as "persistentvolume-controller" ["persistentvolume-binder"] volume::set_phase;
    ControllerManager Service "endpointslice-controller" as "endpoint-slice-controller" ["endpointslice"] service::sync_slices;
    ControllerManager Service "endpoint-controller" ["endpoint", "endpoints"] service::sync_endpoints;
    ControllerManager Endpoints "endpoint-controller" ["endpoint", "endpoints"] service::gc_endpoints;
    ControllerManager Budget "disruption-controller" as "controllermanager" ["disruption"] disruption::sync;
    Provider Claim "persistent-volume-provisioner" ["provisioner"] volume::provision;
    Provider Volume "persistent-volume-provisioner" ["provisioner"] reclaim::sync;
    Provider Service "service-controller" ["service", "service-lb"] service::sync_load_balancer;
    Kubelet Node "kubelet" [] node::create_lease;
    ControllerManager ReplicationController "replication-controller" ["replicationcontroller"] replica_set::sync;
    ControllerManager CronJob "cronjob-controller" ["cronjob"] cron_job::sync;
    ControllerManager Autoscaler "horizontal-pod-autoscaler" ["horizontalpodautoscaling", "horizontal-pod-autoscaler"] autoscaler::sync;
    ControllerManager Secret "tokens-controller" ["serviceaccount-token"] credentials::fill_secret;
    ControllerManager CertificateRequest "certificate-controller" ["csrsigning", "certificatesigningrequest-signing"] credentials::sign_request;
    ControllerManager Pod "node-controller" as "taint-eviction-controller" ["taint-eviction"] eviction::sync where eviction::is_on_tainted_node;
    ControllerManager Pod "disruption-controller" ["disruption"] eviction::clear_stale_disruption_target where eviction::is_undeleted_disruption_target;
    ControllerManager Pod "ephemeral-volume-controller" as "ephemeral_volume" ["ephemeral-volume"] ephemeral::sync where ephemeral::needs_claims;
    ControllerManager Pod "node-controller" ["nodelifecycle", "node-lifecycle"] outage::sync where outage::is_ready_on_down_node;
    ControllerManager ServiceAccount "tokens-controller" ["serviceaccount-token"] deleted_tokens::remove_names;
};

impl Controller {
    /// Reconciles one object, and returns the writes to send. `failure` and `deadline` come from
    /// the previous plan. It stops creating objects after `allowance` size units.
    fn plan(
        &self,
        cluster: &Cluster,
        id: &Id,
        now: Millis,
        failure: Option<&Failure>,
        deadline: Option<Millis>,
        allowance: usize,
    ) -> Plan {
        let is_concerned = |object: &&Object| deadline.is_some() || self.concerns(cluster, object);
        let Some(object) = cluster.object(id).filter(is_concerned) else { return Plan::default() };

        let plan = Plan::default();
        let budget = WriteBudget::new(object, allowance);
        let mut pass = ReconcilePass {
            cluster,
            object,
            program: self.program,
            now,
            failure,
            deadline,
            plan,
            budget,
            was_last_write_planned: false,
        };
        (self.sync)(&mut pass);

        let Plan { writes, warnings, state_events, waits, .. } = &pass.plan;
        if !writes.is_empty() || [warnings, state_events, waits].iter().any(|it| !it.is_empty()) {
            pass.plan.subject = object.reference();
        }
        pass.plan
    }

    /// Whether this controller may have work to do on `object`, according to its `conditions`.
    fn concerns(&self, cluster: &Cluster, object: &Object) -> bool {
        self.conditions.iter().all(|holds| holds(cluster, object))
    }

    /// Whether `name`, as given in `--controllers`, refers to this controller.
    #[must_use]
    pub fn is_named(&self, name: &str) -> bool {
        self.names.contains(&name.strip_suffix("-controller").unwrap_or(name))
    }
}
