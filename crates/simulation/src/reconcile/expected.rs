//! Detects when admission mutates a new object so that its controller no longer recognizes it. The
//! controller would otherwise create replacements forever.
//!
//! Depending on the resource, the checked fields are the name, the owner, the labels that the
//! selector matches, an EndpointSlice's manager label and a volume's claim reference. Depending on
//! its owner, a pod's revision, restart policy, node, completion index, failure count and Job
//! finalizer are checked too.

use api::json::Fields;
use features::Features;
use serde_json::Value;

use crate::cluster::labels::PodSelector;
use crate::cluster::object::{Object, Resource, controller_of};
use crate::network::service;
use crate::scheduler::placement::{self, NodeConstraints};
use crate::workloads::{daemon_set, job, revisions};
use crate::{Cluster, Verb, Write};

/// A controller stops creating objects for an owner after this many *strays*. A stray is a created
/// object that admission has mutated so that its owner does not recognize it. A dry run cannot rule
/// this out, because admission may treat the real request differently.
pub(crate) const STRAYS_MAX: usize = 5;

/// What is needed to check the objects that a plan creates for their owner.
#[derive(Debug)]
pub(crate) struct CreatingOwner {
    resource: Resource,
    selector: Option<Box<PodSelector>>,
    /// If the plan creates pods with `spec.nodeName` set, the `NoExecute` taints of that node.
    taints: Vec<Value>,
    features: Features,
}

/// The field values by which an owner recognizes an object that it created. Each is paired with a
/// description for error messages.
pub(crate) type IdentifyingFields = Vec<(&'static str, Value)>;

impl CreatingOwner {
    /// Returns `None` if the writes create nothing.
    pub(crate) fn of(cluster: &Cluster, owner: &Object, writes: &[Write]) -> Option<Self> {
        writes.iter().any(|write| write.verb == Verb::Create).then(|| Self {
            resource: owner.id.resource,
            selector: owner.selector.clone(),
            taints: evicting_taints_for_new_pods(cluster, writes),
            features: cluster.features,
        })
    }

    /// Why an object must not even be sent, if admission has already made this many `strays`.
    pub(crate) fn reason_not_to_create(
        &self,
        resource: Resource,
        object: &Value,
        strays: usize,
    ) -> Option<String> {
        if !self.selects(resource, object) {
            let kind = resource.kind();
            return Some(format!(
                "spec.selector would not match the {kind}, because it names a label that the \
                 controller sets"
            ));
        }
        (strays >= STRAYS_MAX).then(|| {
            format!("admission has changed {STRAYS_MAX} objects so that they do not match")
        })
    }

    /// Why the owner cannot use an object as the server has `created` it.
    pub(crate) fn why_unusable(
        &self,
        sent: &IdentifyingFields,
        resource: Resource,
        created: &Value,
    ) -> Option<String> {
        // Check the pod in the response, because admission may have added tolerations.
        if resource == Resource::Pod
            && !self.taints.is_empty()
            && NodeConstraints::of(&created["spec"], self.features).tolerated_time(&self.taints)
                == Some(0)
        {
            return Some("a NoExecute taint of spec.nodeName evicts the pod at once".to_owned());
        }

        let field = self.field_changed_by_admission(sent, resource, created)?;
        let kind = resource.kind();
        Some(format!("admission changes the {kind}'s {field} so that it does not match"))
    }

    /// Whether the owner's selector matches a new object. Always true for resources that owners do
    /// not find by selector.
    fn selects(&self, resource: Resource, object: &Value) -> bool {
        let labels = object.member("metadata").member("labels");
        !matches!(resource, Resource::Pod | Resource::ReplicaSet | Resource::Revision)
            || self.selector.as_ref().is_some_and(|selector| selector.matches(labels))
    }

    pub(crate) fn identifying_fields(
        &self,
        resource: Resource,
        object: &Value,
    ) -> IdentifyingFields {
        let metadata = object.member("metadata");
        let spec = object.member("spec");
        let label = |key| metadata.member("labels").member(key).clone();

        let mut fields = vec![("name", metadata.member("name").clone())];
        if !matches!(resource, Resource::Claim | Resource::Lease) {
            let owner = controller_of(object).map(|owner| owner.text("uid"));
            fields.push(("owner reference", owner.into()));
        }

        match (self.resource, resource) {
            (Resource::Job, Resource::Pod) => fields.extend(job::identifying_fields(object)),
            (owner, Resource::Pod) => {
                fields.push(("restart policy", spec.member("restartPolicy").clone()));
                if !matches!(owner, Resource::ReplicaSet | Resource::ReplicationController) {
                    fields.push(("revision label", label(revisions::POD_LABEL)));
                }
                if owner == Resource::DaemonSet {
                    fields.push(("node", daemon_set::target_node(object).into()));
                }
            }
            (_, Resource::EndpointSlice) => {
                fields.push(("manager label", label(service::SLICE_MANAGER.0)));
            }
            (_, Resource::Volume) => {
                let claim = ["namespace", "name", "uid"].map(|field| spec["claimRef"].text(field));
                fields.push(("claim reference", claim.as_slice().into()));
            }
            _ => {}
        }

        fields
    }

    /// Compares a created object with the fields that were `sent`, and names the first field that
    /// admission has changed.
    fn field_changed_by_admission(
        &self,
        sent: &IdentifyingFields,
        resource: Resource,
        created: &Value,
    ) -> Option<&'static str> {
        let mut pairs = sent.iter().zip(self.identifying_fields(resource, created));
        let changed = pairs.find(|((_, sent), (_, found))| !sent.is_null() && sent != found);
        changed
            .map(|((name, _), _)| *name)
            .or_else(|| (!self.selects(resource, created)).then_some("labels"))
    }
}

/// If the writes create pods with `spec.nodeName` set, returns that node's `NoExecute` taints. Only
/// the first pod is read, because all have the same template.
fn evicting_taints_for_new_pods(cluster: &Cluster, writes: &[Write]) -> Vec<Value> {
    let pod = writes.iter().find(|it| (it.verb, it.resource) == (Verb::Create, Resource::Pod));
    let node =
        pod.and_then(|pod| cluster.get(Resource::Node, "", pod.object["spec"].text("nodeName")));
    node.into_iter().flat_map(placement::evicting_taints).cloned().collect()
}
