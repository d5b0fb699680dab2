//! Dynamic admission: mutating and validating webhooks, and CEL policies.
//!
//! An `AdmissionSnapshot` holds all webhooks and policies. Each change builds a new snapshot, which
//! reuses the unchanged objects. A request takes the current snapshot and runs whatever matches.

mod bound;
mod call;
mod cel_inputs;
mod change;
mod criteria;
pub(crate) mod exemption;
mod lazy;
mod mutating_policies;
mod mutating_webhooks;
mod plugins;
mod reinvocation;
mod request;
pub mod review;
mod rules;
mod sender;
mod stored;
mod user_conditions;
mod validating_policies;
mod validating_webhooks;
mod webhook;

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use expressions::admission::Policy;
use https::webhook::CredentialsByHost;
use registry::catalog::Served;
use serde_json::Value;

use self::bound::{PolicyBinding, PolicyDefinition};
use self::mutating_policies::MutatingPolicies;
pub(crate) use self::plugins::{
    MutatingPolicy, MutatingWebhook, ValidatingPolicy, ValidatingWebhook,
};
use self::stored::ParsedObjects;
use self::validating_policies::ValidatingPolicies;
use self::webhook::AdmissionWebhook;
use crate::observer::Observer;

pub use self::exemption::Exemption;

/// The API group of webhook configurations and policies.
pub const GROUP: &str = "admissionregistration.k8s.io";
/// The resources that [`DynamicAdmission::reload`] reads.
pub const PLURALS: [&str; 6] = [
    "mutatingwebhookconfigurations",
    "validatingwebhookconfigurations",
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
    "mutatingadmissionpolicies",
    "mutatingadmissionpolicybindings",
];

/// All webhooks and policies, in invocation order.
#[derive(Debug, Default)]
struct AdmissionSnapshot {
    mutating: Vec<Arc<AdmissionWebhook>>,
    validating: Vec<Arc<AdmissionWebhook>>,
    policies: ValidatingPolicies,
    mutations: MutatingPolicies,
    sources: SnapshotSources,
}

/// The parsed objects of each resource in [`PLURALS`].
#[derive(Debug, Default)]
struct SnapshotSources {
    mutating: ParsedObjects<Vec<Arc<AdmissionWebhook>>>,
    validating: ParsedObjects<Vec<Arc<AdmissionWebhook>>>,
    policies: ParsedObjects<PolicyDefinition<Policy>>,
    bindings: ParsedObjects<PolicyBinding>,
    mutations: ParsedObjects<PolicyDefinition<mutating_policies::Policy>>,
    mutation_bindings: ParsedObjects<PolicyBinding>,
}

impl SnapshotSources {
    /// Reads the current objects from the cache. The flag is true if an earlier object was changed
    /// or deleted.
    fn reloaded(&self, served: &Served, credentials: &WebhookCredentials) -> (Self, bool) {
        let [mutating, validating, policies, bindings, mutations, mutation_bindings] =
            PLURALS.map(|plural| (served, plural));
        let dropped = &mut false;

        let sources = Self {
            mutating: self.mutating.reloaded(mutating, dropped, |it| {
                AdmissionWebhook::list(it, &credentials.mutating)
            }),
            validating: self.validating.reloaded(validating, dropped, |it| {
                AdmissionWebhook::list(it, &credentials.validating)
            }),
            policies: self
                .policies
                .reloaded(policies, dropped, |it| PolicyDefinition::new(it, Policy::compile)),
            bindings: self.bindings.reloaded(bindings, dropped, PolicyBinding::new),
            mutations: self.mutations.reloaded(mutations, dropped, |it| {
                PolicyDefinition::new(it, mutating_policies::Policy::compile)
            }),
            mutation_bindings: self.mutation_bindings.reloaded(
                mutation_bindings,
                dropped,
                PolicyBinding::new,
            ),
        };
        (sources, *dropped)
    }
}

impl AdmissionSnapshot {
    fn of(sources: SnapshotSources) -> Self {
        let webhooks = |configurations: &ParsedObjects<Vec<Arc<AdmissionWebhook>>>| {
            configurations.iter().flat_map(|webhooks| webhooks.iter().cloned()).collect()
        };
        Self {
            mutating: webhooks(&sources.mutating),
            validating: webhooks(&sources.validating),
            policies: ValidatingPolicies::bind(&sources.policies, &sources.bindings),
            mutations: MutatingPolicies::bind(&sources.mutations, &sources.mutation_bindings),
            sources,
        }
    }

    /// The names of all webhooks, policies and bindings.
    fn names(&self) -> BTreeSet<&str> {
        let SnapshotSources { policies, bindings, mutations, mutation_bindings, .. } =
            &self.sources;
        let webhooks = self.mutating.iter().chain(&self.validating).map(|it| &*it.name);
        webhooks
            .chain(policies.iter().map(|it| &*it.name))
            .chain(mutations.iter().map(|it| &*it.name))
            .chain(bindings.iter().chain(mutation_bindings.iter()).map(|it| &*it.name))
            .collect()
    }
}

fn name(object: &Value) -> &str {
    registry::objects::metadata::text(object, "name")
}

/// The credentials with which each of the two webhook plugins calls its webhooks.
#[derive(Debug, Default)]
pub struct WebhookCredentials {
    /// The credentials of the MutatingAdmissionWebhook plugin.
    pub mutating: CredentialsByHost,
    /// The credentials of the ValidatingAdmissionWebhook plugin.
    pub validating: CredentialsByHost,
}

/// The webhooks and policies in force, replaced as a whole. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct DynamicAdmission(
    Arc<ArcSwap<AdmissionSnapshot>>,
    Arc<WebhookCredentials>,
    Option<Arc<dyn Observer>>,
    WriteMode,
);

/// Whether the admitted writes are kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum WriteMode {
    #[default]
    Real,
    /// The writes go to a copy of the store, for the trial of `--load`.
    Trial,
}

impl DynamicAdmission {
    /// Webhooks are called with `credentials`. The `observer` gets the metrics of webhooks, policies
    /// and every plugin chain that is built from this value.
    pub fn new(credentials: Arc<WebhookCredentials>, observer: Option<Arc<dyn Observer>>) -> Self {
        Self(Arc::default(), credentials, observer, WriteMode::Real)
    }

    /// Creates the admission for the trial of `--load` on a copy of the store. It calls no webhook.
    pub fn for_trial(credentials: Arc<WebhookCredentials>) -> Self {
        Self(Arc::default(), credentials, None, WriteMode::Trial)
    }

    pub(crate) fn observer(&self) -> Option<&dyn Observer> {
        self.2.as_deref()
    }

    /// Activates the cached webhook configurations, policies and bindings. Blocks the thread while
    /// it parses the objects that have changed.
    pub fn reload(&self, served: &Served) {
        let (sources, has_dropped) = self.0.load_full().sources.reloaded(served, &self.1);
        let compiled = Arc::new(AdmissionSnapshot::of(sources));
        self.0.store(Arc::clone(&compiled));
        if let Some(observer) = self.observer().filter(|_| has_dropped) {
            observer.configured(&compiled.names());
        }
    }
}
