//! Lets the requests of `--load` skip the webhooks and policies that are loaded with them.
//!
//! The exemption is a task-local value, so no client can ask for it.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde_json::Value;

tokio::task_local! {
    static EXEMPTION: Exemption;
}

/// Which rules do not see a request.
#[derive(Debug, Clone)]
pub enum Exemption {
    /// No rule sees it. This is only for dry runs.
    All,
    /// The rules of some objects do not.
    Loaded {
        /// The kinds and names of webhook configurations, policies and bindings.
        objects: Arc<BTreeSet<(String, String)>>,
        /// Without this, any other webhook that matches fails the request with a 503. A trial skips it.
        calls_webhooks: bool,
    },
}

impl Exemption {
    /// Runs a future whose requests have this exemption.
    pub fn covers<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        EXEMPTION.scope(self, future)
    }
}

/// The kind and name of the object that a rule comes from.
#[derive(Debug)]
pub(super) struct Origin((String, String));

impl Origin {
    pub(super) fn of(object: &Value) -> Self {
        let kind = object["kind"].as_str().unwrap_or_default();
        Self((kind.to_owned(), super::name(object).to_owned()))
    }

    pub(super) fn is_skipped(&self) -> bool {
        let is_skipped = EXEMPTION.try_with(|exemption| match exemption {
            Exemption::All => true,
            Exemption::Loaded { objects, .. } => objects.contains(&self.0),
        });
        is_skipped.unwrap_or(false)
    }
}

pub(super) fn asks_for_calls() -> bool {
    EXEMPTION
        .try_with(|it| matches!(it, Exemption::Loaded { calls_webhooks: true, .. }))
        .unwrap_or(false)
}

pub(super) fn forbids_calls() -> bool {
    EXEMPTION
        .try_with(|it| matches!(it, Exemption::Loaded { calls_webhooks: false, .. }))
        .unwrap_or(false)
}
