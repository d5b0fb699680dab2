//! `DeleteOptions` and its preconditions.

use serde::{Deserialize, Serialize};

use crate::Schema;

/// How an object is to be deleted.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apimachinery.pkg.apis.meta.v1")]
pub struct DeleteOptions {
    /// The kind of object this is.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub kind: String,
    /// The API group and version this object is written in.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[k8s(omit_zero)]
    pub api_version: String,
    /// The seconds that the object has to terminate; 0 means at once. Each kind has a default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 1)]
    pub grace_period_seconds: Option<i64>,
    /// Conditions that the object must meet, or the request fails with a conflict.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 2)]
    pub preconditions: Option<Preconditions>,
    /// Whether to keep dependents. Superseded by `propagationPolicy`; do not set both.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 3)]
    pub orphan_dependents: Option<bool>,
    /// How dependents are handled: `Orphan` keeps them, `Background` deletes them afterwards,
    /// `Foreground` deletes them first. The default depends on the kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 4)]
    pub propagation_policy: Option<String>,
    /// `All`, the only valid value, processes the request without storing the result.
    #[serde(
        skip_serializing_if = "Vec::is_empty",
        deserialize_with = "crate::decode::null_as_empty"
    )]
    #[k8s(number = 5, list_type = "atomic")]
    pub dry_run: Vec<String>,
    /// Deletes an object even if its stored data is unreadable. This skips finalizers and
    /// preconditions, so cleanup may not happen.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 6)]
    pub ignore_store_read_error_with_cluster_breaking_potential: Option<bool>,
}

/// Conditions that an object must meet for a request to proceed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apimachinery.pkg.apis.meta.v1")]
pub struct Preconditions {
    /// The uid the object must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 1)]
    pub uid: Option<String>,
    /// The revision the object must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[k8s(number = 2)]
    pub resource_version: Option<String>,
}
