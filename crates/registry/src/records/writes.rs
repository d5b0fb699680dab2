//! The line format of the files that `--record-writes` produces. They hold the names of objects,
//! but not their content.

#![expect(missing_docs, reason = "most fields are named as in Kubernetes")]

use serde::{Deserialize, Serialize};

use crate::objects::Object;
use crate::resources::Resource;

/// The file name extension of a recording.
pub const EXTENSION: &str = "jsonl";

/// The longest name that most kinds allow. Names of RBAC objects and in owner references are not
/// limited, so they are clipped to this length.
const NAME_CHARACTERS_MAX: usize = 253;

/// Milliseconds since the recording began.
pub type Millis = u64;

/// One line of a recording.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fact", rename_all = "camelCase")]
pub enum Fact {
    Write(Write),
    Held(Held),
    /// The recording ends early, because it reached its size limit or its queue overflowed.
    /// `stale-check` also reads an incomplete last line as this.
    Truncated,
}

/// A client's write that has changed an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Write {
    /// When the request arrived.
    pub at: Millis,
    pub outcome: Outcome,
    pub object: Names,
    /// Whether the object had a `deletionTimestamp` before the write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub terminating: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed_finalizers: Vec<String>,
}

/// What a write has done.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Outcome {
    Created,
    Changed,
    /// The object was deleted, though it may still be waiting for its finalizers.
    Deleted,
}

/// A change that `--watch-lag` has delayed for at least one open watch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// When the change was committed.
    pub at: Millis,
    pub until: Millis,
    pub event: Change,
    pub object: Names,
}

/// The type of a watch event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Change {
    Added,
    Modified,
    Deleted,
}

/// The names that identify an object and its owner.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Names {
    /// The resource with its group, such as `pods` or `pools.example.com`.
    pub resource: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    pub name: String,
    pub uid: String,
    /// The object's controller, or else its first owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// The object's `generateName`. It is recorded only for an object without an owner.
    #[serde(default, rename = "generateName", skip_serializing_if = "String::is_empty")]
    pub generate_name: String,
}

/// An owner reference.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The kind with its group, such as `Pod` or `Pool.example.com`.
    pub kind: String,
    pub name: String,
    pub uid: String,
}

impl Names {
    pub fn of(resource: &Resource, object: &Object) -> Self {
        let metadata = &object.metadata;
        let owners = &metadata.owner_references;
        let owner = owners.iter().find(|it| it.controller == Some(true)).or(owners.first());
        Self {
            resource: resource.group_resource().to_string(),
            namespace: metadata.namespace.clone(),
            name: clipped(&metadata.name),
            uid: clipped(&metadata.uid),
            generate_name: if owner.is_none() {
                clipped(&metadata.parse_field::<String>("generateName"))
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

/// Truncates a name to 253 characters.
pub fn clipped(name: &str) -> String {
    name.chars().take(NAME_CHARACTERS_MAX).collect()
}
