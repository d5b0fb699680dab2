//! Removes the protection finalizer from terminating PVCs, PVs, VolumeAttributesClasses and
//! PodGroups once they are unused. The admission plugins StorageObjectInUseProtection and
//! PodGroupProtection add it. If a write removes it before the deletion, it is added again, except
//! to a PodGroup.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::json::Fields as _;
use parking_lot::Mutex;
use serde_json::Value;
use storage::EventKind;
use storage::cache::{Event, Freshness};

use crate::Client;
use crate::client::ResourceClient;
use crate::client::preferred::PreferredClient;
use crate::client::write::{Write, remove_finalizer};
use crate::informer::{InformerEvent, holds};
use crate::runtime::{self, Attempt, Options, Outcome, Queue, Reconciler, Reconciling, Scanning};
use registry::objects::{CachedMetadata, Object, ObjectEntry, ObjectStore, metadata};

const FIELD_MANAGER: &str = "kube-controller-manager";

/// A protected resource, its finalizer and its in-use check.
pub(super) struct Protected {
    group: &'static str,
    plural: &'static str,
    finalizer: &'static str,
    /// Whether an object that is not being deleted gets the finalizer back.
    is_restored: bool,
    /// Selects the resources to watch: the protected resource, and the resources that can refer to
    /// it.
    watches: fn(&ObjectStore) -> bool,
    /// Whether a change of a watched object needs a scan.
    is_relevant: fn(&ObjectStore, &Event<Object>) -> bool,
    /// Returns the names of the protected objects that are in use in a namespace, or in the whole
    /// cluster if the namespace is empty.
    used: fn(&Client, &str) -> BTreeSet<String>,
    /// Whether an object's own status says that it is in use.
    is_bound: fn(&Value) -> bool,
}

pub(super) const CLAIMS: Protected = Protected {
    group: "",
    plural: "persistentvolumeclaims",
    finalizer: "kubernetes.io/pvc-protection",
    is_restored: true,
    watches: |it| holds(it, "", "persistentvolumeclaims") || holds(it, "", "pods"),
    is_relevant: |store, change| !holds(store, "", "pods") || changes_protection(store, change),
    used: |client, namespace| {
        let served = client.served();
        let claim_of =
            |name: &str| served.stores.peek("", "persistentvolumeclaims", namespace, name);
        let Some(pods) = served.stores.find("", "pods") else { return BTreeSet::new() };
        pods.peek_in(namespace)
            .iter()
            .flat_map(|pod| protecting_uses_of(pods, pod))
            .filter(|it| claim_of(&it.name).is_some_and(|claim| it.is_of(&claim.object.metadata)))
            .map(|it| it.name)
            .collect()
    },
    is_bound: |_| false,
};

pub(super) const VOLUMES: Protected = Protected {
    group: "",
    plural: "persistentvolumes",
    finalizer: "kubernetes.io/pv-protection",
    is_restored: true,
    watches: |it| holds(it, "", "persistentvolumes"),
    is_relevant: |_, _| true,
    used: |_, _| BTreeSet::new(),
    is_bound: |volume| volume["status"]["phase"] == "Bound",
};

pub(super) const CLASSES: Protected = Protected {
    group: "storage.k8s.io",
    plural: "volumeattributesclasses",
    finalizer: "kubernetes.io/vac-protection",
    is_restored: true,
    watches: |it| {
        holds(it, "storage.k8s.io", "volumeattributesclasses")
            || holds(it, "", "persistentvolumeclaims")
            || holds(it, "", "persistentvolumes")
    },
    is_relevant: |_, _| true,
    used: |client, _| {
        let users = ["persistentvolumeclaims", "persistentvolumes"].into_iter();
        users.flat_map(|plural| referenced_names(client, plural, "", classes)).collect()
    },
    is_bound: |_| false,
};

pub(super) const POD_GROUPS: Protected = Protected {
    group: "scheduling.k8s.io",
    plural: "podgroups",
    finalizer: "scheduling.k8s.io/podgroup-protection",
    is_restored: false,
    watches: |it| holds(it, "scheduling.k8s.io", "podgroups") || holds(it, "", "pods"),
    is_relevant: |_, _| true,
    used: |client, namespace| referenced_names(client, "pods", namespace, used_group),
    is_bound: |_| false,
};

/// Collects the names that `names` extracts from each object of a core resource. An empty
/// `namespace` means all namespaces.
fn referenced_names(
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

/// Starts the protection controller of one resource.
pub(super) fn start(client: &Client, protected: &'static Protected) {
    // VolumeAttributesClasses and PodGroups are not always served.
    if let Ok(objects) = ResourceClient::find(client, protected.group, protected.plural) {
        let options = Options::new(protected.finalizer, protected.watches);
        let controller = Controller { objects, protected, unused: Mutex::default() };
        runtime::start(client, options, Arc::new(controller));
    }
}

struct Controller {
    objects: ResourceClient,
    protected: &'static Protected,
    /// The terminating objects that the last scan found unused, by storage key.
    unused: Mutex<BTreeMap<String, ObjectEntry>>,
}

impl Controller {
    fn find_unused(&self, entries: &[ObjectEntry]) -> BTreeMap<String, ObjectEntry> {
        let ResourceClient { client, store } = &self.objects;
        let Protected { finalizer, used, is_bound, .. } = *self.protected;
        let mut by_namespace = BTreeMap::new();
        let mut unused = BTreeMap::new();
        for entry in entries {
            let metadata = &entry.object.metadata;
            let is_held = metadata.deletion_timestamp.is_some()
                && metadata.finalizers.iter().any(|it| it == finalizer);
            if !is_held {
                continue;
            }
            let namespace = &metadata.namespace;
            let used = by_namespace.entry(namespace).or_insert_with(|| used(client, namespace));
            if !used.contains(&metadata.name) && !is_bound(&entry.object.value(&store.resource)) {
                unused.insert(entry.key.as_str().to_owned(), Arc::clone(entry));
            }
        }
        unused
    }

    fn lacks_protection(&self, entry: &ObjectEntry) -> bool {
        let metadata = &entry.object.metadata;
        self.protected.is_restored
            && !entry.object.is_damaged()
            && metadata.deletion_timestamp.is_none()
            && !metadata.finalizers.iter().any(|it| it == self.protected.finalizer)
    }

    /// Returns the object with the finalizer, unless it has that already or is being deleted.
    fn with_protection(&self, live: &Value) -> Option<Value> {
        let finalizer = self.protected.finalizer;
        let mut object = live.clone();
        let is_protected = metadata::finalizers(live).iter().any(|it| it == finalizer);
        object["metadata"].push_item("finalizers", finalizer.into());
        (!is_protected && !metadata::is_being_deleted(live)).then_some(object)
    }
}

impl Reconciler for Controller {
    fn observe(&self, event: &InformerEvent, queue: &Queue) {
        if let InformerEvent::Changed(store, change) = event
            && !(self.protected.is_relevant)(store, change)
        {
            return;
        }

        if let InformerEvent::Changed(store, _) | InformerEvent::All(store, _) = event
            && holds(store, self.protected.group, self.protected.plural)
        {
            for entry in event.entries().iter().filter(|entry| self.lacks_protection(entry)) {
                queue.add(entry.key.as_str());
            }
        }

        let is_creation = matches!(event, InformerEvent::Changed(_, it)
            if it.kind == EventKind::Put && it.previous.is_none());
        // A create cannot make an object unused, so it needs no scan, unless a finalizer is about
        // to be removed from an object that the new one may use.
        if !is_creation || !self.unused.lock().is_empty() {
            queue.request_scan();
        }
    }

    fn scan(&self) -> Scanning<'_> {
        Box::pin(async move {
            let list = self.objects.store.cache.list(Freshness::Consistent).await?;
            let unused = self.find_unused(&list.entries);
            let keys = unused.keys().cloned().collect();
            *self.unused.lock() = unused;
            Ok(keys)
        })
    }

    fn reconcile<'a>(&'a self, key: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move {
            let ResourceClient { client, store } = &self.objects;
            let Some((entry, objects)) =
                store.cache.peek(key).zip(PreferredClient::of(client, store))
            else {
                return Ok(Outcome::Done);
            };

            let finalizer = self.protected.finalizer;
            let found = &entry.object.metadata;
            let context = objects.context(FIELD_MANAGER, (&found.namespace, &found.name));
            let is_unused =
                self.unused.lock().get(key).is_some_and(|seen| seen.modified == entry.modified);
            if is_unused {
                let change = |it: &mut Value| remove_finalizer(it, finalizer);
                let write = Write::Edit { uid: Some(&found.uid), change: &change };
                attempt.write(&context, write).await?;
            } else if self.lacks_protection(&entry) {
                let protect = |live: &Value| self.with_protection(live);
                attempt.restore(&context, finalizer, Write::Correct(&protect)).await?;
            }
            Ok(Outcome::Done)
        })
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

pub(crate) fn has_ended(pod: &Value) -> bool {
    matches!(pod["status"]["phase"].as_str(), Some("Failed" | "Succeeded"))
}

/// The PodGroup of a pod that has not ended.
fn used_group(pod: &Value) -> Vec<String> {
    match pod["spec"]["schedulingGroup"]["podGroupName"].as_str() {
        Some(name) if !has_ended(pod) => vec![name.to_owned()],
        _ => Vec::new(),
    }
}

/// A claim that a volume of a pod refers to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ClaimUse {
    pub(crate) name: String,
    /// For an ephemeral volume, the pod's uid. The volume uses only a claim that the pod controls.
    owner_uid: Option<String>,
}

impl ClaimUse {
    /// The claims that a pod's volumes refer to.
    pub(crate) fn all_of(pod: &Value) -> Vec<Self> {
        let uses = pod.member("spec").items("volumes").iter().filter_map(|volume| {
            if volume.has("ephemeral") {
                let name = format!("{}-{}", metadata::text(pod, "name"), volume.text("name"));
                return Some(Self { name, owner_uid: metadata::uid(pod) });
            }
            let name = volume["persistentVolumeClaim"]["claimName"].as_str()?;
            Some(Self { name: name.to_owned(), owner_uid: None })
        });
        uses.collect()
    }

    /// Whether the volume uses this claim of the pod's namespace.
    pub(crate) fn is_of(&self, claim: &CachedMetadata) -> bool {
        let controller = claim.owner_references.iter().find(|it| it.controller == Some(true));
        self.name == claim.name
            && self.owner_uid.as_ref().is_none_or(|uid| controller.is_some_and(|it| it.uid == *uid))
    }
}

/// Decodes a pod, unless its text shows that it has no volume with a claim.
pub(crate) fn pod_with_claims(pods: &ObjectStore, pod: &ObjectEntry) -> Option<Value> {
    let may_have_claims =
        pod.object.mentions(r#""persistentVolumeClaim""#) || pod.object.mentions(r#""ephemeral""#);
    may_have_claims.then(|| pod.object.value(&pods.resource))
}

/// Whether a pod's event changes which claims the pod protects. Most updates do not.
fn changes_protection(pods: &ObjectStore, change: &Event<Object>) -> bool {
    let uses = |pod: &ObjectEntry| protecting_uses_of(pods, pod);
    match (&change.kind, &change.previous) {
        (EventKind::Put, Some(previous)) => uses(previous) != uses(&change.current),
        _ => pod_with_claims(pods, &change.current).is_some(),
    }
}

fn protecting_uses_of(pods: &ObjectStore, pod: &ObjectEntry) -> Vec<ClaimUse> {
    pod_with_claims(pods, pod).as_ref().map(protecting_uses).unwrap_or_default()
}

/// The uses of a pod that hold up a claim's deletion. An unscheduled pod has none, because it will
/// not be started with a terminating claim.
fn protecting_uses(pod: &Value) -> Vec<ClaimUse> {
    if pod.member("spec").is_blank("nodeName") {
        return Vec::new();
    }
    let mut uses = ClaimUse::all_of(pod);
    // A pod without a grace period may itself be waiting for the deletion of its ephemeral claims.
    if metadata::is_being_deleted(pod) && pod["metadata"]["deletionGracePeriodSeconds"] == 0 {
        uses.retain(|it| it.owner_uid.is_none());
    }
    uses
}

#[cfg(test)]
mod tests {
    use serde_json::json;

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
    fn a_pod_on_a_node_protects_its_ephemeral_claims_until_it_is_shut_down() {
        let names =
            |pod: &Value| Vec::from_iter(protecting_uses(pod).into_iter().map(|it| it.name));
        let mut pod = json!({ "metadata": { "name": "p", "uid": "u" }, "spec": { "volumes": [
            { "name": "a", "persistentVolumeClaim": { "claimName": "c" } },
            { "name": "b", "ephemeral": {} },
        ] } });
        assert_eq!(names(&pod), [""; 0]);

        pod["spec"]["nodeName"] = json!("n");
        pod["status"] = json!({ "phase": "Succeeded" });
        pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        pod["metadata"]["deletionGracePeriodSeconds"] = json!(30);
        assert_eq!(names(&pod), ["c", "p-b"]);

        pod["metadata"]["deletionGracePeriodSeconds"] = json!(0);
        assert_eq!(names(&pod), ["c"]);
    }
}
