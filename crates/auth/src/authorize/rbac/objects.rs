//! The fields of roles and bindings that authorization reads.

use std::collections::{BTreeMap, BTreeSet};

use api::json::Fields as _;
use api::selector::{Requirement, Selector};
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use super::rule::PolicyRule;

/// A `ClusterRole`, or a `Role` if it has a namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Role {
    /// Name, namespace and labels.
    pub metadata: Metadata,
    /// What the role allows.
    #[serde(deserialize_with = "null_as_default")]
    pub rules: Vec<PolicyRule>,
    /// If present, the role also has the rules of other cluster roles.
    pub aggregation_rule: Option<AggregationRule>,
}

/// A `ClusterRoleBinding`, or a `RoleBinding` if it has a namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Binding {
    /// Name and namespace.
    pub metadata: Metadata,
    /// The subjects that are granted the role.
    #[serde(deserialize_with = "null_as_default")]
    pub subjects: Vec<Subject>,
    /// The granted role.
    pub role_ref: RoleRef,
}

/// The metadata that policy depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Metadata {
    /// Name of the object.
    pub name: String,
    /// The namespace; empty for cluster-scoped objects.
    pub namespace: String,
    /// The labels, by which aggregated ClusterRoles select other ClusterRoles.
    #[serde(deserialize_with = "null_as_default")]
    pub labels: BTreeMap<String, String>,
}

/// A user, group or service account in a binding.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Subject {
    /// `User`, `Group` or `ServiceAccount`; other kinds match no user.
    pub kind: String,
    /// Name of the user, group or service account.
    pub name: String,
    /// A service account's namespace. If empty, the binding's namespace is used.
    pub namespace: String,
}

/// The role that a binding grants.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct RoleRef {
    /// `ClusterRole` or `Role`.
    pub kind: String,
    /// Name of the role.
    pub name: String,
}

/// Selects the ClusterRoles to aggregate: those that match any selector.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AggregationRule {
    /// The selectors.
    #[serde(deserialize_with = "null_as_default")]
    pub cluster_role_selectors: Vec<LabelSelector>,
}

/// A selector by labels; every requirement must hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LabelSelector {
    /// Labels that must have these values.
    #[serde(deserialize_with = "null_as_default")]
    pub match_labels: BTreeMap<String, String>,
    /// Requirements with an operator.
    #[serde(deserialize_with = "null_as_default")]
    pub match_expressions: Vec<LabelSelectorRequirement>,
}

/// A requirement on one label.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct LabelSelectorRequirement {
    /// The label.
    pub key: String,
    /// `In`, `NotIn`, `Exists` or `DoesNotExist`; other operators match nothing.
    pub operator: String,
    /// Values for `In` and `NotIn`.
    #[serde(deserialize_with = "null_as_default")]
    pub values: Vec<String>,
}

/// A set of roles and bindings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PolicyObjects {
    /// Every `ClusterRole`.
    pub cluster_roles: Vec<Role>,
    /// Every `ClusterRoleBinding`.
    pub cluster_role_bindings: Vec<Binding>,
    /// Every `Role`.
    pub roles: Vec<Role>,
    /// Every `RoleBinding`.
    pub role_bindings: Vec<Binding>,
}

/// A change of the policy.
#[derive(Debug)]
pub enum PolicyChange {
    /// These objects were created or updated.
    Put(PolicyObjects),
    /// An object was deleted.
    Delete {
        /// `Role`, `ClusterRole`, `RoleBinding` or `ClusterRoleBinding`.
        kind: String,
        /// The object's namespace; empty for the cluster-scoped kinds.
        namespace: String,
        /// The object's name.
        name: String,
    },
}

/// An object that is not a valid role or binding.
#[derive(Debug, thiserror::Error)]
pub enum ObjectError {
    /// The kind is not `Role`, `ClusterRole`, `RoleBinding` or `ClusterRoleBinding`.
    #[error("{0:?} is not a kind of role or binding")]
    UnknownKind(String),
    /// A field has the wrong type.
    #[error("a policy object cannot be read: {0}")]
    Malformed(#[from] serde_json::Error),
}

impl PolicyObjects {
    /// Adds an object by its `kind`. Fields that authorization does not need are ignored.
    ///
    /// # Errors
    /// [`ObjectError`] for another kind or a malformed object.
    pub fn add(&mut self, object: &Value) -> Result<(), ObjectError> {
        let kind = object.text("kind");
        self.read(kind, object)
    }

    /// Deserializes an object of that kind, from a `Value` or directly from JSON, and adds it.
    ///
    /// # Errors
    /// [`ObjectError`] for another kind or a malformed object.
    pub fn read<'de, D>(&mut self, kind: &str, object: D) -> Result<(), ObjectError>
    where
        D: Deserializer<'de, Error = serde_json::Error>,
    {
        match kind {
            "ClusterRole" => self.cluster_roles.push(Role::deserialize(object)?),
            "ClusterRoleBinding" => self.cluster_role_bindings.push(Binding::deserialize(object)?),
            "Role" => self.roles.push(Role::deserialize(object)?),
            "RoleBinding" => self.role_bindings.push(Binding::deserialize(object)?),
            other => return Err(ObjectError::UnknownKind(other.to_owned())),
        }
        Ok(())
    }
}

impl AggregationRule {
    /// The label selectors of the roles to aggregate, in their order and without duplicates.
    #[must_use]
    pub fn selectors(&self) -> Vec<Selector> {
        self.distinct_selectors().map(LabelSelector::to_selector).collect()
    }

    /// The selectors in their original order, without duplicates.
    pub(crate) fn distinct_selectors(&self) -> impl Iterator<Item = &LabelSelector> {
        let mut seen = BTreeSet::new();
        self.cluster_role_selectors.iter().filter(move |&selector| {
            let expressions = selector.match_expressions.iter();
            let expressions: Vec<_> =
                expressions.map(|it| (&it.key, &it.operator, &it.values)).collect();
            seen.insert((&selector.match_labels, expressions))
        })
    }
}

impl LabelSelector {
    /// Whether the labels meet every requirement. An empty selector matches everything.
    #[must_use]
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.to_selector().matches(labels)
    }

    pub(crate) fn to_selector(&self) -> Selector {
        let labels =
            self.match_labels.iter().map(|(key, value)| Requirement::new(key, "In", [value]));
        let expressions = self.match_expressions.iter();
        labels
            .chain(
                expressions.map(|each| Requirement::new(&each.key, &each.operator, &each.values)),
            )
            .collect()
    }
}

/// Deserializes `null` as the default value, because Go writes nil lists and maps as `null`.
pub(super) fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
