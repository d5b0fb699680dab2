//! CRD conversion webhooks: sends ConversionReviews and checks the responses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use custom::Schema;
use custom::definition;
use patch::go_text;
use serde_json::{Value, json};
use validation::object_meta::{self, Metadata, NameRule};

use super::decode;
use crate::resources::GroupVersionKind;
use codec::json as text;
use https::webhook::{ConfigError, Services, Webhook};

/// How long a webhook may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A conversion that failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("conversion webhook for {kind} failed: {why}")]
pub struct ReviewError {
    kind: GroupVersionKind,
    why: String,
}

/// A version of a custom resource that a webhook converts.
#[derive(Debug)]
pub struct Reviewed {
    webhook: ConversionWebhook,
    review_version: String,
    pub(super) served: VersionSchema,
    pub(super) stored: VersionSchema,
    /// All versions of the CRD: objects may be stored in any.
    all: Vec<VersionSchema>,
}

const V1: &str = "apiextensions.k8s.io/v1";

/// A CRD version and its schema.
#[derive(Debug, Clone)]
pub(super) struct VersionSchema {
    pub(super) api_version: String,
    pub(super) schema: Arc<Schema>,
    pub(super) scale: Option<definition::Scale>,
}

/// A CRD's conversion webhook, or the configuration error that each call returns.
pub(super) type ConversionWebhook = Arc<Result<Webhook, ConfigError>>;

pub(super) fn webhook(config: &definition::Webhook) -> ConversionWebhook {
    Arc::new(Webhook::new(&config.client_config, TIMEOUT))
}

impl Reviewed {
    pub(super) fn new(
        webhook: &ConversionWebhook,
        config: &definition::Webhook,
        served: VersionSchema,
        stored: VersionSchema,
        all: Vec<VersionSchema>,
    ) -> Self {
        // ConversionReview has the same fields in both versions.
        let known = ["v1", "v1beta1"];
        let mut versions = config.review_versions.iter();
        let version = versions.find(|version| known.contains(&version.as_str()));
        let version = version.map_or("v1", String::as_str);
        Self {
            webhook: Arc::clone(webhook),
            review_version: format!("apiextensions.k8s.io/{version}"),
            served,
            stored,
            all,
        }
    }

    /// Converts stored objects, which may be of any version, to the served version.
    ///
    /// # Errors
    ///
    /// `ReviewError`
    pub async fn to_served(
        &self,
        services: &dyn Services,
        mut objects: Vec<Value>,
    ) -> Result<Vec<Value>, ReviewError> {
        // Apply the defaults of the version that an object is stored in, not the served one.
        for object in &mut objects {
            let mut versions = self.all.iter();
            if let Some(own) = versions.find(|version| object["apiVersion"] == *version.api_version)
            {
                own.schema.apply_defaults(object);
            }
        }
        self.convert(services, objects, &self.served).await
    }

    /// Converts a whole or partial object to the served version, without defaulting.
    ///
    /// # Errors
    ///
    /// `ReviewError`
    pub async fn only_converted(
        &self,
        services: &dyn Services,
        object: Value,
    ) -> Result<Value, ReviewError> {
        Ok(self.convert(services, vec![object], &self.served).await?.pop().unwrap_or_default())
    }

    /// Converts to any version of the CRD, served or not, without pruning.
    pub(crate) async fn to_version(
        &self,
        services: &dyn Services,
        object: Value,
        api_version: &str,
    ) -> Result<Value, ReviewError> {
        let sent = [object];
        let converted = self.call_webhook(services, &sent, api_version).await;
        Ok(converted
            .map_err(|why| ReviewError { kind: kind_of(&sent), why })?
            .pop()
            .unwrap_or_default())
    }

    /// Converts an object to the storage version.
    ///
    /// # Errors
    ///
    /// `ReviewError`
    pub async fn to_stored(
        &self,
        services: &dyn Services,
        object: Value,
    ) -> Result<Value, ReviewError> {
        let mut stored = self.convert(services, vec![object], &self.stored).await?;
        Ok(stored.pop().unwrap_or_default())
    }

    /// Calls the webhook once per source version.
    async fn convert(
        &self,
        services: &dyn Services,
        mut objects: Vec<Value>,
        wanted: &VersionSchema,
    ) -> Result<Vec<Value>, ReviewError> {
        let mut others: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, object) in objects.iter().enumerate() {
            let api_version = object["apiVersion"].as_str().unwrap_or_default();
            if api_version != wanted.api_version {
                others.entry(api_version.to_owned()).or_default().push(index);
            }
        }
        for indexes in others.values() {
            let sent: Vec<Value> = indexes.iter().map(|index| objects[*index].clone()).collect();
            let converted = self.call_webhook(services, &sent, &wanted.api_version).await;
            let converted = converted.map_err(|why| ReviewError { kind: kind_of(&sent), why })?;
            for (index, object) in indexes.iter().zip(converted) {
                objects[*index] = object;
            }
        }
        for object in &mut objects {
            wanted.schema.coerce(object);
            decode::drop_empty_metadata(object);
            decode::whole_floats_to_integers(object);
        }
        Ok(objects)
    }

    async fn call_webhook(
        &self,
        services: &dyn Services,
        objects: &[Value],
        wanted: &str,
    ) -> Result<Vec<Value>, String> {
        let webhook = self.webhook.as_ref().as_ref().map_err(ToString::to_string)?;
        let uid = uuid::Uuid::new_v4().to_string();
        let review = json!({
            "kind": "ConversionReview",
            "apiVersion": self.review_version,
            "request": { "uid": uid, "desiredAPIVersion": wanted, "objects": objects },
        });
        let reply = webhook.call(services, text::to_vec(&review).into()).await;
        let reply = reply.map_err(|error| error.to_string())?;
        let reply = https::webhook::decode(&reply)?;
        if self.review_version == V1 {
            check_v1(&reply, &uid)?;
        }
        converted(reply, objects, wanted)
    }
}

fn kind_of(objects: &[Value]) -> GroupVersionKind {
    let text = |member: &str| {
        let first = objects.first().and_then(|object| object[member].as_str());
        first.unwrap_or_default().to_owned()
    };
    let api_version = text("apiVersion");
    let (group, version) = api_version.split_once('/').unwrap_or(("", &api_version));
    GroupVersionKind::new(group, version, &text("kind"))
}

/// Checks the type and the uid of a response. kube-apiserver checks neither in `v1beta1`.
fn check_v1(reply: &Value, uid: &str) -> Result<(), String> {
    if reply["apiVersion"] != V1 || reply["kind"] != "ConversionReview" {
        let given = kind_of(std::slice::from_ref(reply));
        return Err(format!(
            "expected webhook response of {V1}, Kind=ConversionReview, got {given}"
        ));
    }
    match reply["response"]["uid"].as_str().unwrap_or_default() {
        given if given == uid => Ok(()),
        given => Err(format!("expected response.uid={uid:?}, got {given:?}")),
    }
}

/// The converted objects of a response. In metadata, only labels and annotations may change.
fn converted(mut reply: Value, sent: &[Value], wanted: &str) -> Result<Vec<Value>, String> {
    let mut response = reply.get_mut("response").map(Value::take).unwrap_or_default();
    if response["result"]["status"] != "Success" {
        let why = response["result"]["message"].as_str().filter(|why| !why.is_empty());
        let status = response["result"]["status"].as_str().unwrap_or_default();
        return Err(why.map_or_else(
            || format!("response.result.status was '{status}', not 'Success'"),
            str::to_owned,
        ));
    }
    let Value::Array(objects) = response["convertedObjects"].take() else {
        return Err("response.convertedObjects is no list".to_owned());
    };
    if objects.len() != sent.len() {
        return Err(format!("expected {} converted objects, got {}", sent.len(), objects.len()));
    }
    let pairs = objects.into_iter().zip(sent).enumerate();
    pairs
        .map(|(index, (object, original))| {
            restored(object, original, wanted)
                .map_err(|why| format!("invalid converted object at index {index}: {why}"))
        })
        .collect()
}

/// Validates the labels or annotations that a webhook changed.
fn check_changed(field: &str, value: &Value) -> Result<(), String> {
    let Value::Object(entries) = value else {
        let found = go_text::type_name(value);
        return Err(format!("invalid metadata.{field} of type {found} in converted object"));
    };
    if let Some((key, other)) = entries.iter().find(|(_, value)| !value.is_string()) {
        let found = go_text::type_name(other);
        return Err(format!(
            "metadata.{field}[{key}] must be a string, but is {found} in converted object"
        ));
    }
    let alone = json!({ "metadata": { "name": "any", field: value } });
    let errors = object_meta::validate(&Metadata::of(&alone), NameRule::PathSegment);
    errors.aggregate().map_or(Ok(()), Err)
}

fn restored(mut object: Value, original: &Value, wanted: &str) -> Result<Value, String> {
    for (member, expected) in [("apiVersion", json!(wanted)), ("kind", original["kind"].clone())] {
        if object[member] != expected {
            return Err(format!("expected {member} {expected}, got {}", object[member]));
        }
    }
    for member in ["name", "namespace", "uid"] {
        let (before, after) = (&original["metadata"][member], &object["metadata"][member]);
        if before != after {
            return Err(format!("metadata.{member} changed from {before} to {after}"));
        }
    }
    let changed = object["metadata"].take();
    let mut metadata = original["metadata"].clone();
    for member in ["labels", "annotations"] {
        match changed.get(member).filter(|value| !value.is_null()) {
            Some(value) if *value == metadata[member] => {}
            Some(value) => {
                check_changed(member, value)?;
                metadata[member] = value.clone();
            }
            None => {
                if let Value::Object(fields) = &mut metadata {
                    fields.shift_remove(member);
                }
            }
        }
    }
    object["metadata"] = metadata;
    Ok(object)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::custom::testing::reviewed;
    use https::webhook::testing::{Answering, NoServices};

    fn widget(version: &str, name: &str) -> Value {
        json!({
            "apiVersion": format!("example.com/{version}"),
            "kind": "Widget",
            "metadata": { "name": name, "namespace": "default", "finalizers": ["a/b"] },
            "spec": { "size": 1 },
        })
    }

    /// Records the source version in a label, and drops finalizers, which a webhook must not.
    fn convert(sent: &Value) -> Value {
        let request = &sent["request"];
        let objects = request["objects"].as_array().unwrap().iter().map(|object| {
            let mut object = object.clone();
            let metadata = json!({ "name": object["metadata"]["name"], "namespace": "default",
                "labels": { "from": object["apiVersion"].as_str().unwrap().replace('/', "-") } });
            object["metadata"] = metadata;
            object["apiVersion"] = request["desiredAPIVersion"].clone();
            object["spec"]["unknown"] = json!(true);
            object["spec"]["size"] = json!(1.0);
            object["status"] = Value::Null;
            object
        });
        json!({ "apiVersion": V1, "kind": "ConversionReview", "response": {
            "uid": request["uid"],
            "result": { "status": "Success" },
            "convertedObjects": objects.collect::<Vec<_>>(),
        } })
    }

    #[tokio::test]
    async fn objects_of_other_versions_are_converted_and_pruned_but_get_no_defaults() {
        let webhook = Answering::start(|sent| convert(&sent)).await;
        let reviewed = reviewed(&webhook.client_config());
        let stored = vec![widget("v1beta1", "a"), widget("v1", "b"), widget("v1alpha1", "c")];
        let served = reviewed.to_served(&NoServices, stored).await.unwrap();
        for (object, label) in
            served.iter().zip(["example.com-v1beta1", "", "example.com-v1alpha1"])
        {
            assert_eq!(object["apiVersion"], "example.com/v1");
            assert_eq!(object["metadata"]["finalizers"], json!(["a/b"]));
            assert_eq!(object["metadata"]["labels"]["from"].as_str().unwrap_or_default(), label);
            let spec = if label.is_empty() {
                json!({ "size": 1, "color": "blue" })
            } else {
                json!({ "size": 1 })
            };
            assert_eq!(object["spec"], spec);
            assert_eq!(object.get("status"), None);
        }
    }

    #[tokio::test]
    async fn a_webhook_failure_is_reported_with_the_kind() {
        let webhook = Answering::start(|sent| {
            json!({ "apiVersion": V1, "kind": "ConversionReview", "response": {
                "uid": sent["request"]["uid"],
                "result": { "status": "Failed", "message": "no way" } } })
        })
        .await;
        let reviewed = reviewed(&webhook.client_config());
        let error =
            reviewed.to_served(&NoServices, vec![widget("v1beta1", "a")]).await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "conversion webhook for example.com/v1beta1, Kind=Widget failed: no way"
        );
        assert!(reviewed.to_served(&NoServices, vec![widget("v1", "a")]).await.is_ok());
    }

    #[test]
    fn a_v1_response_needs_its_type_and_uid() {
        let mut reply = json!({ "response": { "uid": "u" } });
        assert!(check_v1(&reply, "u").unwrap_err().starts_with("expected webhook response of"));
        (reply["apiVersion"], reply["kind"]) = (V1.into(), "ConversionReview".into());
        assert_eq!(check_v1(&reply, "u"), Ok(()));
        assert_eq!(check_v1(&reply, "v").unwrap_err(), r#"expected response.uid="v", got "u""#);
    }

    #[test]
    fn nothing_but_labels_and_annotations_may_change_in_metadata() {
        let original = widget("v1beta1", "a");
        let reply = |change: &dyn Fn(&mut Value)| {
            let mut object = widget("v1", "a");
            change(&mut object);
            let reply = json!({ "response": { "uid": "u", "result": { "status": "Success" },
                "convertedObjects": [object] } });
            converted(reply, std::slice::from_ref(&original), "example.com/v1")
        };
        assert!(reply(&|_| {}).is_ok());
        for (wrong, why) in [
            (
                json!({ "metadata": { "name": "b", "namespace": "default" } }),
                "metadata.name changed",
            ),
            (json!({ "apiVersion": "example.com/v2" }), "expected apiVersion"),
            (json!({ "kind": "Gadget" }), "expected kind"),
        ] {
            let change = |object: &mut Value| {
                for (member, value) in wrong.as_object().unwrap() {
                    object[member] = value.clone();
                }
            };
            let error = reply(&change).unwrap_err();
            assert!(error.starts_with("invalid converted object at index 0: "), "{error}");
            assert!(error.contains(why), "{error}");
        }
        let none = json!({ "response": { "uid": "u", "result": { "status": "Success" },
            "convertedObjects": [] } });
        let sent = std::slice::from_ref(&original);
        let error = converted(none, sent, "example.com/v1").unwrap_err();
        assert_eq!(error, "expected 1 converted objects, got 0");
        assert!(converted(json!({}), sent, "example.com/v1").is_err());
    }
}
