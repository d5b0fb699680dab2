//! The lines of a record. They hold names and no content.

use registry::objects::Object;
use registry::resources::Resource;
use serde::{Deserialize, Serialize};

/// The longest name that Kubernetes validates. Those in an owner reference may be longer.
const NAME_CHARACTERS_MAX: usize = 253;

/// Milliseconds since the record began.
pub(crate) type Millis = u64;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fact", rename_all = "camelCase")]
pub(crate) enum Fact {
    Write(Write),
    Held(Held),
    /// The record ends early, because it has reached a bound.
    Truncated,
}

/// A client's write that has changed an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Write {
    /// When it arrived.
    pub(crate) at: Millis,
    pub(crate) outcome: Outcome,
    pub(crate) object: Names,
    /// The object had a deletionTimestamp before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) terminating: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) removed_finalizers: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Outcome {
    Created,
    Changed,
    /// The object may still wait for its finalizers.
    Deleted,
}

/// A change that `--watch-lag` has held from at least one open watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Held {
    /// When it was committed.
    pub(crate) at: Millis,
    pub(crate) until: Millis,
    pub(crate) event: Change,
    pub(crate) object: Names,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Change {
    Added,
    Modified,
    Deleted,
}

/// What identifies an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Names {
    /// Such as `pods` or `pools.example.com`.
    pub(crate) resource: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) uid: String,
    /// Its controller, or else its first owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<Owner>,
    /// Only of an object without an owner.
    #[serde(default, rename = "generateName", skip_serializing_if = "String::is_empty")]
    pub(crate) generate_name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    /// Such as `Pod` or `Pool.example.com`.
    pub(crate) kind: String,
    pub(crate) name: String,
    pub(crate) uid: String,
}

impl Names {
    pub(crate) fn of(resource: &Resource, object: &Object) -> Self {
        let metadata = &object.metadata;
        let owners = &metadata.owner_references;
        let owner = owners.iter().find(|it| it.controller == Some(true)).or(owners.first());
        Self {
            resource: resource.group_resource().to_string(),
            namespace: metadata.namespace.clone(),
            name: clipped(&metadata.name),
            uid: clipped(&metadata.uid),
            generate_name: if owner.is_none() {
                clipped(&metadata.generate_name)
            } else {
                String::new()
            },
            owner: owner.map(|owner| Owner {
                kind: clipped(&match owner.api_version.split_once('/') {
                    Some((group, _)) => format!("{}.{group}", owner.kind),
                    None => owner.kind.clone(),
                }),
                name: clipped(&owner.name),
                uid: clipped(&owner.uid),
            }),
        }
    }
}

pub(crate) fn clipped(name: &str) -> String {
    name.chars().take(NAME_CHARACTERS_MAX).collect()
}
