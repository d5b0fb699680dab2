//! The lint rules and their severities.

use std::str::FromStr;

use serde::{Serialize, Serializer};

use super::Expectation;

/// How much a finding matters. Errors and warnings fail a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The object cannot work as written.
    Error,
    /// The object probably does not do what was meant.
    Warning,
    /// The object works, but is worth a look.
    Note,
}

macro_rules! rules {
    ($($name:ident $id:literal $severity:ident $about:literal)*) => {
        /// A kind of finding. `docs/reference/apf.md` describes each.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $(#[doc = $about] $name,)*
        }

        impl Rule {
            /// All rules, the most severe first.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The rule's name in reports and flags.
            #[must_use]
            pub const fn id(self) -> &'static str {
                match self {
                    $(Self::$name => $id,)*
                }
            }

            /// The rule's default severity, which a [`Policy`] can override.
            #[must_use]
            pub const fn severity(self) -> Severity {
                match self {
                    $(Self::$name => Severity::$severity,)*
                }
            }
        }
    };
}

rules! {
    Shadowed "shadowed" Error "Earlier FlowSchemas take all that a schema or rule matches."
    Dangling "dangling" Error "A FlowSchema's level is missing."
    NeverMatches "never-matches" Error "A value that no request has."
    Reverted "reverted" Error "kube-apiserver will undo the object."
    RemovedVersion "removed-version" Error "It is written in v1beta3 or older."
    Duplicate "duplicate" Error "One path has two different objects of one name."
    UnmetExpectation "unmet-expectation" Error "An expectation of the user does not hold."
    RemovedAccount "removed-account" Error "A FlowSchema names a ServiceAccount that a change removes."
    MovedLeaderElection "moved-leader-election" Warning "Built-in leader election leaves its level."
    MovedHeartbeats "moved-heartbeats" Warning "The heartbeats of nodes leave their level."
    CrowdedLeaderElection "crowded-leader-election" Warning "Other requests reach `leader-election`."
    HalvedLevel "halved-level" Warning "`leader-election` or `node-high` loses over half its seats."
    OpenExempt "open-exempt" Warning "Resources are exempt for everyone, or for anonymous users."
    ScopeGap "scope-gap" Warning "Lists and watches over all namespaces escape."
    ListWithoutWatch "list-without-watch" Warning "Streaming lists escape."
    Tie "tie" Warning "Names decide between two FlowSchemas."
    CapBorrows "cap-borrows" Warning "A level that rejects has no borrowing limit."
    Starved "starved" Warning "A level that queues can fall to no seats."
    Dilution "dilution" Warning "A built-in level loses over a tenth of its seats."
    WideExempt "wide-exempt" Warning "All resources are exempt for somebody."
    LeasesInBulk "leases-in-bulk" Note "A controller's leases queue with its other work."
    DiscoveryGap "discovery-gap" Note "All resources match, but no paths."
    OneFlow "one-flow" Note "Queues without a distinguisher."
    UnusedLevel "unused-level" Note "No request reaches a level."
    NoBlock "no-block" Note "A level that rejects and has no seats still serves requests."
    UnknownSubject "unknown-subject" Note "A subject has a kind that only a vendor's server knows."
}

/// The error for a string that is not the ID of a lint rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown rule {0:?}: the rules are {ids}", ids = joined_rule_ids())]
pub struct UnknownRule(String);

fn joined_rule_ids() -> String {
    Rule::ALL.iter().map(|rule| rule.id()).collect::<Vec<_>>().join(", ")
}

impl FromStr for Rule {
    type Err = UnknownRule;

    fn from_str(id: &str) -> Result<Self, UnknownRule> {
        let rule = Self::ALL.iter().find(|rule| rule.id() == id.trim());
        rule.copied().ok_or_else(|| UnknownRule(id.to_owned()))
    }
}

impl Serialize for Rule {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.id())
    }
}

/// What the user asks of a run: other severities for rules, and checks of their own.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// Rules that are not reported.
    pub allowed: Vec<Rule>,
    /// Rules that are reported as errors, even if they are also in `allowed`.
    pub denied: Vec<Rule>,
    /// What must hold in the configuration.
    pub expectations: Vec<Expectation>,
}

impl Policy {
    pub(super) fn severity(&self, rule: Rule, found: Severity) -> Option<Severity> {
        match self.denied.contains(&rule) {
            true => Some(Severity::Error),
            false => (!self.allowed.contains(&rule)).then_some(found),
        }
    }
}
