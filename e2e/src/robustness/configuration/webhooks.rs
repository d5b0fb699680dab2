//! The webhooks that the server calls, on loopback.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{ADMISSION, Configuration, Rule, manifest, writes_of};
use crate::error::Error;
use crate::http::serve_json_over_tls;

/// The `clientConfig` of each webhook. They are null if the run needs no webhooks.
#[derive(Debug, Default)]
pub(in crate::robustness) struct Webhooks {
    pub(super) denying: Value,
    pub(super) converting: Value,
    mutating: Value,
    failing: Value,
}

impl Webhooks {
    pub(in crate::robustness) fn start(configuration: &Configuration) -> Result<Self, Error> {
        if !configuration.rules.contains(&Rule::Webhook) {
            return Ok(Self::default());
        }
        let path = if configuration.do_webhooks_close { "close" } else { "" };
        let serve = |respond: fn(&mut Value)| {
            serve_json_over_tls(respond)
                .map(|(url, bundle)| json!({ "url": url + path, "caBundle": bundle }))
        };
        Ok(Self {
            denying: serve(deny)?,
            converting: serve(convert)?,
            mutating: serve(mutate)?,
            failing: serve(fail)?,
        })
    }

    pub(super) fn is_running(&self) -> bool {
        !self.denying.is_null()
    }

    /// The MutatingWebhookConfiguration, if webhooks run. Each webhook selects objects by a label.
    pub(super) fn manifests(&self) -> Option<Value> {
        let of = |label: &str| json!({ "matchLabels": { label: "true" } });
        let webhooks = json!({ "webhooks": [
            webhook("failing", &self.failing, &of("fail"), Some(1)),
            webhook("mutating", &self.mutating, &of("mutate"), None),
        ]});
        self.is_running()
            .then(|| manifest(ADMISSION, "MutatingWebhookConfiguration", "labels", webhooks))
    }
}

/// One entry of a webhook configuration. With `ignored_after`, it has that timeout in seconds and
/// the failure policy `Ignore`.
pub(super) fn webhook(
    name: &str,
    client: &Value,
    selector: &Value,
    ignored_after: Option<u64>,
) -> Value {
    json!({
        "name": format!("{name}.example.com"), "clientConfig": client, "objectSelector": selector,
        "rules": writes_of("*"), "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "failurePolicy": if ignored_after.is_some() { "Ignore" } else { "Fail" },
        "timeoutSeconds": ignored_after.unwrap_or(30),
    })
}

fn deny(review: &mut Value) {
    let uid = review["request"].take()["uid"].take();
    review["response"] =
        json!({ "uid": uid, "allowed": false, "status": { "code": 403, "message": "marked" } });
}

/// Copies the label `step` to `mutated`, which proves that this very write passed the webhook.
fn mutate(review: &mut Value) {
    let request = review["request"].take();
    let step = &request["object"]["metadata"]["labels"]["step"];
    let patch = json!([{ "op": "add", "path": "/metadata/labels/mutated", "value": step }]);
    let patch = STANDARD.encode(patch.to_string());
    review["response"] =
        json!({ "uid": request["uid"], "allowed": true, "patchType": "JSONPatch", "patch": patch });
}

/// Cycles through three behaviours: responding too late, with nonsense, and correctly.
fn fail(review: &mut Value) {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let uid = review["request"].take()["uid"].take();
    review["response"] = json!({ "uid": uid, "allowed": true });
    match CALLS.fetch_add(1, Ordering::Relaxed) % 3 {
        0 => std::thread::sleep(Duration::from_secs(5)),
        1 => *review = json!("nonsense"),
        _ => {}
    }
}

/// Renames `spec.data` of v1 to `spec.entries` of v2, and back.
fn convert(review: &mut Value) {
    let mut request = review["request"].take();
    let version = request["desiredAPIVersion"].take();
    let is_to_v2 = version.as_str().is_some_and(|it| it.ends_with("v2"));
    let (from, to) = if is_to_v2 { ("data", "entries") } else { ("entries", "data") };
    for object in request["objects"].as_array_mut().into_iter().flatten() {
        object["apiVersion"] = version.clone();
        if let Some(Value::Object(spec)) = object.get_mut("spec")
            && let Some(content) = spec.shift_remove(from)
        {
            spec.insert(to.to_owned(), content);
        }
    }
    review["response"] = json!({ "uid": request["uid"], "result": { "status": "Success" } });
    review["response"]["convertedObjects"] = request["objects"].take();
}
