//! Parses the configuration of the ResourceQuota admission plugin.

use admission::LimitedResource;
use api::Schema;
use api::decode::null_as_empty;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::files::{self, Expected};

const FILE: Expected =
    Expected { versions: &["v1"], ..Expected::of_server("ResourceQuotaConfiguration") };
/// The quota scopes that are supported in `matchScopes`.
const SCOPES: [&str; 6] = [
    "BestEffort",
    "CrossNamespacePodAffinity",
    "NotBestEffort",
    "NotTerminating",
    "PriorityClass",
    "Terminating",
];

/// The configuration of the ResourceQuota admission plugin.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct ResourceQuotaConfiguration {
    /// `ResourceQuotaConfiguration`
    kind: String,
    /// `apiserver.config.k8s.io/v1`
    api_version: String,
    /// The resources that may be consumed only if a quota covers them.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    limited_resources: Vec<Limited>,
}

/// A resource whose consumption requires a covering quota.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct Limited {
    /// The resource's API group.
    api_group: String,
    /// The resource's plural name.
    resource: String,
    /// Substrings of the quota resource names that require a quota.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    match_contains: Vec<String>,
    /// The scopes that require a quota.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    match_scopes: Vec<Scope>,
}

/// A requirement of a scope selector.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.apiserver.v1")]
struct Scope {
    /// The scope.
    scope_name: String,
    /// `In`, `NotIn`, `Exists` or `DoesNotExist`
    operator: String,
    /// The values for `In` and `NotIn`.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    values: Vec<String>,
}

pub(super) fn parse(text: &[u8]) -> Result<Vec<LimitedResource>, String> {
    let ResourceQuotaConfiguration { limited_resources, .. } = files::object(text, FILE)?;
    limited_resources
        .into_iter()
        .enumerate()
        .map(|(index, given)| check_limited_resource(index, given))
        .collect()
}

/// Validates and converts the entry of `limitedResources` at `index`.
fn check_limited_resource(index: usize, given: Limited) -> Result<LimitedResource, String> {
    if given.resource.is_empty() {
        return Err(format!("limitedResources[{index}].resource: Required value"));
    }
    let mut names = given.match_scopes.iter().map(|scope| scope.scope_name.as_str());
    if let Some(name) = names.find(|name| !SCOPES.contains(name)) {
        return Err(format!("limitedResources[{index}]: the scope {name:?} is not supported"));
    }

    Ok(LimitedResource {
        group: given.api_group,
        resource: given.resource,
        match_contains: given.match_contains,
        match_scopes: given.match_scopes.iter().map(|scope| json!(scope)).collect(),
    })
}
