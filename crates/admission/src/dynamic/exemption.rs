//! Lets the requests of `--load` skip the webhooks and policies that are loaded with them, and tell
//! a denial from a webhook that gave no answer.
//!
//! The exemption is a task-local value, so no client can ask for it.

use std::cell::Cell;
use std::collections::BTreeSet;

use serde_json::Value;

tokio::task_local! {
    static LOADING: LoadRequest;
}

struct LoadRequest {
    exemption: Exemption,
    lacks_answer: Cell<bool>,
}

/// Which rules do not see a request.
#[derive(Debug, Clone)]
pub enum Exemption {
    /// No rule sees it. This is only for dry runs.
    All,
    /// The webhook configurations, policies and bindings with these kinds and names do not.
    Loaded(BTreeSet<(String, String)>),
}

impl Exemption {
    /// Runs a future whose requests have this exemption.
    pub fn covers<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        LOADING.scope(LoadRequest { exemption: self, lacks_answer: Cell::new(false) }, future)
    }

    /// Like [`Self::covers`]. Also returns whether a webhook failed closed, or a trial skipped a mutating one.
    pub async fn notice_missing_answer<F: Future>(self, request: F) -> (F::Output, bool) {
        self.covers(async { (request.await, LOADING.with(|it| it.lacks_answer.get())) }).await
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
        let is_skipped = LOADING.try_with(|request| match &request.exemption {
            Exemption::All => true,
            Exemption::Loaded(objects) => objects.contains(&self.0),
        });
        is_skipped.unwrap_or(false)
    }
}

pub(super) fn note_missing_answer() {
    let _in_scope = LOADING.try_with(|request| request.lacks_answer.set(true));
}

/// Whether this is a write of `--load`, and not one of its dry runs.
pub(super) fn is_loading() -> bool {
    LOADING.try_with(|request| matches!(request.exemption, Exemption::Loaded(_))).unwrap_or(false)
}
