//! Detects when admission mutates a new object so that its controller no longer recognizes it. The
//! controller would otherwise create replacements forever.
//!
//! Depending on the resource, the checked fields are the name, the owner, the labels that the
//! selector matches, an EndpointSlice's manager label and a volume's claim reference. Depending on
//! its owner, a pod's revision, restart policy, node, completion index, failure count and Job
//! finalizer are checked too.

use api::json::Fields;
use serde_json::Value;

use crate::cluster::labels::PodSelector;
use crate::cluster::object::{Object, Resource, controller_of};
use crate::network::service;
use crate::workloads::{daemon_set, job, revisions};

/// The resource and selector of the owner for which a plan creates objects.
#[derive(Debug)]
pub(crate) struct CreatingOwner {
    resource: Resource,
    selector: Option<Box<PodSelector>>,
}

/// The field values by which an owner recognizes an object that it created. Each is paired with a
/// description for error messages.
pub(crate) type IdentifyingFields = Vec<(&'static str, Value)>;

impl CreatingOwner {
    pub(crate) fn new(object: &Object) -> Self {
        Self { resource: object.id.resource, selector: object.selector.clone() }
    }

    /// Whether the owner's selector matches a new object. Always true for resources that owners do
    /// not find by selector.
    pub(crate) fn selects(&self, resource: Resource, object: &Value) -> bool {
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

        let mut marks = vec![("name", metadata.member("name").clone())];
        if !matches!(resource, Resource::Claim | Resource::Lease) {
            let owner = controller_of(object).map(|owner| owner.text("uid"));
            marks.push(("owner reference", owner.into()));
        }

        match (self.resource, resource) {
            (Resource::Job, Resource::Pod) => marks.extend(job::identifying_fields(object)),
            (owner, Resource::Pod) => {
                marks.push(("restart policy", spec.member("restartPolicy").clone()));
                if !matches!(owner, Resource::ReplicaSet | Resource::ReplicationController) {
                    marks.push(("revision label", label(revisions::POD_LABEL)));
                }
                if owner == Resource::DaemonSet {
                    marks.push(("node", daemon_set::target_node(object).into()));
                }
            }
            (_, Resource::EndpointSlice) => {
                marks.push(("manager label", label(service::SLICE_MANAGER.0)));
            }
            (_, Resource::Volume) => {
                let claim = ["namespace", "name", "uid"].map(|field| spec["claimRef"].text(field));
                marks.push(("claim reference", claim.as_slice().into()));
            }
            _ => {}
        }

        marks
    }

    /// Compares a created object with the fields that were `sent`, and names the first field that
    /// admission has changed.
    pub(crate) fn field_changed_by_admission(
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
