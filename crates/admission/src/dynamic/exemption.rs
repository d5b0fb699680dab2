//! Lets the requests of `--load` skip the webhooks and policies that are loaded with them, and tell
//! a denial from a webhook that gave no answer.
//!
//! The exemption is a task-local value, so no client can ask for it.

use std::cell::RefCell;
use std::collections::BTreeSet;

use api::status::Status;
use serde_json::Value;

use super::webhook::AdmissionWebhook;

tokio::task_local! {
    static LOADING: LoadRequest;
}

struct LoadRequest {
    exemption: Exemption,
    unanswered: RefCell<BTreeSet<String>>,
}

/// Which rules do not see a request.
#[derive(Debug, Clone)]
pub enum Exemption {
    /// No rule sees it. This is only for dry runs.
    All,
    /// The loaded rules do not.
    Loaded {
        /// The kinds and names of webhook configurations, policies and bindings.
        rules: BTreeSet<(String, String)>,
        /// Without this, a request fails where it would call another webhook.
        calls_webhooks: bool,
    },
    /// These rules do not see a controller's write, because they were loaded ahead of the manifest
    /// that needs it.
    EarlyRules(BTreeSet<(String, String)>),
}

impl Exemption {
    /// Whether the current task is making a request with an exemption.
    #[must_use]
    pub fn is_active() -> bool {
        LOADING.try_with(|_| ()).is_ok()
    }

    /// Runs a future whose requests have this exemption.
    pub fn covers<F: Future>(self, future: F) -> impl Future<Output = F::Output> {
        LOADING.scope(LoadRequest { exemption: self, unanswered: RefCell::default() }, future)
    }

    /// Like [`Self::covers`]. Also returns the webhooks that failed closed or could not be called yet, and
    /// the mutating ones that a trial skipped.
    pub async fn notice_missing_answers<F: Future>(
        self,
        request: F,
    ) -> (F::Output, BTreeSet<String>) {
        self.covers(async { (request.await, LOADING.with(|load| load.unanswered.take())) }).await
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
            Exemption::Loaded { rules, .. } | Exemption::EarlyRules(rules) => {
                rules.contains(&self.0)
            }
        });
        is_skipped.unwrap_or(false)
    }

    /// Whether this policy is skipped for a binding. A manifest must pass the pair unless both are
    /// loaded. A controller's write skips it if either of them came early.
    pub(super) fn is_skipped_with(&self, binding: &Self) -> bool {
        let is_of_controller =
            LOADING.try_with(|request| matches!(request.exemption, Exemption::EarlyRules(_)));
        if is_of_controller.unwrap_or(false) {
            self.is_skipped() || binding.is_skipped()
        } else {
            self.is_skipped() && binding.is_skipped()
        }
    }
}

pub(super) fn note_missing_answer(webhook: &AdmissionWebhook) {
    let _in_scope = LOADING.try_with(|request| {
        request
            .unanswered
            .borrow_mut()
            .insert(format!("{}/{}", webhook.configuration, webhook.name))
    });
}

/// Fails for a write of `--load` that precedes serving, whatever the webhook's `failurePolicy`.
pub(super) fn check_may_call(webhook: &AdmissionWebhook) -> Result<(), Status> {
    let is_too_early = LOADING.try_with(|request| {
        matches!(request.exemption, Exemption::Loaded { calls_webhooks: false, .. })
    });
    if !is_too_early.unwrap_or(false) {
        return Ok(());
    }
    note_missing_answer(webhook);
    Err(Status::failure(
        503,
        None,
        format!("it waits for the admission webhook {:?}", webhook.name),
    ))
}

/// Whether this is a write of `--load`, and not one of its dry runs.
pub(super) fn is_loading() -> bool {
    LOADING
        .try_with(|request| matches!(request.exemption, Exemption::Loaded { .. }))
        .unwrap_or(false)
}
