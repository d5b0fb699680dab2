//! Removes the protection finalizer from terminating PVCs, PVs and VolumeAttributesClasses once
//! they are unused. The StorageObjectInUseProtection admission plugin adds it.

use std::time::Duration;

use serde_json::{Value, json};
use storage::EventKind;
use storage::cache::{Event, Freshness};

use crate::Client;
use crate::client::ResourceClient;
use crate::informer::{Informer, InformerEvent};
use registry::Subresource;
use registry::objects::{Object, ObjectStore, metadata};
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-controller-manager";
/// The retry interval after failures.
const RETRY: Duration = Duration::from_secs(1);

/// A protected resource, its finalizer and its in-use check.
struct Protected {
    group: &'static str,
    plural: &'static str,
    finalizer: &'static str,
    in_use: fn(&Client, &Value) -> bool,
}

const CLAIMS: Protected = Protected {
    group: "",
    plural: "persistentvolumeclaims",
    finalizer: "kubernetes.io/pvc-protection",
    in_use: |client, claim| {
        let namespace = metadata::text(claim, "namespace");
        let served = client.served();
        let Some(pods) = served.stores.find("", "pods") else { return false };
        let prefix = format!("{}{namespace}/", pods.resource.key_prefix());
        let list = pods.cache.peek_list();
        list.below(&prefix)
            .iter()
            .any(|pod| uses(&pod.object.value(&pods.resource), metadata::text(claim, "name")))
    },
};

const VOLUMES: Protected = Protected {
    group: "",
    plural: "persistentvolumes",
    finalizer: "kubernetes.io/pv-protection",
    in_use: |_, volume| volume["status"]["phase"] == "Bound",
};

const CLASSES: Protected = Protected {
    group: "storage.k8s.io",
    plural: "volumeattributesclasses",
    finalizer: "kubernetes.io/vac-protection",
    in_use: |client, class| {
        let (served, name) = (client.served(), metadata::text(class, "name"));
        ["persistentvolumeclaims", "persistentvolumes"].iter().any(|plural| {
            let Some(store) = served.stores.find("", plural) else { return false };
            let list = store.cache.peek_list();
            list.below(store.resource.key_prefix())
                .iter()
                .any(|entry| has_class(&entry.object.value(&store.resource), name))
        })
    },
};

/// Starts the PVC protection controller.
pub(super) fn release_claims(client: &Client) -> Result<(), String> {
    start(client, &CLAIMS, |store| is_one_of(store, &["persistentvolumeclaims", "pods"]))
}

/// Starts the PV protection controller.
pub(super) fn release_volumes(client: &Client) -> Result<(), String> {
    start(client, &VOLUMES, |store| is_one_of(store, &["persistentvolumes"]))
}

/// Starts the VolumeAttributesClass protection controller.
pub(super) fn release_classes(client: &Client) -> Result<(), String> {
    start(client, &CLASSES, |store| {
        let class = store.resource.kind.group == CLASSES.group
            && store.resource.described.plural == CLASSES.plural;
        class || is_one_of(store, &["persistentvolumeclaims", "persistentvolumes"])
    })
}

fn is_one_of(store: &ObjectStore, plurals: &[&str]) -> bool {
    store.resource.kind.group.is_empty() && plurals.contains(&&*store.resource.described.plural)
}

fn start(
    client: &Client,
    protected: &'static Protected,
    follows: fn(&ObjectStore) -> bool,
) -> Result<(), String> {
    let resource_client = ResourceClient::find(client, protected.group, "v1", protected.plural)?;
    let mut informer = Informer::new(client, follows);
    client.spawn(async move {
        informer.catch_up();
        loop {
            let failed = match pass(&resource_client, protected).await {
                Ok(()) => false,
                Err(error) => {
                    tracing::error!(%error, plural = protected.plural, "cannot be let go");
                    true
                }
            };
            let again = async {
                if !failed {
                    std::future::pending::<()>().await;
                }
                tokio::time::sleep(RETRY).await;
            };
            tokio::select! {
                () = matters(&mut informer) => {}
                () = again => {}
            }
        }
    });
    Ok(())
}

/// Waits for an event that may release an object.
async fn matters(informer: &mut Informer) {
    loop {
        match informer.next().await {
            InformerEvent::Changed(_, event) if !may_release(&event) => {}
            _ => break,
        }
    }
    while informer.next_ready().is_some() {}
}

/// Any deletion or update may: a pod may have terminated, or a volume become unbound.
fn may_release(event: &Event<Object>) -> bool {
    event.kind == EventKind::Delete || event.previous.is_some()
}

async fn pass(resource_client: &ResourceClient, protected: &Protected) -> Result<(), String> {
    let list =
        resource_client.store.cache.list(Freshness::Consistent).await.map_err(|e| e.to_string())?;
    let held = list.entries.iter().filter(|entry| {
        let metadata = &entry.object.metadata;
        metadata.deletion_timestamp.is_some()
            && metadata.finalizers.iter().any(|finalizer| finalizer == protected.finalizer)
    });
    for entry in held {
        let object = entry.object.value(&resource_client.store.resource);
        if !(protected.in_use)(&resource_client.client, &object) {
            release(resource_client, protected, &object).await?;
        }
    }
    Ok(())
}

async fn release(
    resource_client: &ResourceClient,
    protected: &Protected,
    object: &Value,
) -> Result<(), String> {
    let of = |field| metadata::text(object, field);
    let context =
        resource_client.context(FIELD_MANAGER, of("namespace"), of("name"), Subresource::NONE);
    let propose = |live: &Value| {
        let mut finalizers = metadata::finalizers(live);
        finalizers.retain(|finalizer| finalizer != protected.finalizer);
        let left = if finalizers.is_empty() { Value::Null } else { json!(finalizers) };
        let mut changed = live.clone();
        metadata::set(&mut changed, "finalizers", left);
        Ok(UpdatedObject { object: changed, applied: false, uid: metadata::uid(object) })
    };
    match context.update(propose).await {
        Ok(_) => Ok(()),
        // Deleted or recreated meanwhile, which causes its own event.
        Err(status) if status.code == 404 || status.code == 409 => Ok(()),
        Err(status) => Err(status.message),
    }
}

/// Whether a class is the requested, current or target class of a claim or volume.
fn has_class(object: &Value, class: &str) -> bool {
    let status = &object["status"];
    let named = [
        &object["spec"]["volumeAttributesClassName"],
        &status["currentVolumeAttributesClassName"],
        &status["modifyVolumeStatus"]["targetVolumeAttributesClassName"],
    ];
    named.into_iter().any(|name| name == class)
}

/// Whether a pod uses a claim. An unscheduled pod does not, and will not be started.
fn uses(pod: &Value, claim: &str) -> bool {
    let name = metadata::text(pod, "name");
    let on_node = pod["spec"]["nodeName"].as_str().is_some_and(|node| !node.is_empty());
    let ended = matches!(pod["status"]["phase"].as_str(), Some("Failed" | "Succeeded"));
    let volumes = pod["spec"]["volumes"].as_array();
    on_node
        && volumes.into_iter().flatten().any(|volume| {
            let own = !ended && volume["ephemeral"].is_object();
            let made = volume["name"].as_str().map(|volume| format!("{name}-{volume}"));
            volume["persistentVolumeClaim"]["claimName"] == claim
                || (own && made.as_deref() == Some(claim))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_current_and_target_classes_are_in_use() {
        let status = json!({ "currentVolumeAttributesClassName": "was",
            "modifyVolumeStatus": { "targetVolumeAttributesClassName": "will" } });
        let claim = json!({ "spec": { "volumeAttributesClassName": "is" }, "status": status });
        assert!(["was", "is", "will"].iter().all(|class| has_class(&claim, class)));
        assert!(!has_class(&claim, "other") && !has_class(&json!({}), "is"));
    }

    #[test]
    fn only_pods_on_a_node_use_claims() {
        let mut pod = json!({ "metadata": { "name": "p" }, "spec": { "volumes": [
            { "name": "a", "persistentVolumeClaim": { "claimName": "c" } },
            { "name": "b", "ephemeral": {} },
        ] } });
        assert!(!uses(&pod, "c"));
        pod["spec"]["nodeName"] = json!("n");
        assert!(uses(&pod, "c") && uses(&pod, "p-b") && !uses(&pod, "other"));
        pod["status"] = json!({ "phase": "Succeeded" });
        assert!(uses(&pod, "c") && !uses(&pod, "p-b"));
    }
}
