//! Lets the requests of `--load` skip the webhooks and policies that are loaded with them, and tell
//! a denial from a webhook that gave no answer.
//!
//! The exemption is a task-local value, so no client can ask for it.

use std::cell::Cell;
use std::collections::BTreeSet;

use serde_json::Value;

tokio::task_local! {
    static EXEMPTION: Exemption;
    static LACKS_ANSWER: Cell<bool>;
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
            Exemption::Loaded(objects) => objects.contains(&self.0),
        });
        is_skipped.unwrap_or(false)
    }
}

/// Runs a request. Also returns whether a webhook failed closed, or a trial skipped a mutating one.
pub async fn notice_missing_answer<F: Future>(request: F) -> (F::Output, bool) {
    let noticed = async { (request.await, LACKS_ANSWER.with(Cell::get)) };
    LACKS_ANSWER.scope(Cell::new(false), noticed).await
}

pub(super) fn note_missing_answer() {
    let _is_loading = LACKS_ANSWER.try_with(|lacks| lacks.set(true));
}

pub(super) fn is_loading() -> bool {
    LACKS_ANSWER.try_with(|_| ()).is_ok()
}
