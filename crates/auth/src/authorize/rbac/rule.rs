//! One rule of a role, and what it matches.

use serde::Deserialize;

use super::objects::null_as_default;
use crate::authorize::attributes::{Attributes, ResourceTarget, Target};

/// A rule of a role: verbs and their targets. `*` is a wildcard in every list but `resource_names`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PolicyRule {
    /// Allowed verbs.
    #[serde(deserialize_with = "null_as_default")]
    pub verbs: Vec<String>,
    /// API groups; `""` is the core group.
    #[serde(deserialize_with = "null_as_default")]
    pub api_groups: Vec<String>,
    /// `pods`, `pods/status` or `*/status`.
    #[serde(deserialize_with = "null_as_default")]
    pub resources: Vec<String>,
    /// The names of the objects that the rule applies to. An empty list means all objects.
    #[serde(deserialize_with = "null_as_default")]
    pub resource_names: Vec<String>,
    /// Non-resource paths; a trailing `*` matches any suffix.
    #[serde(rename = "nonResourceURLs", deserialize_with = "null_as_default")]
    pub non_resource_urls: Vec<String>,
}

impl PolicyRule {
    /// Whether the rule allows the request.
    #[must_use]
    pub fn allows(&self, attributes: &Attributes<'_>) -> bool {
        has_value_or_wildcard(&self.verbs, attributes.verb)
            && match attributes.target {
                Target::Resource(target) => self.covers_resource(&target),
                Target::NonResource { path } => self.covers_path(path),
            }
    }

    fn covers_resource(&self, target: &ResourceTarget<'_>) -> bool {
        has_value_or_wildcard(&self.api_groups, target.group)
            && self.resources.iter().any(|own| matches_resource(own, target))
            && (self.resource_names.is_empty()
                || self.resource_names.iter().any(|name| name == target.name))
    }

    fn covers_path(&self, path: &str) -> bool {
        self.non_resource_urls.iter().any(|own| {
            own == path || (own.ends_with('*') && path.starts_with(own.trim_end_matches('*')))
        })
    }
}

fn has_value_or_wildcard(own: &[String], asked: &str) -> bool {
    own.iter().any(|entry| entry == "*" || entry == asked)
}

/// Whether an entry of a rule's `resources`, such as `pods/status`, matches the target. This avoids
/// allocating the string `resource/subresource`.
fn matches_resource(own: &str, target: &ResourceTarget<'_>) -> bool {
    if own == "*" {
        return true;
    }
    match own.split_once('/') {
        None => target.subresource.is_empty() && own == target.resource,
        Some((resource, subresource)) => {
            !target.subresource.is_empty()
                && subresource == target.subresource
                && (resource == "*" || resource == target.resource)
        }
    }
}
