//! The `audit.k8s.io/v1` `Policy`, which decides what is logged of each request.

mod document;
mod rule;

use auth::User;
use auth::request_info::RequestInfo;

pub use document::{GroupResources, PolicyDocument, PolicyRule};
use rule::Rule;

use crate::stage::{Level, Stages};

/// A validated audit policy. The first rule that matches a request applies.
#[derive(Debug, Clone, PartialEq)]
pub struct Policy {
    rules: Vec<Rule>,
    default: Plan,
}

/// The policy's decision for one request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// The audit level.
    pub level: Level,
    /// The stages that generate no event.
    pub omitted: Stages,
    /// Whether `metadata.managedFields` is omitted from logged objects.
    pub omits_managed_fields: bool,
}

impl Policy {
    /// The decision of the first matching rule; level `None` if no rule matches. `user` is `None`
    /// if the request ended before its user was known.
    #[must_use]
    pub fn plan(&self, user: Option<&User>, info: &RequestInfo) -> Plan {
        let found = self.rules.iter().find(|rule| rule.matches(user, info));
        found.map_or(self.default, Rule::plan)
    }
}
