//! Sample CRDs, and the requests that define and apply them.

use std::time::Duration;

use e2e::case::{Body, Call};
use serde_json::{Value, json};

use crate::support::{CRDS, Requests as _, Running, crd};

pub(crate) const WIDGETS: &str = "/apis/example.com/v1/namespaces/default/widgets";
pub(crate) const WAIT: Duration = Duration::from_secs(20);
pub(crate) const TABLE: &str = "application/json;as=Table;v=v1;g=meta.k8s.io";
pub(crate) const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";

impl Running {
    /// Sends a server-side apply for an object in `collection`.
    pub(crate) fn apply(&self, collection: &str, manager: &str, object: &Value) -> (u16, String) {
        let name = object["metadata"]["name"].as_str().unwrap();
        let call = Call::of("PATCH", format!("{collection}/{name}?fieldManager={manager}"))
            .with_header("Content-Type", "application/apply-patch+yaml");
        self.text(&call.with_body(Body::Json(object.clone())))
    }

    pub(crate) fn define(&self, crd: &Value) -> Value {
        let created = self.call_ok("POST", CRDS, crd.clone());
        assert_eq!(created["status"]["conditions"], Value::Null);
        self.established(crd["metadata"]["name"].as_str().unwrap())
    }

    pub(crate) fn established(&self, name: &str) -> Value {
        self.until(&format!("{CRDS}/{name}"), |_, crd| {
            condition(crd, "Established") == "InitialNamesAccepted"
        })
    }
}

/// The reason of a CRD's condition, or an empty string if it is absent.
pub(crate) fn condition<'a>(crd: &'a Value, name: &str) -> &'a str {
    let conditions = crd["status"]["conditions"].as_array().into_iter().flatten();
    let mut named = conditions.filter(|condition| condition["type"] == name);
    named.next().and_then(|condition| condition["reason"].as_str()).unwrap_or_default()
}

pub(crate) fn version(name: &str, spec: &Value) -> Value {
    json!({
        "name": name,
        "served": true,
        "storage": name == "v1",
        "schema": { "openAPIV3Schema": { "type": "object", "properties": {
            "spec": { "type": "object", "properties": spec },
            "status": { "type": "object", "x-kubernetes-preserve-unknown-fields": true },
        } } },
        "subresources": { "status": {} },
    })
}

pub(crate) fn widgets() -> Value {
    let spec = json!({ "size": { "type": "integer" }, "color": { "type": "string" } });
    crd("widgets", "Widget", &[version("v1", &spec)])
}

pub(crate) fn widget(name: &str) -> Value {
    json!({
        "apiVersion": "example.com/v1",
        "kind": "Widget",
        "metadata": { "name": name },
        "spec": { "size": 1 },
    })
}
