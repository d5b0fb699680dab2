//! The schema of the Status object, for OpenAPI and protobuf. Handlers build their responses with
//! a separate type, which is in [`crate::status`].

use serde::{Deserialize, Serialize};

use super::ListMeta;
use crate::Schema;

/// The outcome of a request that returns no object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apimachinery.pkg.apis.meta.v1")]
pub struct Status {
    /// The kind of object this is.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub kind: String,
    /// The API group and version this object is written in.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub api_version: String,
    /// Holds a continue token if a list can be resumed.
    #[k8s(number = 1)]
    pub metadata: ListMeta,
    /// `Success` or `Failure`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 2, omit_zero)]
    pub status: String,
    /// A human-readable summary.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 3, omit_zero)]
    pub message: String,
    /// A one-word, machine-readable reason for the failure, more specific than the code.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 4, omit_zero)]
    pub reason: String,
    /// Details of the outcome. The reason determines which fields are set.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 5)]
    pub details: Option<StatusDetails>,
    /// The HTTP status code.
    #[serde(skip_serializing_if = "is_zero")]
    #[k8s(number = 6, omit_zero)]
    pub code: i32,
}

/// The details of a Status.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apimachinery.pkg.apis.meta.v1")]
pub struct StatusDetails {
    /// The name of the object, where there is a single one.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 1, omit_zero)]
    pub name: String,
    /// The API group of the object.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 2, omit_zero)]
    pub group: String,
    /// The resource in plural, or for some failures the kind.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 3, omit_zero)]
    pub kind: String,
    /// The uid of the object.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 6, omit_zero)]
    pub uid: String,
    /// The individual causes of the failure, such as invalid fields.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 4, list_type = "atomic")]
    pub causes: Vec<StatusCause>,
    /// After how many seconds to try again.
    #[serde(skip_serializing_if = "is_zero")]
    #[k8s(number = 5, omit_zero)]
    pub retry_after_seconds: i32,
}

/// One cause of a failure.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apimachinery.pkg.apis.meta.v1")]
pub struct StatusCause {
    /// The type of cause, as one machine-readable word.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 1, omit_zero)]
    pub reason: String,
    /// A human-readable explanation.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 2, omit_zero)]
    pub message: String,
    /// The field that is wrong, as a path from the root of the object, such as `spec.rules[0]`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(number = 3, omit_zero)]
    pub field: String,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde asks with a reference")]
fn is_zero(number: &i32) -> bool {
    *number == 0
}
