//! Items for the other crates of the workspace. They may change in any commit.

use std::net::SocketAddr;
use std::sync::Arc;

use simulation::internal::Signer;

pub use crate::crd::api_services::take_over_from_crd;
pub use crate::enabled::SimulationOptions;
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
) -> Result<(), String> {
    crate::simulated::start_with(client, enabled, signer, Some(rescale)).await
}
