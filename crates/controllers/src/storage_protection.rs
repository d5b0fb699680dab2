//! Removes the protection finalizer from terminating PVCs, PVs, VolumeAttributesClasses and PodGroups
//! once they are unused. The admission plugins StorageObjectInUseProtection and PodGroupProtection add it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::status::Status;
use serde_json::{Value, json};
use storage::EventKind;
use storage::cache::{Event, Freshness};
use tokio::time::Instant;

use crate::Client;
use crate::authorization::check_write;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::informer::{Informer, InformerEvent};
use crate::isolation::unless_rejected;
use crate::pause::pause_after;
use crate::preferred::PreferredClient;
use crate::reviewed::ReviewedWrites;
use registry::internal::own_writes::write_needs_admission;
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
    /// The names of its objects that are in use in a namespace, or in the cluster.
    used: fn(&Client, &str) -> BTreeSet<String>,
    /// Whether an object says by itself that it is in use.
    is_bound: fn(&Value) -> bool,
}

const CLAIMS: Protected = Protected {
    group: "",
    plural: "persistentvolumeclaims",
    finalizer: "kubernetes.io/pvc-protection",
    used: |client, namespace| named_by(client, "pods", namespace, used_claims),
    is_bound: |_| false,
};

const VOLUMES: Protected = Protected {
    group: "",
    plural: "persistentvolumes",
    finalizer: "kubernetes.io/pv-protection",
    used: |_, _| BTreeSet::new(),
    is_bound: |volume| volume["status"]["phase"] == "Bound",
};

const CLASSES: Protected = Protected {
    group: "storage.k8s.io",
    plural: "volumeattributesclasses",
    finalizer: "kubernetes.io/vac-protection",
    used: |client, _| {
        let users = ["persistentvolumeclaims", "persistentvolumes"].into_iter();
        users.flat_map(|plural| named_by(client, plural, "", classes)).collect()
    },
    is_bound: |_| false,
};

const POD_GROUPS: Protected = Protected {
    group: "scheduling.k8s.io",
    plural: "podgroups",
    finalizer: "scheduling.k8s.io/podgroup-protection",
    used: |client, namespace| named_by(client, "pods", namespace, used_group),
    is_bound: |_| false,
};

/// The names in the objects of a core resource, in a namespace or, if that is empty, in all.
fn named_by(
    client: &Client,
    plural: &str,
    namespace: &str,
    names: fn(&Value) -> Vec<String>,
) -> BTreeSet<String> {
    let served = client.served();
    let Some(store) = served.stores.find("", plural) else { return BTreeSet::new() };
    store
        .peek_in(namespace)
        .iter()
        .flat_map(|entry| names(&entry.object.value(&store.resource)))
        .collect()
}

/// Starts the PVC protection controller.
pub(super) fn release_claims(client: &Client) {
    start(client, &CLAIMS, |store| is_one_of(store, &["persistentvolumeclaims", "pods"]));
}

/// Starts the PV protection controller.
pub(super) fn release_volumes(client: &Client) {
    start(client, &VOLUMES, |store| is_one_of(store, &["persistentvolumes"]));
}

/// Starts the VolumeAttributesClass protection controller.
pub(super) fn release_classes(client: &Client) {
    start(client, &CLASSES, |store| {
        let class = store.resource.kind.group == CLASSES.group
            && store.resource.described.plural == CLASSES.plural;
        class || is_one_of(store, &["persistentvolumeclaims", "persistentvolumes"])
    });
}

/// Starts the PodGroup protection controller.
pub(super) fn release_pod_groups(client: &Client) {
    start(client, &POD_GROUPS, |store| {
        let is_group = store.resource.kind.group == POD_GROUPS.group
            && store.resource.described.plural == POD_GROUPS.plural;
        is_group || is_one_of(store, &["pods"])
    });
}

fn is_one_of(store: &ObjectStore, plurals: &[&str]) -> bool {
    store.resource.kind.group.is_empty() && plurals.contains(&&*store.resource.described.plural)
}

fn start(client: &Client, protected: &'static Protected, follows: fn(&ObjectStore) -> bool) {
    // VolumeAttributesClasses and PodGroups are not always served.
    let Ok(resource_client) = ResourceClient::find(client, protected.group, protected.plural)
    else {
        return;
    };
    let mut informer = Informer::new(client, follows);
    let writes = ReviewedWrites::new(client, protected.plural);
    client.spawn(async move {
        informer.catch_up();
        loop {
            let begin = Instant::now();
            let failed = match pass(&resource_client, &writes, protected).await {
                Ok(()) => false,
                Err(error) => {
                    tracing::error!(%error, plural = protected.plural, "cannot be let go");
                    true
                }
            };
            tokio::time::sleep(pause_after(begin.elapsed())).await;
            let again = async {
                if !failed {
                    std::future::pending::<()>().await;
                }
                tokio::time::sleep(RETRY).await;
            };
            tokio::select! {
                () = matters(&mut informer) => {}
                _ = writes.due() => {}
                () = again => {}
            }
        }
    });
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

async fn pass(
    resource_client: &ResourceClient,
    writes: &ReviewedWrites,
    protected: &'static Protected,
) -> Result<(), Error> {
    let list = resource_client.store.cache.list(Freshness::Consistent).await?;
    let held = list.entries.iter().filter(|entry| {
        let metadata = &entry.object.metadata;
        metadata.deletion_timestamp.is_some()
            && metadata.finalizers.iter().any(|finalizer| finalizer == protected.finalizer)
    });
    let (mut by_namespace, mut result) = (BTreeMap::new(), Ok(()));
    for entry in held {
        let (namespace, name) = (&entry.object.metadata.namespace, &entry.object.metadata.name);
        let used = by_namespace
            .entry(namespace)
            .or_insert_with(|| (protected.used)(&resource_client.client, namespace));
        if used.contains(name) {
            continue;
        }
        let object = entry.object.value(&resource_client.store.resource);
        if !(protected.is_bound)(&object) {
            let client = resource_client.clone();
            let write = Box::pin(async move { release(&client, protected, &object).await });
            let needs_admission = || {
                PreferredClient::of(&resource_client.client, &resource_client.store)
                    .is_some_and(|it| write_needs_admission(&it.context("", (namespace, name))))
            };
            let written = writes.run(entry.key.as_str(), needs_admission, write).await;
            result = result.and(unless_rejected(protected.plural, name, written));
        }
    }
    result
}

async fn release(
    resource_client: &ResourceClient,
    protected: &Protected,
    object: &Value,
) -> Result<(), Status> {
    let of = |field| metadata::text(object, field);
    let Some(preferred) = PreferredClient::of(&resource_client.client, &resource_client.store)
    else {
        return Ok(());
    };
    let context = preferred.context(FIELD_MANAGER, (of("namespace"), of("name")));
    let propose = |live: &Value| {
        let mut finalizers = metadata::finalizers(live);
        finalizers.retain(|finalizer| finalizer != protected.finalizer);
        let left = if finalizers.is_empty() { Value::Null } else { json!(finalizers) };
        let mut changed = live.clone();
        metadata::set(&mut changed, "finalizers", left);
        Ok(UpdatedObject { object: changed, applied: false, uid: metadata::uid(object) })
    };
    check_write(&resource_client.client, "update", &context).await?;
    match context.update(propose).await {
        Ok(_) => Ok(()),
        // Deleted or recreated meanwhile, which causes its own event.
        Err(status) if status.code == 404 || status.code == 409 => Ok(()),
        Err(status) => Err(status),
    }
}

/// The requested, current and target class of a claim or volume.
fn classes(object: &Value) -> Vec<String> {
    let status = &object["status"];
    let named = [
        &object["spec"]["volumeAttributesClassName"],
        &status["currentVolumeAttributesClassName"],
        &status["modifyVolumeStatus"]["targetVolumeAttributesClassName"],
    ];
    named.into_iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

fn has_ended(pod: &Value) -> bool {
    matches!(pod["status"]["phase"].as_str(), Some("Failed" | "Succeeded"))
}

/// The PodGroup of a pod that has not ended.
fn used_group(pod: &Value) -> Vec<String> {
    match pod["spec"]["schedulingGroup"]["podGroupName"].as_str() {
        Some(name) if !has_ended(pod) => vec![name.to_owned()],
        _ => Vec::new(),
    }
}

/// The claims that a pod uses. An unscheduled pod uses none, and will not be started.
fn used_claims(pod: &Value) -> Vec<String> {
    let name = metadata::text(pod, "name");
    let on_node = pod["spec"]["nodeName"].as_str().is_some_and(|node| !node.is_empty());
    let ended = has_ended(pod);
    let volumes = pod["spec"]["volumes"].as_array().filter(|_| on_node);
    let claims = volumes.into_iter().flatten().flat_map(|volume| {
        let own = volume["name"].as_str().filter(|_| !ended && volume["ephemeral"].is_object());
        let named = volume["persistentVolumeClaim"]["claimName"].as_str().map(str::to_owned);
        named.into_iter().chain(own.map(|volume| format!("{name}-{volume}")))
    });
    claims.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requested_current_and_target_classes_are_in_use() {
        let status = json!({ "currentVolumeAttributesClassName": "was",
            "modifyVolumeStatus": { "targetVolumeAttributesClassName": "will" } });
        let claim = json!({ "spec": { "volumeAttributesClassName": "is" }, "status": status });
        assert_eq!(classes(&claim), ["is", "was", "will"]);
        assert_eq!(classes(&json!({})), [""; 0]);
    }

    #[test]
    fn only_pods_on_a_node_use_claims() {
        let mut pod = json!({ "metadata": { "name": "p" }, "spec": { "volumes": [
            { "name": "a", "persistentVolumeClaim": { "claimName": "c" } },
            { "name": "b", "ephemeral": {} },
        ] } });
        assert_eq!(used_claims(&pod), [""; 0]);
        pod["spec"]["nodeName"] = json!("n");
        assert_eq!(used_claims(&pod), ["c", "p-b"]);
        pod["status"] = json!({ "phase": "Succeeded" });
        assert_eq!(used_claims(&pod), ["c"]);
    }
}
