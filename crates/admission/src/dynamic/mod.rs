//! Dynamic admission: what objects of the API say about other writes. Webhooks that change or refuse
//! them, and policies in CEL.
//!
//! Configurations are read when they change (`Compiled`), never while a request runs: a request
//! takes the view that is in use and asks those whose rules match.

mod bound;
mod change;
mod criteria;
mod hook;
mod mutating_policies;
mod mutating_webhooks;
mod plugins;
mod request;
pub mod review;
mod round;
mod rules;
mod seen;
mod sender;
mod validating_policies;
mod validating_webhooks;

use std::sync::Arc;

use arc_swap::ArcSwap;
use registry::catalog::Served;
use serde_json::Value;

use self::hook::Hook;
use self::mutating_policies::MutatingPolicies;
pub(crate) use self::plugins::{
    MutatingPolicy, MutatingWebhook, ValidatingPolicy, ValidatingWebhook,
};
use self::validating_policies::Policies;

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

/// Everything that is asked, in its order.
#[derive(Debug, Default)]
struct Compiled {
    /// What may change objects.
    mutating: Vec<Hook>,
    /// What may refuse them.
    validating: Vec<Hook>,
    /// What refuses them without asking anybody.
    policies: Policies,
    /// What changes them without asking anybody.
    mutations: MutatingPolicies,
}

fn hooks(mut configurations: Vec<Value>) -> Vec<Hook> {
    configurations.sort_by_cached_key(|each| name(each).to_owned());
    configurations.iter().flat_map(Hook::list).collect()
}

fn name(object: &Value) -> &str {
    registry::objects::metadata::text(object, "name")
}

/// The webhooks and policies in force, replaced as a whole. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct DynamicAdmission(Arc<ArcSwap<Compiled>>);

impl DynamicAdmission {
    /// Compiles the cached configurations and policies, and puts them in force. This blocks.
    pub fn reload(&self, served: &Served) {
        let [mutating, validating, policies, bindings, mutations, mutation_bindings] =
            PLURALS.map(|plural| served.objects(GROUP, plural, ""));
        self.0.store(Arc::new(Compiled {
            mutating: hooks(mutating),
            validating: hooks(validating),
            policies: Policies::compile(&policies, &bindings),
            mutations: MutatingPolicies::compile(&mutations, &mutation_bindings),
        }));
    }
}
