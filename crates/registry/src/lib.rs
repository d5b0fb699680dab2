//! Defines the served resources, stores their objects, and implements create, update and delete.
//! This crate does not handle HTTP requests.
//!
//! Start at [`write`](mod@write): every write by a client goes through it, and so do most writes by
//! controllers. That module is generic, apart from a few special cases. Kind-specific code belongs
//! in a [`resources::Strategy`] or in [`hooks`]; plugins implement [`admission::Plugin`].

pub mod admission;
mod binding;
pub mod blocking;
pub mod catalog;
pub mod context;
pub mod conversion;
pub mod crd_changes;
pub mod documents;
pub mod errors;
pub mod failure_log;
pub mod hooks;
pub mod objects;
pub mod options;
pub mod own_writes;
pub mod records;
pub mod resources;
mod runtime_config;
pub mod service_resolver;
pub mod serving;
mod subresource;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod work;
pub mod write;

use std::sync::Arc;

use api::time::Clock;
use auth::User;
use auth::authorize::{Authorizer, Deferred, ResourceTarget};
use features::Features;
use validation::flowcontrol::{Context, Gates};
use validation::lifecycle::Observer;

use self::catalog::{Catalog, Served};
pub use self::runtime_config::RuntimeConfig;
pub use self::subresource::Subresource;

/// The shared state that writes use: the catalog of resources, admission, authorization and hooks.
pub struct Registry {
    /// The resources that are served, and their objects.
    pub catalog: Arc<Catalog>,
    /// The source of timestamps.
    pub clock: Arc<dyn Clock>,
    /// Checks the additional permissions that some writes need, such as `escalate` or `bind`.
    pub authorizer: Arc<dyn Authorizer>,
    /// Counts mismatches between declarative and handwritten validation.
    pub validation_observer: Arc<dyn Observer>,
    /// The enabled admission plugins.
    pub admission: admission::Chain,
    /// Resource-specific steps of a write, such as ClusterIP allocation.
    pub hooks: hooks::Hooks,
    /// Set under `--log-failures`.
    pub failure_log: Option<failure_log::FailureLog>,
}

impl Registry {
    /// The current snapshot of the catalog.
    #[must_use]
    pub fn served(&self) -> Arc<Served> {
        self.catalog.now()
    }

    /// The emulated Kubernetes version and its feature gates.
    #[must_use]
    pub fn features(&self) -> &Features {
        self.catalog.features()
    }

    /// Whether a user has a permission, without waiting for an authorization webhook. See
    /// [`Self::deferred_authorizer`].
    #[must_use]
    pub fn allows(&self, user: &User, verb: &str, target: ResourceTarget<'_>) -> bool {
        self.authorizer.allows(user, verb, target)
    }

    /// The authorizer for the checks inside a write, which may have to wait for a webhook.
    #[must_use]
    pub fn deferred_authorizer(&self) -> Deferred<'_> {
        Deferred::new(&*self.authorizer)
    }

    /// Returns the validation context, which holds the feature gates and the mismatch observer.
    pub fn validation(&self) -> Context<'_> {
        let gates = Gates { declarative_beta: self.features().enforces_beta_tags() };
        Context { gates, observer: &*self.validation_observer }
    }
}
