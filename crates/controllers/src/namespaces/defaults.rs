//! The service account and root CA controllers: every namespace that is not terminating gets the
//! `default` ServiceAccount and the `kube-root-ca.crt` ConfigMap.

use std::sync::Arc;

use api::json::Fields as _;
use serde_json::{Value, json};
use storage::cache::Freshness;

use crate::Client;
use crate::client::ResourceClient;
use crate::client::write::Write;
use crate::error::Error;
use crate::informer::{InformerEvent, holds};
use crate::runtime::{self, Attempt, Failure, Options, Outcome, Queue, Reconciler, Reconciling};
use registry::Subresource;
use registry::objects::{ObjectStore, metadata};
use tuning::Tunable;

const FIELD_MANAGER: &str = "kube-controller-manager";
/// How many namespaces are synced concurrently.
const CONCURRENCY: Tunable = Tunable::new(16);

/// The key of the ConfigMap's description annotation.
const DESCRIPTION: &str = "kubernetes.io/description";
const ROOT_CERTIFICATE_DESCRIPTION: &str = "Contains a CA bundle that can be used to verify the kube-apiserver when using internal \
     endpoints such as the internal service IP or kubernetes.default.svc. No other usage is \
     guaranteed across distributions of Kubernetes clusters.";

/// An object that each namespace has.
struct DefaultObject {
    plural: &'static str,
    object: Value,
    /// Returns the corrected object; `None` if it is already correct.
    reconcile: fn(live: &Value, wanted: &Value) -> Option<Value>,
}

impl DefaultObject {
    fn name(&self) -> &str {
        metadata::text(&self.object, "name")
    }
}

/// Ensures that each namespace has a `default` service account.
pub(crate) fn keep_service_accounts(client: &Client) -> Result<(), Error> {
    let object = json!({ "metadata": { "name": "default" } });
    let default = DefaultObject { plural: "serviceaccounts", object, reconcile: |_, _| None };
    let watches = |it: &ObjectStore| is_namespaces(it) || holds(it, "", "serviceaccounts");
    start(client, Options::new("serviceaccount", watches), default)
}

/// Ensures that each namespace has the root CA certificate, in PEM.
pub(crate) fn publish_root_certificate(client: &Client, pem: &str) -> Result<(), Error> {
    let object = json!({
        "metadata": {
            "name": "kube-root-ca.crt",
            "annotations": { DESCRIPTION: ROOT_CERTIFICATE_DESCRIPTION },
        },
        "data": { "ca.crt": pem },
    });
    let default = DefaultObject { plural: "configmaps", object, reconcile: corrected_config_map };
    let watches = |it: &ObjectStore| is_namespaces(it) || holds(it, "", "configmaps");
    start(client, Options::new("root-ca-certificate-publisher", watches), default)
}

/// Returns the corrected ConfigMap, or `None` if it is correct: its `data` holds only the
/// certificate, and it has any non-empty description.
fn corrected_config_map(live: &Value, wanted: &Value) -> Option<Value> {
    let described = live["metadata"]["annotations"].text(DESCRIPTION);
    if live["data"] == wanted["data"] && !described.is_empty() {
        return None;
    }
    let mut object = live.clone();
    object["data"] = wanted["data"].clone();
    let mut annotations = object["metadata"]["annotations"].take();
    if !annotations.is_object() {
        annotations = json!({});
    }
    annotations[DESCRIPTION] = wanted["metadata"]["annotations"][DESCRIPTION].clone();
    metadata::set(&mut object, "annotations", annotations);
    Some(object)
}

fn is_namespaces(store: &ObjectStore) -> bool {
    holds(store, "", "namespaces")
}

fn start(client: &Client, options: Options, default: DefaultObject) -> Result<(), Error> {
    let controller = Controller {
        namespaces: ResourceClient::find(client, "", "namespaces")?.store,
        objects: ResourceClient::find(client, "", default.plural)?,
        default,
    };
    let options = Options { concurrency: CONCURRENCY.get(), ..options.with_short_pauses() };
    runtime::start(client, options, Arc::new(controller));
    Ok(())
}

struct Controller {
    namespaces: Arc<ObjectStore>,
    objects: ResourceClient,
    default: DefaultObject,
}

impl Reconciler for Controller {
    fn observe(&self, event: &InformerEvent, queue: &Queue) {
        let InformerEvent::Changed(store, event) = event else {
            // After a relist, check every namespace, because a deletion may have been missed.
            let all = self.namespaces.cache.peek_list();
            for entry in all.entries.iter() {
                queue.add(&entry.object.metadata.name);
            }
            return;
        };
        let metadata = &event.current.object.metadata;
        if is_namespaces(store) {
            // A namespace must not inherit the back-off of an earlier one with its name.
            queue.resume(&metadata.name);
        } else if metadata.name == self.default.name() {
            queue.add(&metadata.namespace);
        }
    }

    fn reconcile<'a>(&'a self, namespace: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move { self.sync(namespace, attempt).await.map(|()| Outcome::Done) })
    }
}

impl Controller {
    async fn sync(&self, namespace: &str, attempt: &Attempt<'_>) -> Result<(), Failure> {
        let Self { namespaces, objects, default } = self;
        let key = namespaces.resource.key("", namespace);
        let found = namespaces.cache.get(&key, Freshness::Consistent).await?;
        let Some(found) = found.filter(|it| it.object.metadata.deletion_timestamp.is_none()) else {
            return Ok(());
        };

        let context = objects.context(FIELD_MANAGER, namespace, default.name(), Subresource::NONE);
        let Some(live) = context.live().await? else {
            // The uid keeps a recreated namespace from looking like a hot loop, which would delay
            // its default objects.
            let namespace_uid = &found.object.metadata.uid;
            let create = attempt.restore(&context, namespace_uid, Write::Create(&default.object));
            return objects.client.rules.early.skip_for(("Namespace", namespace), create).await;
        };

        let corrected = |live: &Value| (default.reconcile)(live, &default.object);
        if corrected(&live.object.value(context.resource)).is_none() {
            return Ok(());
        }
        attempt.restore(&context, (), Write::Correct(&corrected)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted() -> Value {
        json!({ "metadata": { "annotations": { DESCRIPTION: "d" } }, "data": { "ca.crt": "c" } })
    }

    #[test]
    fn changed_certificate_is_restored_and_annotations_are_kept() {
        let live = json!({ "metadata": { "annotations": { "own": "x" } }, "data": { "a": "b" } });
        let right = corrected_config_map(&live, &wanted()).unwrap();
        assert_eq!(right["data"], json!({ "ca.crt": "c" }));
        assert_eq!(right["metadata"]["annotations"], json!({ "own": "x", DESCRIPTION: "d" }));
        assert_eq!(corrected_config_map(&right, &wanted()), None);
    }

    #[test]
    fn any_description_is_accepted() {
        let mut live = wanted();
        live["metadata"]["annotations"][DESCRIPTION] = json!("their own");
        assert_eq!(corrected_config_map(&live, &wanted()), None);
        live["metadata"]["annotations"] = Value::Null;
        assert_eq!(corrected_config_map(&live, &wanted()), Some(wanted()));
    }
}
