//! A mutating and a validating webhook that match every request, and record the AdmissionReviews.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use crate::case::Call;
use crate::error::Error;
use crate::http::serve_json_over_tls;

pub(super) const PHASES: [&str; 2] = ["mutating", "validating"];

#[derive(Default)]
struct WebhookState {
    /// The JSON patch that the mutating webhook returns, or null for none.
    patch: Value,
    reviews: Vec<(&'static str, Value)>,
}

#[derive(Clone, Default)]
pub(super) struct Webhooks(Arc<Mutex<WebhookState>>);

impl Webhooks {
    /// Starts the webhook of a phase on loopback, and returns the request that configures it.
    pub(super) fn start(&self, phase: &'static str) -> Result<Call, Error> {
        let current = Arc::clone(&self.0);
        let (url, ca_bundle) =
            serve_json_over_tls(move |review| current.lock().respond(phase, review))?;
        let body = json!({"metadata": {"name": "all"}, "webhooks": [{
            "name": "all.example.com",
            "clientConfig": {"url": url, "caBundle": ca_bundle},
            "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*/*"]}],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "timeoutSeconds": 30,
        }]});
        let path = format!("/apis/admissionregistration.k8s.io/v1/{phase}webhookconfigurations");
        Ok(Call::json("POST", path, &body))
    }

    /// Runs `send`, and also returns the reviews that it caused, by their position and phase.
    pub(super) fn during<T>(
        &self,
        patch: &Value,
        send: impl FnOnce() -> T,
    ) -> (T, Map<String, Value>) {
        *self.0.lock() = WebhookState { patch: patch.clone(), reviews: Vec::new() };
        let sent = send();
        let reviews = std::mem::take(&mut self.0.lock().reviews).into_iter().zip(1..);
        (sent, reviews.map(|((phase, review), at)| (format!("{at}-{phase}"), review)).collect())
    }
}

impl WebhookState {
    fn respond(&mut self, phase: &'static str, review: &mut Value) {
        let mut request = review["request"].take();
        review["response"] = json!({"uid": request["uid"].take(), "allowed": true});
        // Ignore the writes of the server's own controllers, which can come at any time.
        if request["userInfo"]["username"] != "admin" {
            return;
        }
        if phase == "mutating" && !self.patch.is_null() {
            review["response"]["patchType"] = json!("JSONPatch");
            review["response"]["patch"] = json!(STANDARD.encode(self.patch.to_string()));
        }
        // kube-apiserver repeats a review whenever it retries with an object from its cache.
        let seen = (phase, request);
        if !self.reviews.contains(&seen) {
            self.reviews.push(seen);
        }
    }
}
