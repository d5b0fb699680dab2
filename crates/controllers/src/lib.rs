//! The controllers that run inside the server.
//!
//! Each controller gets a [`Client`] and the components that it updates, such as an authorizer. It
//! writes through the registry like any client, but without HTTP.
//!
//! A `start` function returns once its controller runs. The public `start` functions that return a
//! `Result` were released with `String` as their error type, so most of them wrap a `try_start`
//! that returns the typed `internal::Error`.

pub mod api_service_availability;
mod authorization;
mod client;
pub mod crd;
pub mod dynamic_admission;
mod early_rules;
mod enabled;
mod error;
pub mod event_expiry;
pub mod flow_control;
mod garbage_collector;
mod hot_loops;
pub mod identity;
mod informer;
#[doc(hidden)]
pub mod internal;
mod isolation;
pub mod leadership;
mod namespace_defaults;
mod namespaces;
pub mod node_graph;
mod observed_lease;
mod pause;
mod policy_status;
mod postponed;
mod preferred;
mod quota;
pub mod rbac;
mod role_aggregation;
mod running;
mod runtime;
pub mod simulated;
mod starts;
mod storage_protection;
pub mod system_objects;
pub mod token_use;
mod users;
mod write;

use admission::QuotaLocks;

pub use self::client::Client;
pub use self::enabled::{Controller, Controllers};
use self::error::Error;
use self::storage_protection::{CLAIMS, CLASSES, POD_GROUPS, VOLUMES};

/// Starts the controllers that `--controllers` enables. `root_ca` is the CA of the server, in PEM.
async fn start_enabled(
    client: &Client,
    enabled: &Controllers,
    root_ca: &str,
    quota_locks: &QuotaLocks,
) -> Result<(), Error> {
    for controller in enabled.iter() {
        let client = &client.of_controller(controller);
        match controller {
            Controller::Namespace => namespaces::start(client)?,
            Controller::ServiceAccount => namespace_defaults::keep_service_accounts(client)?,
            Controller::RootCertificate => {
                namespace_defaults::publish_root_certificate(client, root_ca)?;
            }
            Controller::RoleAggregation => role_aggregation::start(client).await?,
            Controller::GarbageCollector => garbage_collector::start(client),
            Controller::ResourceQuota => quota::start(client, quota_locks.clone())?,
            Controller::ClaimProtection => storage_protection::start(client, &CLAIMS),
            Controller::VolumeProtection => storage_protection::start(client, &VOLUMES),
            Controller::PolicyStatus => policy_status::start(client)?,
            Controller::AttributesClassProtection => storage_protection::start(client, &CLASSES),
        }
    }

    if enabled.protects_pod_groups {
        storage_protection::start(&client.of_pod_group_protection(), &POD_GROUPS);
    }
    Ok(())
}
