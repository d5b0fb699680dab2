//! Borrowed views of `ObjectMeta`.

use api::json::Fields as _;
use serde_json::Value;

use crate::view::{StringList, StringMap, fields};

/// A borrowed view of a decoded object's metadata. The timestamps and the deletion grace period are
/// not parsed: they are compared and printed as JSON values.
#[derive(Debug, Clone, Copy)]
pub struct Metadata<'a> {
    pub(crate) name: &'a str,
    pub(crate) generate_name: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) uid: &'a str,
    pub(crate) generation: i64,
    pub(crate) creation_timestamp: &'a Value,
    pub(crate) deletion_timestamp: &'a Value,
    pub(crate) deletion_grace_period_seconds: &'a Value,
    pub(crate) labels: StringMap<'a>,
    pub(crate) annotations: StringMap<'a>,
    pub(crate) owner_references: &'a [Value],
    pub(crate) finalizers: StringList<'a>,
    pub(crate) managed_fields: &'a [Value],
}

impl<'a> Metadata<'a> {
    /// Borrows the metadata of `object`.
    #[must_use]
    pub fn of(object: &'a Value) -> Self {
        let metadata = object.member("metadata");
        fields!(metadata =>
            name: "name",
            generate_name: "generateName",
            namespace: "namespace",
            uid: "uid",
            generation: "generation",
            creation_timestamp: "creationTimestamp",
            deletion_timestamp: "deletionTimestamp",
            deletion_grace_period_seconds: "deletionGracePeriodSeconds",
            labels: "labels",
            annotations: "annotations",
            owner_references: "ownerReferences",
            finalizers: "finalizers",
            managed_fields: "managedFields",
        );

        Self {
            name: name.as_text(),
            generate_name: generate_name.as_text(),
            namespace: namespace.as_text(),
            uid: uid.as_text(),
            generation: generation.as_i64().unwrap_or(0),
            creation_timestamp,
            deletion_timestamp,
            deletion_grace_period_seconds,
            labels: StringMap::of(labels),
            annotations: StringMap::of(annotations),
            owner_references: owner_references.as_items(),
            finalizers: StringList::of(finalizers),
            managed_fields: managed_fields.as_items(),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct OwnerReference<'a> {
    pub(super) api_version: &'a str,
    pub(super) kind: &'a str,
    pub(super) name: &'a str,
    pub(super) uid: &'a str,
    pub(super) is_controller: bool,
}

impl<'a> From<&'a Value> for OwnerReference<'a> {
    fn from(owner: &'a Value) -> Self {
        fields!(owner =>
            api_version: "apiVersion",
            kind: "kind",
            name: "name",
            uid: "uid",
            controller: "controller",
        );
        Self {
            api_version: api_version.as_text(),
            kind: kind.as_text(),
            name: name.as_text(),
            uid: uid.as_text(),
            is_controller: controller.as_bool() == Some(true),
        }
    }
}

/// A borrowed view of a `managedFields` entry, with only the fields that are validated.
#[derive(Debug, Clone, Copy)]
pub(super) struct ManagedFieldsEntry<'a> {
    pub(super) name: &'a str,
    pub(super) operation: &'a str,
    pub(super) fields_type: &'a str,
    pub(super) subresource: &'a str,
}

impl<'a> From<&'a Value> for ManagedFieldsEntry<'a> {
    fn from(entry: &'a Value) -> Self {
        fields!(entry =>
            name: "manager",
            operation: "operation",
            fields_type: "fieldsType",
            subresource: "subresource",
        );
        Self {
            name: name.as_text(),
            operation: operation.as_text(),
            fields_type: fields_type.as_text(),
            subresource: subresource.as_text(),
        }
    }
}
