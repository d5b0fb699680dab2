//! The service account and root CA controllers: every namespace gets the `default` ServiceAccount
//! and the `kube-root-ca.crt` ConfigMap.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use api::status::Status;
use futures_util::{StreamExt as _, stream};
use serde_json::{Value, json};
use storage::cache::{Freshness, Subscription};

use crate::Client;
use crate::authorization::check_write;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::hot_loops::HotLoops;
use crate::reviewed::ReviewedWrites;
use registry::Subresource;
use registry::objects::{Object, metadata};
use registry::write::UpdatedObject;
use tuning::Tunable;

const FIELD_MANAGER: &str = "kube-controller-manager";
/// The retry interval after failures.
const RETRY: Duration = Duration::from_secs(1);
/// How many namespaces are synced concurrently.
const CONCURRENCY: Tunable = Tunable::new(16);

/// The description annotation of the ConfigMap: key and value.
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
pub(super) fn keep_service_accounts(client: &Client) -> Result<(), Error> {
    let object = json!({ "metadata": { "name": "default" } });
    let default = DefaultObject { plural: "serviceaccounts", object, reconcile: |_, _| None };
    start(client, "serviceaccount", default)
}

/// Ensures that each namespace has the root CA certificate, in PEM.
pub(super) fn publish_root_certificate(client: &Client, pem: &str) -> Result<(), Error> {
    let object = json!({
        "metadata": {
            "name": "kube-root-ca.crt",
            "annotations": { DESCRIPTION: ROOT_CERTIFICATE_DESCRIPTION },
        },
        "data": { "ca.crt": pem },
    });
    let default = DefaultObject { plural: "configmaps", object, reconcile: with_certificate };
    start(client, "root-ca-certificate-publisher", default)
}

/// `data` must hold only the certificate; any non-empty description is accepted.
fn with_certificate(live: &Value, wanted: &Value) -> Option<Value> {
    let described = live["metadata"]["annotations"][DESCRIPTION].as_str().unwrap_or_default();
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

fn start(client: &Client, name: &str, default: DefaultObject) -> Result<(), Error> {
    let controller = Controller {
        namespaces: ResourceClient::find(client, "", "namespaces")?,
        resource_client: ResourceClient::find(client, "", default.plural)?,
        writes: ReviewedWrites::new(client, default.plural),
        default,
        hot_loops: HotLoops::of_optional(name).with_short_pauses(),
    };
    client.spawn(Arc::new(controller).run());
    Ok(())
}

struct Controller {
    namespaces: ResourceClient,
    resource_client: ResourceClient,
    default: DefaultObject,
    hot_loops: HotLoops,
    writes: ReviewedWrites,
}

impl Controller {
    async fn run(self: Arc<Self>) {
        let mut namespaces = self.namespaces.store.cache.subscribe_with_state();
        let mut objects = self.resource_client.store.cache.subscribe_with_state();
        let mut waiting = self.all();
        loop {
            waiting = self.sync(waiting).await;
            let again = async {
                if waiting.is_empty() {
                    std::future::pending::<()>().await;
                } else {
                    tokio::time::sleep(RETRY).await;
                }
            };
            tokio::select! {
                event = namespaces.events.recv() => match event {
                    Some(event) => {
                        waiting.insert(event.current.object.metadata.name.clone());
                    }
                    None => waiting = self.watch_again(&self.namespaces, &mut namespaces),
                },
                event = objects.events.recv() => match event {
                    Some(event) => {
                        let metadata = &event.current.object.metadata;
                        if metadata.name == self.default.name() {
                            waiting.insert(metadata.namespace.clone());
                        }
                    }
                    None => waiting = self.watch_again(&self.resource_client, &mut objects),
                },
                namespace = self.hot_loops.due() => {
                    waiting.insert(namespace);
                }
                due = self.writes.due() => waiting.extend(due),
                () = again => {}
            }
        }
    }

    /// Restarts a watch and returns all namespaces, since events were missed.
    fn watch_again(
        &self,
        resource_client: &ResourceClient,
        watch: &mut Subscription<Object>,
    ) -> BTreeSet<String> {
        *watch = resource_client.store.cache.subscribe_with_state();
        self.all()
    }

    fn all(&self) -> BTreeSet<String> {
        let state = self.namespaces.store.cache.subscribe_with_state().initial;
        let entries = state.iter().flat_map(|list| list.entries.iter());
        entries.map(|entry| entry.object.metadata.name.clone()).collect()
    }

    /// Syncs namespaces; returns those that failed.
    async fn sync(self: &Arc<Self>, namespaces: BTreeSet<String>) -> BTreeSet<String> {
        let synced = namespaces.into_iter().map(|namespace| async {
            let (controller, owned) = (Arc::clone(self), namespace.clone());
            let sync = Box::pin(async move { controller.sync_namespace(&owned).await });
            let name = self.default.name();
            let needs_admission =
                || self.resource_client.needs_admission(&namespace, name, Subresource::NONE);
            match self.writes.run(&namespace, needs_admission, sync).await {
                // The namespace is terminating, or another writer won; either causes an event.
                Ok(()) | Err(Status { code: 403 | 404 | 409, .. }) => None,
                Err(status) => {
                    tracing::error!(%namespace, name, error = status.message, "cannot be kept");
                    Some(namespace)
                }
            }
        });
        let failed: Vec<_> =
            stream::iter(synced).buffer_unordered(CONCURRENCY.get()).collect().await;
        failed.into_iter().flatten().collect()
    }

    async fn sync_namespace(&self, namespace: &str) -> Result<(), Status> {
        let key = self.namespaces.store.resource.key("", namespace);
        let found = self.namespaces.store.cache.get(&key, Freshness::Consistent).await;
        let found = found.map_err(|error| Status::other(error.to_string()))?;
        let Some(found) = found.filter(|it| it.object.metadata.deletion_timestamp.is_none()) else {
            return Ok(());
        };
        let default = &self.default;
        let context = self.resource_client.context(
            FIELD_MANAGER,
            namespace,
            default.name(),
            Subresource::NONE,
        );
        let Some(live) = context.live().await? else {
            check_write(&self.resource_client.client, "create", &context).await?;
            let create = self.resource_client.create_missing(&context, &default.object);
            // A namespace that is created again under its name gets its objects at once.
            let namespace_uid = &found.object.metadata.uid;
            return self.hot_loops.write(&context, namespace_uid, create).await.map(drop);
        };
        let live = live.object.value(&self.resource_client.store.resource);
        if (default.reconcile)(&live, &default.object).is_none() {
            return Ok(());
        }
        check_write(&self.resource_client.client, "update", &context).await?;
        let propose = |live: &Value| {
            let right = (default.reconcile)(live, &default.object);
            let object = right.unwrap_or_else(|| live.clone());
            Ok(UpdatedObject { object, applied: false, uid: None })
        };
        self.hot_loops.write(&context, (), context.update(propose)).await.map(drop)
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
        let right = with_certificate(&live, &wanted()).unwrap();
        assert_eq!(right["data"], json!({ "ca.crt": "c" }));
        assert_eq!(right["metadata"]["annotations"], json!({ "own": "x", DESCRIPTION: "d" }));
        assert_eq!(with_certificate(&right, &wanted()), None);
    }

    #[test]
    fn any_description_is_accepted() {
        let mut live = wanted();
        live["metadata"]["annotations"][DESCRIPTION] = json!("their own");
        assert_eq!(with_certificate(&live, &wanted()), None);
        live["metadata"]["annotations"] = Value::Null;
        assert_eq!(with_certificate(&live, &wanted()), Some(wanted()));
    }
}
