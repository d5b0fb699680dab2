//! A user's permissions, for `SelfSubjectRulesReview`.

use serde::Serialize;

/// Permissions on resources.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ResourceRule {
    /// Allowed verbs.
    pub verbs: Vec<String>,
    /// The API groups in which the verbs are allowed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub api_groups: Vec<String>,
    /// The resources on which the verbs are allowed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resources: Vec<String>,
    /// The names of the objects on which the verbs are allowed. An empty list means all objects.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub resource_names: Vec<String>,
}

/// Permissions on non-resource paths.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NonResourceRule {
    /// Allowed verbs.
    pub verbs: Vec<String>,
    /// The paths on which the verbs are allowed.
    #[serde(rename = "nonResourceURLs", skip_serializing_if = "Vec::is_empty")]
    pub non_resource_urls: Vec<String>,
}

/// A user's permissions, as far as the authorizers can list them. This is the review's `status`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UserRules {
    /// Permissions on resources.
    pub resource_rules: Vec<ResourceRule>,
    /// Permissions on non-resource paths.
    pub non_resource_rules: Vec<NonResourceRule>,
    /// Whether the lists may be incomplete.
    pub incomplete: bool,
    /// The error that occurred while listing, if any.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub evaluation_error: String,
}

impl UserRules {
    /// Rules that allow everything.
    #[must_use]
    pub fn all() -> Self {
        let any = || vec!["*".to_owned()];
        Self {
            resource_rules: vec![ResourceRule {
                verbs: any(),
                api_groups: any(),
                resources: any(),
                resource_names: Vec::new(),
            }],
            non_resource_rules: vec![NonResourceRule { verbs: any(), non_resource_urls: any() }],
            ..Self::default()
        }
    }
}
