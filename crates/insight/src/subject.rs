//! The user or the group that a suggestion is for.

use std::fmt;

use apf::classify::SubjectMatcher;
use api::json::Fields as _;
use auth::User;
use auth::authorize::rbac::bootstrap;
use auth::user::{NODES_GROUP, ServiceAccountName};
use features::{Features, Release};
use serde::Serialize;

use crate::flow_rules::is_known_group_name;
use crate::trace::Trace;

/// The users and groups of Kubernetes' own components, and of the control planes of AKS and EKS.
const KUBERNETES_NAMES: [&str; 5] = [
    NODES_GROUP,
    "system:serviceaccounts:kube-system",
    "system:apiserver",
    "system:cloud-controller-manager",
    "aksService",
];
const KUBERNETES_PREFIXES: [&str; 3] = ["system:node:", "system:kube-", "eks:"];

/// One user, or all members of one group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Subject {
    /// The user of this name.
    User(String),
    /// The members of this group.
    Group(String),
}

impl Subject {
    /// Takes `name` for a user, unless it is one of Kubernetes' own groups, or the log has it only
    /// as a group.
    #[must_use]
    pub fn from_name(name: &str, trace: Option<&Trace>) -> Self {
        let user = Self::User(name.to_owned());
        let group = Self::Group(name.to_owned());
        let is_logged_group =
            trace.is_some_and(|trace| group.is_in_log(trace) && !user.is_in_log(trace));
        if is_known_group_name(name) || is_logged_group { group } else { user }
    }

    pub(crate) fn name(&self) -> &str {
        let (Self::User(name) | Self::Group(name)) = self;
        name
    }

    pub(crate) fn is_group(&self) -> bool {
        matches!(self, Self::Group(_))
    }

    /// Whether these are nodes, the control plane, or all service accounts of `kube-system`.
    pub(crate) fn is_kubernetes_itself(&self) -> bool {
        KUBERNETES_NAMES.contains(&self.name())
            || KUBERNETES_PREFIXES.iter().any(|prefix| self.name().starts_with(prefix))
            || ServiceAccountName::from_user_name(self.name()).is_some_and(has_default_binding)
    }

    /// Also true for the other service accounts of `kube-system`, such as those of DNS or the network.
    pub(crate) fn is_part_of_kubernetes(&self) -> bool {
        let account = ServiceAccountName::from_user_name(self.name());
        account.is_some_and(|it| it.namespace == "kube-system") || self.is_kubernetes_itself()
    }

    pub(crate) fn includes(&self, user: &User) -> bool {
        match self {
            Self::User(name) => user.name == *name,
            Self::Group(name) => user.is_in(name),
        }
    }

    /// The subject of a FlowSchema that names exactly this user or group.
    pub(crate) fn matcher(&self) -> SubjectMatcher {
        match self.clone() {
            Self::User(name) => SubjectMatcher::User(name),
            Self::Group(name) => SubjectMatcher::Group(name),
        }
    }

    fn is_in_log(&self, trace: &Trace) -> bool {
        trace.classes.iter().any(|class| self.includes(&class.user))
    }
}

/// Whether Kubernetes' default roles are bound to the account, with any feature gates.
fn has_default_binding(account: ServiceAccountName<'_>) -> bool {
    let features = Features::from_flag(Release::LATEST, ["AllAlpha=true,AllBeta=true"]);
    let lines = bootstrap::policy_lines(features.unwrap_or_default()).flatten();
    let mut objects =
        lines.filter(|it| it.content().contains(account.name)).flat_map(|it| it.object());
    objects.any(|object| {
        let mut subjects = object.items("subjects").iter();
        subjects
            .any(|it| it.text("name") == account.name && it.text("namespace") == account.namespace)
    })
}

impl fmt::Display for Subject {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => out.write_str(name),
            Self::Group(name) => write!(out, "group {name}"),
        }
    }
}
