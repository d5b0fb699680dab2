//! Keeps the webhooks and policies of `--load` from blocking the namespaces and CRDs that should
//! have been applied before them.
//!
//! `--load` normally applies namespaces and CRDs first, so a namespace gets its default objects,
//! and a CRD its status, before any loaded webhook or policy (a *rule*) exists. But if a namespace
//! or CRD has to wait for a stored webhook, the loaded rules overtake it. The controllers' writes
//! for that namespace or CRD are then exempt from these early rules. Otherwise a rule could block
//! the writes, for example because its parameter object is not applied yet.

use std::collections::BTreeSet;

use admission::dynamic::Exemption;
use futures_util::future::Either;
use parking_lot::Mutex;

/// The webhooks and policies that `--load` has applied early, and the namespaces and CRDs that are
/// exempt from them.
#[derive(Debug, Default)]
pub struct EarlyRules(Mutex<LoadedObjects>);

/// Each object is identified by its kind and name.
#[derive(Debug, Default)]
struct LoadedObjects {
    rules: BTreeSet<(String, String)>,
    exempt: BTreeSet<(String, String)>,
}

impl EarlyRules {
    /// Records an early webhook configuration, policy or binding. Call this before it is written.
    pub fn add_rule(&self, kind: &str, name: &str) {
        self.0.lock().rules.insert((kind.to_owned(), name.to_owned()));
    }

    /// Exempts a namespace or CRD from the early rules. Call this before it is written.
    pub fn exempt(&self, kind: &str, name: &str) {
        self.0.lock().exempt.insert((kind.to_owned(), name.to_owned()));
    }

    /// Ends the exemptions, once all manifests are applied.
    pub fn clear(&self) {
        *self.0.lock() = LoadedObjects::default();
    }

    /// Wraps a controller's write for a namespace or CRD. If that object is exempt, the write
    /// bypasses the early rules.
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
