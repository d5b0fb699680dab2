//! A CRD for tests.

#![allow(clippy::unwrap_used, missing_docs, reason = "only tests enable this module")]

use std::sync::Arc;

use features::Release;
#[cfg(test)]
use openapi::resource::Subresource;
use serde_json::{Value, json};

use super::{Compiled, Reviewed};
use crate::resources::Resource;

/// Returns the Widget CRD. Its storage version is `v1`, and `v1beta1` has a different schema.
pub fn definition() -> Value {
    let version = |name: &str, spec: Value| {
        json!({
            "name": name,
            "served": true,
            "storage": name == "v1",
            "schema": { "openAPIV3Schema": { "type": "object", "properties": {
                "spec": { "type": "object", "properties": spec },
                "status": { "type": "object", "properties": {
                    "replicas": { "type": "integer" },
                } },
            } } },
            "additionalPrinterColumns": [
                { "name": "Size", "type": "integer", "jsonPath": ".spec.size" },
            ],
            "subresources": { "status": {}, "scale": {
                "specReplicasPath": ".spec.size",
                "statusReplicasPath": ".status.replicas",
            } },
        })
    };

    let size = json!({ "type": "integer" });
    let names = json!({ "plural": "widgets", "singular": "widget", "kind": "Widget",
        "listKind": "WidgetList", "shortNames": ["wd"] });
    let condition = |name: &str| json!({ "type": name, "status": "True" });

    json!({
        "metadata": { "name": "widgets.example.com", "uid": "u" },
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": names,
            "conversion": { "strategy": "None" },
            "versions": [
                version("v1", json!({ "size": size,
                    "color": { "type": "string", "default": "blue" } })),
                version("v1beta1", json!({ "size": size,
                    "old": { "type": "string", "default": "yes" } })),
            ],
        },
        "status": {
            "acceptedNames": names,
            "conditions": [condition("NamesAccepted"), condition("Established")],
            "storedVersions": ["v1"],
        },
    })
}

/// The storage version of widgets.
pub fn widgets() -> Arc<Resource> {
    Arc::clone(Compiled::new(&definition(), Release::default()).unwrap().stored())
}

/// Returns a converter for version `v1` of widgets that calls the webhook in `client_config`.
pub fn reviewed(client_config: &Value) -> Arc<Reviewed> {
    let mut crd = definition();
    crd["spec"]["conversion"] = json!({ "strategy": "Webhook", "webhook": {
        "clientConfig": client_config, "conversionReviewVersions": ["v1"] } });
    let compiled = Compiled::new(&crd, Release::default()).unwrap();
    Arc::clone(compiled.stored().reviewed.as_ref().unwrap())
}

#[cfg(test)]
pub(crate) fn subresource_names(subresources: &[Subresource]) -> Vec<&str> {
    subresources.iter().map(|subresource| subresource.name.as_str()).collect()
}
