//! Keeps the webhooks and policies of `--load` from blocking the namespaces and CRDs that come before
//! them in the order of manifests.
//!
//! A loaded rule takes effect at once, even if a namespace or CRD still waits for a stored webhook. In
//! the regular order, the namespace would already have its default objects, and the CRD its status. So
//! the rule does not see those writes, and a manifest that waits, such as the rule's parameter, does
//! not hold them up.

use std::collections::BTreeSet;

use admission::internal::Exemption;
use futures_util::future::Either;
use parking_lot::Mutex;

/// The rules that a start has applied early, and the namespaces and CRDs that are exempt from them.
#[derive(Debug, Default)]
pub struct EarlyRules(Mutex<LoadedObjects>);

/// Each object is a kind and a name.
#[derive(Debug, Default)]
struct LoadedObjects {
    rules: BTreeSet<(String, String)>,
    exempt: BTreeSet<(String, String)>,
}

impl EarlyRules {
    /// Call this before the webhook configuration, policy or binding is written.
    pub fn add_rule(&self, kind: &str, name: &str) {
        self.0.lock().rules.insert((kind.to_owned(), name.to_owned()));
    }

    /// Call this before the namespace or CRD is written.
    pub fn exempt(&self, kind: &str, name: &str) {
        self.0.lock().exempt.insert((kind.to_owned(), name.to_owned()));
    }

    /// Ends the exemptions, once all manifests are applied.
    pub fn clear(&self) {
        *self.0.lock() = LoadedObjects::default();
    }

    /// Runs a controller's write for a namespace or CRD, without the early rules if that is exempt.
    pub(crate) fn skip_for<F: Future>(
        &self,
        (kind, name): (&str, &str),
        write: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        let loaded = self.0.lock();
        if loaded.exempt.contains(&(kind.to_owned(), name.to_owned())) {
            Either::Left(Exemption::EarlyRules(loaded.rules.clone()).covers(write))
        } else {
            Either::Right(write)
        }
    }
}
