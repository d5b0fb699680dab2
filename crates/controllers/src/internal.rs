//! Items for the other crates of the workspace. They may change in any commit.

use std::net::SocketAddr;
use std::sync::Arc;

use delegation::aggregation::Aggregator;

pub use crate::authorization::may_be_unauthorized;
pub use crate::crd::api_services::take_over_version;
use crate::dynamic_admission::AdmissionProgress;
pub use crate::early_rules::EarlyRules;
pub use crate::enabled::SimulationOptions;
pub use crate::error::Error;
pub use crate::observed_lease::LOAD_FIELD_MANAGER;
pub use crate::role_aggregation::has_own_rules;
pub use crate::running::RunningTasks;
pub use crate::simulated::writer::{Rescale, Rescaled};
pub use crate::starts::*;
pub use crate::system_objects::endpoints::EndpointReconciler;
pub use crate::system_objects::objects::may_be_endpoint;
pub use crate::system_objects::start::OptionalObjects;
use crate::{Client, Controller, Controllers};

/// Whether the store has a webhook configuration, a policy or a binding.
#[must_use]
pub fn has_stored_rules(client: &Client) -> bool {
    crate::dynamic_admission::has_stored_rules(client)
}

/// The client of a starting server, which must later call [`start_dynamic_admission`],
/// [`write_postponed`] and [`allow_deletions`].
#[must_use]
pub fn for_start(
    mut client: Client,
    aggregator: Arc<Aggregator>,
    has_stored_rules: bool,
    has_manifests: bool,
) -> Client {
    client.rules = Arc::new(AdmissionProgress::of_starting_server(has_stored_rules, has_manifests));
    client.aggregator = Some(aggregator);
    client
}

/// A client whose tasks are counted in `tasks`.
#[must_use]
pub fn with_tasks(mut client: Client, tasks: RunningTasks) -> Client {
    client.tasks = tasks;
    client
}

/// Releases the controllers that delete objects or remove finalizers. They wait for this call, so
/// that they do not run before each `--load` manifest has been tried.
pub fn allow_deletions(client: &Client) {
    if let Some(loaded) = &client.rules.loaded {
        loaded.cancel();
    }
}

/// Restricts RBAC to the permissions that will remain once the `pending` roles and bindings are
/// stored.
pub fn set_pending_permissions(client: &Client, pending: &[serde_json::Value]) {
    if let Some(planned) = client.roles.planned.get() {
        planned.set_pending(pending);
    }
}

/// Keeps the start from restoring the default rules or subjects of these roles and bindings. Call
/// it before [`bootstrap_policy`].
pub fn leave_to_manifests(client: &Client, objects: &[serde_json::Value]) {
    let by_key = objects.iter().map(|object| (crate::rbac::planned::key(object), object.clone()));
    client.roles.left_to_manifests.get_or_init(|| by_key.collect());
}

/// The webhooks and policies of `--load` that are applied ahead of its namespaces and CRDs.
#[must_use]
pub fn early_rules(client: &Client) -> &EarlyRules {
    &client.rules.early
}

/// Turns the garbage collector off, for `--enable-garbage-collector=false`.
pub fn disable_garbage_collector(enabled: &mut Controllers) {
    enabled.built_in.remove(&Controller::GarbageCollector);
}

/// Whether any built-in controller other than `podgroup-protection` is enabled.
#[must_use]
pub fn has_any_controller(enabled: &Controllers) -> bool {
    !enabled.built_in.is_empty()
}

/// The name of the identity Lease of a server on this host.
#[must_use]
pub fn identity_name(hostname: &str) -> String {
    crate::identity::name_of(hostname)
}

/// Like [`crate::identity::start`]. If `renews` is false, the Lease is written only once.
pub fn start_identity(
    client: &Client,
    hostname: String,
    address: Option<SocketAddr>,
    renews: bool,
) {
    crate::identity::start_with(client, hostname, address, renews);
}

/// Whether nodes are simulated with `--simulate-heartbeats`.
#[must_use]
pub fn has_heartbeats(enabled: &Controllers) -> bool {
    enabled.simulation.as_ref().is_some_and(|it| it.options.has_heartbeats)
}

/// Whether the simulation creates a node with this name.
#[must_use]
pub fn simulates_node(enabled: &Controllers, name: &str) -> bool {
    let Some(simulation) = &enabled.simulation else { return false };
    (0..simulation.nodes).any(|index| match simulation.options.node_names.get(index as usize) {
        Some(given) => given == name,
        None => name == format!("node-{index}"),
    })
}

/// Makes the simulation's default StorageClass the local-path class of a `kind` cluster.
pub fn use_local_paths(enabled: &mut Controllers) {
    if let Some(simulation) = &mut enabled.simulation {
        simulation.options.has_local_paths = true;
    }
}
