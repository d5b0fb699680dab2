//! The functions with which the server starts each controller.
//!
//! The asynchronous ones return boxed futures, so that the controllers are compiled once, in this
//! crate. The code of an `async fn` would be generated again in the server's crate, which takes
//! longest to build.

use std::sync::Arc;
use std::time::Duration;

use admission::dynamic::DynamicAdmission;
use apf::controller::FlowController;
use auth::authorize::node::NodeAuthorizer;
use auth::authorize::rbac::RbacAuthorizer;
use delegation::aggregation::Aggregator;
use features::Features;
use futures_util::future::BoxFuture;
use serde_json::Value;
use simulation::internal::Signer;
use tokio::sync::watch;

use crate::error::Error;
use crate::flow_control::{CountWatch, consumer, producer};
pub use crate::informer::in_force::InForce;
use crate::leadership::{self, Needs};
use crate::simulated::{self, writer::Rescale};
use crate::system_objects::endpoints::EndpointReconciler;
use crate::system_objects::start::OptionalObjects;
use crate::system_objects::{self, ClusterInfo, TrustedCas};
use crate::{
    Client, Controller, Controllers, api_service_availability, crd, dynamic_admission, rbac,
    role_aggregation,
};

/// One step of the server's start. A controller that the step starts keeps running in the
/// background after this future has ended.
type Starting<'a, T = ()> = BoxFuture<'a, Result<T, Error>>;

/// Creates the namespaces, the Service `kubernetes` and the other objects that every cluster has.
/// Among replicas, the caller must run the returned reconciler once the server takes requests.
pub fn start_system_objects<'a>(
    client: &'a Client,
    info: &'a ClusterInfo<'_>,
    optional: OptionalObjects,
    cas: watch::Receiver<TrustedCas>,
) -> Starting<'a, Option<EndpointReconciler>> {
    Box::pin(system_objects::start::start_system_objects(client, info, optional, cas))
}

/// Creates or reconciles Kubernetes' default roles and bindings.
pub fn bootstrap_policy(client: &Client, features: Features) -> Starting<'_> {
    Box::pin(rbac::first_start::bootstrap_policy(client, features))
}

/// Creates or reconciles further roles and bindings.
pub fn create_default_roles(client: &Client, objects: Vec<Value>) -> Starting<'_> {
    Box::pin(rbac::try_create_defaults(client, objects.into_iter().map(Ok)))
}

/// Writes the built-in objects that have waited for the stored webhooks and policies to be in
/// force.
pub fn write_postponed(client: &Client) -> BoxFuture<'_, ()> {
    Box::pin(async move {
        if let Some(postponed) = &client.rules.postponed {
            postponed.run().await;
        }
    })
}

/// Feeds the stored roles and bindings to the authorizer. The `ignored` ClusterRoleBindings grant
/// nothing while they are as [`create_default_roles`] stored them.
pub fn start_rbac<'a>(
    client: &'a Client,
    authorizer: &'a Arc<RbacAuthorizer>,
    in_force: &'a InForce,
    enabled: &'a Controllers,
    ignored: Vec<Value>,
) -> Starting<'a> {
    Box::pin(async move {
        let aggregates = enabled.has(Controller::RoleAggregation);
        rbac::try_start(client, authorizer, in_force, aggregates, ignored).await?;
        client.roles.in_force.mirror(in_force);
        Ok(())
    })
}

/// Waits a short time for the aggregated ClusterRoles, if they grant nothing until they are
/// written.
pub fn wait_for_aggregated_roles<'a>(client: &'a Client, enabled: &'a Controllers) -> Starting<'a> {
    Box::pin(async move {
        if enabled.has(Controller::RoleAggregation) {
            role_aggregation::wait_until_filled(client).await?;
        }
        Ok(())
    })
}

/// Feeds the stored pods and volumes to the Node authorizer.
pub fn start_node_graph(client: &Client, authorizer: &Arc<NodeAuthorizer>, in_force: &InForce) {
    crate::node_graph::keep_feeding(client, authorizer, in_force);
}

/// Serves the stored CRDs.
pub fn start_crds(client: &Client) -> Starting<'_> {
    Box::pin(crd::try_start(client))
}

/// Starts the controllers of `--controllers`, if this replica is to run them.
pub fn start_leadership(client: &Client, needs: Needs) -> Starting<'_> {
    Box::pin(leadership::try_start(client, needs))
}

/// Creates and restores the default FlowSchemas and priority levels.
pub fn start_flow_control_producer(client: &Client) -> Starting<'_> {
    // The server spawns this future, and does not join the task if another step of the start fails.
    // So the future must end on the signal to stop, and the shutdown must wait for it.
    let starting = client.until_stopped(Box::pin(producer::try_start(client)));
    Box::pin(async move { starting.await.unwrap_or(Ok(())) })
}

/// Feeds the stored FlowSchemas and priority levels to flow control.
pub fn start_flow_control_consumer<'a>(
    client: &'a Client,
    controller: Arc<FlowController>,
    count: CountWatch<'a>,
    in_force: &'a InForce,
) -> Starting<'a> {
    Box::pin(consumer::try_start(client, controller, count, in_force))
}

/// Starts the simulation, if nodes are simulated. With a signer it also issues tokens and
/// certificates. `has_ipv6` says whether Services can be IPv6.
pub fn start_simulation<'a>(
    client: &'a Client,
    enabled: &'a Controllers,
    signer: Option<Arc<dyn Signer>>,
    rescale: Rescale,
    has_ipv6: bool,
) -> Starting<'a> {
    Box::pin(simulated::start_with(client, enabled, signer, Some(rescale), has_ipv6))
}

/// Feeds the APIServices to the aggregator, and checks whether their servers are available.
pub fn start_api_service_checks(client: &Client, aggregator: Arc<Aggregator>) -> Result<(), Error> {
    api_service_availability::try_start(client, aggregator)
}

/// Feeds the stored webhook configurations and policies to admission.
pub fn start_dynamic_admission(client: &Client, dynamic: DynamicAdmission, in_force: &InForce) {
    dynamic_admission::keep_reloading(client, dynamic, in_force);
}

/// What is known about the age and TTL of the Events that are already stored at the start.
#[derive(Debug, Default)]
pub struct EventHistory {
    /// A store revision, and a time in Unix seconds by which the store had reached it. Events up to
    /// that revision count as written at that time, and later Events as written now.
    pub seen: Option<(u64, i64)>,
    /// Revisions, oldest first, each with the TTL in seconds that applied after it. Zero means
    /// forever.
    pub periods: Vec<(u64, u64)>,
}

/// Reads the longest `--event-ttl` of all replicas. Zero means forever, and `None` that the read
/// failed.
pub type LongestTtl = Box<dyn Fn() -> BoxFuture<'static, Option<Duration>> + Send + Sync>;

/// Starts deleting expired Events. `longest` is required if replicas share the store.
pub fn start_event_expiry(
    client: &Client,
    ttl: Duration,
    history: EventHistory,
    longest: Option<LongestTtl>,
) {
    crate::event_expiry::start_from(client, ttl, history, longest);
}
