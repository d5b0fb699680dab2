//! Items for the other crates of the workspace. They may change in any commit.

use std::net::SocketAddr;
use std::sync::Arc;

use admission::dynamic::DynamicAdmission;
use apf::controller::FlowController;
use auth::authorize::rbac::RbacAuthorizer;
use auth::authorize::rbac::bootstrap::BootstrapError;
use delegation::aggregation::Aggregator;
use serde_json::Value;
use simulation::internal::Signer;

pub use crate::crd::api_services::take_over_from_crd;
pub use crate::enabled::SimulationOptions;
pub use crate::error::Error;
use crate::flow_control::CountWatch;
use crate::leadership::Needs;
pub use crate::rbac::first_start::bootstrap_policy;
pub use crate::simulated::writer::{Rescale, Rescaled};
pub use crate::system_objects::endpoints::EndpointReconciler;
pub use crate::system_objects::start::{OptionalObjects, start_system_objects};
use crate::{Client, Controllers};

/// The name of the identity Lease of a server on this host.
#[must_use]
pub fn identity_name(hostname: &str) -> String {
    crate::identity::name_of(hostname)
}

/// [`crate::identity::start`], which without `renews` writes the Lease only once.
pub fn start_identity(
    client: &Client,
    hostname: String,
    address: Option<SocketAddr>,
    renews: bool,
) {
    crate::identity::start_with(client, hostname, address, renews);
}

/// `--simulate-heartbeats`
#[must_use]
pub fn has_heartbeats(enabled: &Controllers) -> bool {
    enabled.simulation.as_ref().is_some_and(|it| it.options.has_heartbeats)
}

/// Makes the default StorageClass that of kind, if nodes are simulated.
pub fn use_local_paths(enabled: &mut Controllers) {
    if let Some(simulation) = &mut enabled.simulation {
        simulation.options.has_local_paths = true;
    }
}

/// [`crate::simulated::start`], which with a signer also issues tokens and certificates, and whose
/// autoscalers write the subresource `scale`.
pub async fn start_simulation(
    client: &Client,
    enabled: &Controllers,
    signer: Option<Arc<dyn Signer>>,
    rescale: Rescale,
) -> Result<(), Error> {
    crate::simulated::start_with(client, enabled, signer, Some(rescale)).await
}

/// [`crate::api_service_availability::start`] with a typed error.
pub fn start_api_service_checks(client: &Client, aggregator: Arc<Aggregator>) -> Result<(), Error> {
    crate::api_service_availability::try_start(client, aggregator)
}

/// [`crate::crd::start`] with a typed error.
pub async fn start_crds(client: &Client) -> Result<(), Error> {
    crate::crd::try_start(client).await
}

/// [`crate::flow_control::consumer::start`] with a typed error.
pub async fn start_flow_control_consumer(
    client: &Client,
    controller: Arc<FlowController>,
    count: CountWatch<'_>,
) -> Result<(), Error> {
    crate::flow_control::consumer::try_start(client, controller, count).await
}

/// [`crate::flow_control::producer::start`] with a typed error.
pub async fn start_flow_control_producer(client: &Client) -> Result<(), Error> {
    crate::flow_control::producer::try_start(client).await
}

/// [`crate::leadership::start`] with a typed error.
pub async fn start_leadership(client: &Client, needs: Needs) -> Result<(), Error> {
    crate::leadership::try_start(client, needs).await
}

/// [`crate::rbac::create_defaults`] with a typed error.
pub async fn create_default_roles(
    client: &Client,
    objects: impl Iterator<Item = Result<Value, BootstrapError>>,
) -> Result<(), Error> {
    crate::rbac::try_create_defaults(client, objects).await
}

/// [`crate::rbac::start`] with a typed error.
pub async fn start_rbac(client: &Client, rbac: &Arc<RbacAuthorizer>) -> Result<(), Error> {
    crate::rbac::try_start(client, rbac).await
}

/// [`crate::dynamic_admission::start`], which cannot fail.
pub fn start_dynamic_admission(client: &Client, dynamic: DynamicAdmission) {
    crate::dynamic_admission::keep_reloading(client, dynamic);
}
