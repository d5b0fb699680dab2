//! The resources that the simulation knows, and `Object`, which caches frequently read fields.

use std::sync::{Arc, LazyLock, OnceLock};

use api::json::Fields;
use api::quantity::Quantity;
use kinds::admission::quota::Counted;
use serde_json::{Value, json};

use crate::cluster::content::{LazyJson, ParseId};
use crate::cluster::labels::{PodSelector, TextMap};
use crate::cluster::summary::{ControllerRef, ObjectSummary, PodSummary};
use crate::nodes::system_info::OutdatedFields;
use crate::reconcile::{bounds, conditions};
use crate::{Millis, time};

macro_rules! resources {
    ($($name:ident $api_version:literal $kind:literal $plural:literal;)*) => {
        /// A resource that the simulation reads.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Resource { $(#[doc = $kind] $name),* }

        const NAMES: &[(Resource, &str, &str, &str)] =
            &[$((Resource::$name, $api_version, $kind, $plural)),*];
    };
}

resources! {
    Pod "v1" "Pod" "pods";
    Node "v1" "Node" "nodes";
    Namespace "v1" "Namespace" "namespaces";
    Service "v1" "Service" "services";
    Endpoints "v1" "Endpoints" "endpoints";
    Claim "v1" "PersistentVolumeClaim" "persistentvolumeclaims";
    Volume "v1" "PersistentVolume" "persistentvolumes";
    ReplicaSet "apps/v1" "ReplicaSet" "replicasets";
    Deployment "apps/v1" "Deployment" "deployments";
    StatefulSet "apps/v1" "StatefulSet" "statefulsets";
    DaemonSet "apps/v1" "DaemonSet" "daemonsets";
    Revision "apps/v1" "ControllerRevision" "controllerrevisions";
    Job "batch/v1" "Job" "jobs";
    Lease "coordination.k8s.io/v1" "Lease" "leases";
    EndpointSlice "discovery.k8s.io/v1" "EndpointSlice" "endpointslices";
    Budget "policy/v1" "PodDisruptionBudget" "poddisruptionbudgets";
    StorageClass "storage.k8s.io/v1" "StorageClass" "storageclasses";
    // The resources below are optional: the simulation also runs if they are not served.
    ReplicationController "v1" "ReplicationController" "replicationcontrollers";
    ServiceAccount "v1" "ServiceAccount" "serviceaccounts";
    Secret "v1" "Secret" "secrets";
    CronJob "batch/v1" "CronJob" "cronjobs";
    Autoscaler "autoscaling/v2" "HorizontalPodAutoscaler" "horizontalpodautoscalers";
    CertificateRequest "certificates.k8s.io/v1" "CertificateSigningRequest" "certificatesigningrequests";
}

impl Resource {
    /// Whether the simulation also runs if this resource is not served.
    #[must_use]
    pub fn is_optional(self) -> bool {
        self >= Self::ReplicationController
    }

    /// Looks up a resource by `apiVersion` and `kind`.
    #[must_use]
    pub fn find(api_version: &str, kind: &str) -> Option<Self> {
        NAMES.iter().find(|row| (row.2, row.1) == (kind, api_version)).map(|row| row.0)
    }

    /// Every resource.
    pub fn all() -> impl Iterator<Item = Self> {
        NAMES.iter().map(|row| row.0)
    }

    /// Its API group.
    #[must_use]
    pub fn group(self) -> &'static str {
        self.api_version().split_once('/').unwrap_or_default().0
    }

    /// The plural name used in URLs, such as `pods`.
    #[must_use]
    pub fn plural(self) -> &'static str {
        NAMES[self as usize].3
    }

    /// The name in messages, such as `pods` or `jobs.batch`.
    pub(crate) fn qualified_plural(self) -> String {
        format!("{}.{}", self.plural(), self.group()).trim_end_matches('.').to_owned()
    }

    pub(crate) fn api_version(self) -> &'static str {
        NAMES[self as usize].1
    }

    pub(crate) fn kind(self) -> &'static str {
        NAMES[self as usize].2
    }

    pub(crate) fn has_scale(self) -> bool {
        matches!(
            self,
            Self::Deployment | Self::ReplicaSet | Self::StatefulSet | Self::ReplicationController
        )
    }

    /// The id of an object of this resource.
    #[must_use]
    pub fn id(self, namespace: &str, name: &str) -> Id {
        Id { resource: self, namespace: namespace.into(), name: name.into() }
    }
}

/// Identifies an object by resource, namespace and name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    /// The object's resource type.
    pub resource: Resource,
    /// The namespace, which is empty for a cluster-scoped object.
    pub namespace: Arc<str>,
    /// The object's `metadata.name`.
    pub name: Arc<str>,
}

/// The empty pod summary that all objects other than pods share.
static NO_POD: LazyLock<Arc<PodSummary>> = LazyLock::new(Arc::default);

#[derive(Debug)]
pub(crate) struct Object {
    pub(crate) id: Id,
    content: LazyJson,
    pub(crate) summary: ObjectSummary,
    pub(crate) pod: Arc<PodSummary>,
    pub(crate) is_deleted: bool,
    /// Whether `status.phase` is `Succeeded` or `Failed`, as it is for a pod that has ended.
    pub(crate) has_ended: bool,
    pub(crate) ready_since: Option<Millis>,
    /// The parsed `spec.selector`, for objects that select pods.
    pub(crate) selector: Option<Box<PodSelector>>,
    /// Which of the selector's required labels is used as its key in the cluster's index.
    pub(crate) indexed_label: usize,
    /// A sequence number from when the object was first seen. It orders objects with the same
    /// `creationTimestamp`.
    pub(crate) arrival: u64,
    /// For a node, the extended resources whose `allocatable` has yet to follow their `capacity`.
    pub(crate) outdated_allocatable: Box<[String]>,
    /// For a node, the fields of `nodeInfo` that have yet to follow their labels.
    pub(crate) outdated_system_info: OutdatedFields,
    units: OnceLock<usize>,
    requests: OnceLock<Box<[(String, Quantity)]>>,
}

impl Object {
    pub(crate) fn new(id: Id, content: LazyJson) -> Self {
        let value = content.get(&id);
        let spec = value.member("spec");
        let status = value.member("status");
        let selector = Some(spec.member("selector")).filter(|selector| !selector.is_null());
        let ready = conditions::find(status, "Ready");
        let has_ended = matches!(status.text("phase"), "Succeeded" | "Failed");

        Self {
            is_deleted: value.member("metadata").has("deletionTimestamp"),
            has_ended,
            ready_since: (ready.text("status") == "True" && !has_ended)
                .then(|| time::parse(ready.member("lastTransitionTime")).unwrap_or(0)),
            selector: match id.resource {
                Resource::Claim => None,
                Resource::Service | Resource::ReplicationController => selector
                    .filter(|_| spec.text("type") != "ExternalName")
                    .map(|labels| PodSelector::of(&json!({ "matchLabels": labels }))),
                _ => selector.map(PodSelector::of),
            },
            indexed_label: 0,
            arrival: 0,
            outdated_allocatable: Box::default(),
            outdated_system_info: OutdatedFields::default(),
            units: OnceLock::new(),
            requests: OnceLock::new(),
            summary: ObjectSummary::of(id.resource, value),
            pod: match id.resource {
                Resource::Pod => Arc::new(PodSummary::of(&id.namespace, value)),
                _ => Arc::clone(&NO_POD),
            },
            id,
            content,
        }
    }

    /// Copies the cached size and resource requests from the previous version, if the object was
    /// just marked for deletion and its spec is unchanged.
    pub(crate) fn reuse_size_and_requests_of(&mut self, former: &Self) {
        // The deletion itself raises the generation.
        if self.is_deleted && !former.is_deleted && self.generation() - 1 == former.generation() {
            self.units.clone_from(&former.units);
            self.requests.clone_from(&former.requests);
        }
    }

    /// Drops the parsed JSON, unless it is newer than the parse that `parse_id` identifies. First
    /// caches the size and the requests, which controllers read from many objects at once.
    pub(crate) fn drop_parsed_json(&mut self, parse_id: ParseId) {
        if self.content.parse_id() != Some(parse_id) {
            return;
        }
        self.units();
        if self.id.resource == Resource::Pod && !self.has_ended {
            self.requests();
        }
        self.content.drop_parsed_json();
    }

    /// Returns the object's JSON, parsing it if necessary. Loops over many pods should read
    /// `summary` and `pod` instead.
    pub(crate) fn value(&self) -> &Value {
        self.content.get(&self.id)
    }

    pub(crate) fn name(&self) -> &str {
        &self.id.name
    }

    pub(crate) fn metadata(&self) -> &Value {
        self.value().member("metadata")
    }

    pub(crate) fn spec(&self) -> &Value {
        self.value().member("spec")
    }

    pub(crate) fn status(&self) -> &Value {
        self.value().member("status")
    }

    pub(crate) fn uid(&self) -> &str {
        &self.summary.uid
    }

    pub(crate) fn created(&self) -> &str {
        &self.summary.created
    }

    pub(crate) fn generation(&self) -> i64 {
        self.summary.generation
    }

    pub(crate) fn replicas(&self) -> i64 {
        self.summary.replicas.map_or(0, i64::from)
    }

    pub(crate) fn labels(&self) -> &TextMap {
        &self.summary.labels
    }

    pub(crate) fn phase(&self) -> &str {
        &self.summary.phase
    }

    pub(crate) fn annotation(&self, key: &str) -> Option<&str> {
        self.summary.annotations.value_of(key)
    }

    pub(crate) fn node(&self) -> &str {
        &self.pod.node
    }

    pub(crate) fn is_active(&self) -> bool {
        !self.is_deleted && !self.has_ended
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.ready_since.is_some()
    }

    pub(crate) fn selects(&self, other: &Self) -> bool {
        self.selector.as_ref().is_some_and(|selector| selector.matches(other.labels()))
    }

    /// The owner reference to its controller.
    pub(crate) fn controller(&self) -> Option<&ControllerRef> {
        self.summary.controller.as_deref()
    }

    /// Builds an owner reference that names this object as the controller.
    pub(crate) fn as_owner(&self) -> Value {
        let resource = self.id.resource;
        json!({
            "apiVersion": resource.api_version(), "kind": resource.kind(), "name": self.name(),
            "uid": self.uid(), "controller": true, "blockOwnerDeletion": true,
        })
    }

    /// Builds an ObjectReference to this object.
    pub(crate) fn reference(&self) -> Value {
        let Id { resource, namespace, name } = &self.id;
        json!({
            "apiVersion": resource.api_version(), "kind": resource.kind(),
            "namespace": **namespace, "name": **name, "uid": self.uid(),
        })
    }

    /// Returns the object's estimated size in the units of `bounds`. An ordinary pod has size 1.
    pub(crate) fn units(&self) -> usize {
        *self.units.get_or_init(|| bounds::units(self.value()))
    }

    /// The names of a pod's PersistentVolumeClaims, each once.
    pub(crate) fn claims(&self) -> impl Iterator<Item = &str> {
        self.pod.claims.iter().map(Box::as_ref)
    }

    /// How much of a resource a pod needs.
    pub(crate) fn request(&self, resource: &str) -> Option<Quantity> {
        let requests = self.requests();
        let found = requests.binary_search_by_key(&resource, |(name, _)| name);
        found.ok().map(|index| requests[index].1)
    }

    /// A pod's total resource requests, sorted by resource name.
    pub(crate) fn requests(&self) -> &[(String, Quantity)] {
        self.requests.get_or_init(|| {
            let usage = Counted { group: "", plural: "pods" }.usage(self.value()).into_iter();
            usage
                .filter_map(|(name, amount)| {
                    Some((name.strip_prefix("requests.")?.to_owned(), amount))
                })
                .collect()
        })
    }
}

/// The owner reference to an object's controller.
pub(crate) fn controller_of(object: &Value) -> Option<&Value> {
    object.member("metadata").items("ownerReferences").iter().find(|owner| owner.flag("controller"))
}

/// Reads an integer field, or returns 0 if it is absent.
pub(crate) fn number(of: &Value, field: &str) -> i64 {
    of.int(field).unwrap_or(0)
}

/// Counts the items for which `test` returns true.
pub(crate) fn count<T>(items: impl IntoIterator<Item = T>, test: impl FnMut(T) -> bool) -> i64 {
    items.into_iter().map(test).map(i64::from).sum()
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Round {
    Up,
    Down,
}

/// Resolves an `IntOrString` that is either an absolute number or a percentage of `total`.
pub(crate) fn resolve_int_or_percent(value: &Value, total: i64, round: Round) -> i64 {
    let percent = value.as_str().and_then(|text| text.strip_suffix('%')?.parse::<i32>().ok());
    let rounding = if round == Round::Up { 99 } else { 0 };
    percent.map_or(value.as_i64().unwrap_or(0), |percent| {
        i64::from(percent).saturating_mul(total).saturating_add(rounding) / 100
    })
}

/// Hashes `text` with FNV-1a. The result is the same in every build, so names that are derived from
/// it do not change when the server is upgraded.
pub(crate) fn hash(text: &str) -> u32 {
    text.bytes().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193))
}

/// Hashes `text` to a ten-character name suffix that looks like a Kubernetes template hash.
pub(crate) fn digest(text: &str) -> String {
    format!("{:010}", hash(text))
        .bytes()
        .map(|digit| char::from(b"456789bcdf"[usize::from(digit - b'0')]))
        .collect()
}

/// Truncates a name to at most `length` bytes, to leave room for a suffix.
pub(crate) fn shortened(name: &str, length: usize) -> &str {
    name.get(..length).map_or(name, |start| start.trim_end_matches('.'))
}
