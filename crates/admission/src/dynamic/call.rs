//! Records a call to a webhook in the audit log and the metrics, however it ends.

use std::sync::Arc;

use api::decode::{Tree, parse_json};
use codec::json as text;
use registry::context::{RequestContext, current_context};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::request::Request;
use super::webhook::AdmissionWebhook;
use crate::observer::{CallEnding, WebhookCall};

/// The HTTP status code that is recorded for a failed call that has no error code of its own.
pub(super) const UNAVAILABLE: u16 = 503;

/// The round and index of a webhook call, which appear in the keys of its audit annotations.
#[derive(Debug, Clone, Copy)]
pub(super) struct CallPosition {
    pub(super) is_mutating: bool,
    pub(super) is_second_round: bool,
    /// The index among all mutating webhooks, or among the matching validating webhooks.
    pub(super) index: usize,
}

/// A webhook call in progress. Dropping it records the audit annotations and metrics.
pub(super) struct RecordedCall<'a> {
    webhook: &'a AdmissionWebhook,
    request: &'a Request<'a>,
    context: Option<Arc<dyn RequestContext>>,
    since: Instant,
    pub(super) position: CallPosition,
    /// Stays `None` if the API request times out or is cancelled before the call ends.
    pub(super) ending: Option<CallEnding>,
    pub(super) has_mutated: bool,
    /// Whether a failure of the call rejects the request.
    pub(super) fails_closed: bool,
}

impl<'a> RecordedCall<'a> {
    pub(super) fn start(
        webhook: &'a AdmissionWebhook,
        request: &'a Request<'a>,
        position: CallPosition,
    ) -> Self {
        let context = current_context();
        let since = Instant::now();
        Self {
            webhook,
            request,
            context,
            since,
            position,
            ending: None,
            has_mutated: false,
            fails_closed: webhook.fails_closed,
        }
    }

    fn key(&self, prefix: &str) -> String {
        let CallPosition { is_second_round, index, .. } = self.position;
        let round = u8::from(is_second_round);
        format!("{prefix}.webhook.admission.k8s.io/round_{round}_index_{index}")
    }

    /// Builds an audit annotation's value: a JSON object with the names of the configuration and
    /// the webhook, followed by `fields`.
    fn described<const COUNT: usize>(&self, fields: [(&str, Value); COUNT]) -> String {
        let AdmissionWebhook { configuration, name, .. } = self.webhook;
        let mut value = json!({ "configuration": configuration, "webhook": name });
        for (name, field) in fields {
            value[name] = field;
        }
        String::from_utf8_lossy(&text::to_vec(&value)).into_owned()
    }

    /// Records the JSON patch that was applied.
    pub(super) fn note_patch(&self, patch: &[u8]) {
        let Some(context) = &self.context else { return };
        context.annotate_content(self.key("patch"), &|| {
            let mut patch = parse_json(patch).map(Tree::into_value).unwrap_or_default();
            let operations = patch.as_array_mut().into_iter().flatten();
            for operation in operations.filter_map(Value::as_object_mut) {
                operation.sort_keys();
            }
            self.described([("patch", patch), ("patchType", json!("JSONPatch"))])
        });
    }
}

impl Drop for RecordedCall<'_> {
    fn drop(&mut self) {
        let webhook = self.webhook;
        let request = self.request;
        let is_mutating = self.position.is_mutating;

        let ending = self.ending.unwrap_or_else(|| {
            let has_timed_out = self.context.as_ref().is_some_and(|it| it.has_timed_out());
            if has_timed_out { CallEnding::Failed(UNAVAILABLE) } else { CallEnding::Cancelled }
        });

        if matches!(ending, CallEnding::Failed(_)) && self.fails_closed {
            super::exemption::note_missing_answer(webhook);
        }

        if is_mutating {
            let value = self.described([("mutated", json!(self.has_mutated))]);
            request.annotate(self.key("mutation"), value);
        }
        if matches!(ending, CallEnding::Failed(_)) && !self.fails_closed {
            let prefix =
                if is_mutating { "failed-open.mutation" } else { "failed-open.validating" };
            request.annotate(self.key(prefix), webhook.name.clone());
        }

        if let Some(observer) = request.observer {
            observer.webhook_called(&WebhookCall {
                name: &webhook.name,
                is_mutating,
                fails_closed: self.fails_closed,
                operation: request.operation,
                ending,
                took: self.since.elapsed(),
            });
        }
    }
}
