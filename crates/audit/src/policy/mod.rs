//! Which requests are told of, and how much: `Policy` of `audit.k8s.io/v1`.

mod document;
mod rule;

use auth::User;
use auth::request_info::RequestInfo;

pub use document::{GroupResources, PolicyDocument, PolicyRule};
use rule::Rule;

use crate::stage::{Level, Stages};

/// Rules, of which the first that matches a request says how much is told of it.
#[derive(Debug, Clone, PartialEq)]
pub struct Policy {
    rules: Vec<Rule>,
    otherwise: Plan,
}

/// How a request is told of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// How much.
    pub level: Level,
    /// At which stages nothing is told.
    pub omitted: Stages,
    /// Whether objects are told without `metadata.managedFields`.
    pub omits_managed_fields: bool,
}

impl Policy {
    /// What the first matching rule says of a request; nothing is told of one that no rule
    /// matches. `user` is `None` for whoever could not be authenticated.
    #[must_use]
    pub fn plan(&self, user: Option<&User>, info: &RequestInfo) -> Plan {
        let found = self.rules.iter().find(|rule| rule.matches(user, info));
        found.map_or(self.otherwise, Rule::plan)
    }
}
