//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::authenticate::service_account::legacy::issue_secret_token;
pub use crate::authenticate::service_account::remarks::TokenRemarks;
pub use crate::authorize::rbac::bootstrap::lines::{PolicyLine, policy_lines};
pub use crate::component_users::{certificate_user, controller_user};

use api::selector::Selector;

use crate::authorize::rbac::aggregate::ClusterRoles;
use crate::authorize::rbac::{AggregationRule, LabelSelector, PolicyRule, Role};

/// Returns the rules of the ClusterRole `name`. If it is aggregated, they include the rules of the
/// roles that it selects from `cluster_roles`.
#[must_use]
pub fn effective_rules(cluster_roles: &[Role], name: &str) -> Vec<PolicyRule> {
    ClusterRoles::of(cluster_roles).effective_rules(name)
}

/// The selectors of an aggregated ClusterRole in their order, without repetitions.
#[must_use]
pub fn part_selectors(rule: &AggregationRule) -> Vec<Selector> {
    rule.distinct_selectors().map(LabelSelector::to_selector).collect()
}
