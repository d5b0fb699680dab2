//! The kinds of reviews, and their paths.

use api::meta::GroupVersionKind;

const AUTHENTICATION: &str = "authentication.k8s.io";
const AUTHORIZATION: &str = "authorization.k8s.io";
const VERSION: &str = "v1";

/// The kind of a review.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReviewKind {
    /// A SelfSubjectReview, which returns the caller's user information.
    SelfSubject,
    /// A TokenReview, which authenticates a token.
    Token,
    /// A SelfSubjectAccessReview, which checks a permission of the caller.
    SelfSubjectAccess,
    /// A SubjectAccessReview, which checks a permission of any user.
    SubjectAccess,
    /// A LocalSubjectAccessReview, with the namespace from its URL.
    LocalSubjectAccess(String),
    /// A SelfSubjectRulesReview, which lists the caller's permissions in a namespace.
    SelfSubjectRules,
}

impl ReviewKind {
    pub(crate) fn has_group(group: &str) -> bool {
        registry::catalog::REVIEW_GROUPS.contains(&group)
    }

    pub(crate) fn has_version(group: &str, version: &str) -> bool {
        Self::has_group(group) && version == VERSION
    }

    pub(crate) fn find(group: &str, version: &str, parts: &[&str]) -> Option<Self> {
        if !Self::has_version(group, version) {
            return None;
        }
        match (group, parts) {
            (AUTHENTICATION, ["selfsubjectreviews"]) => Some(Self::SelfSubject),
            (AUTHENTICATION, ["tokenreviews"]) => Some(Self::Token),
            (AUTHORIZATION, ["selfsubjectaccessreviews"]) => Some(Self::SelfSubjectAccess),
            (AUTHORIZATION, ["subjectaccessreviews"]) => Some(Self::SubjectAccess),
            (AUTHORIZATION, ["selfsubjectrulesreviews"]) => Some(Self::SelfSubjectRules),
            (AUTHORIZATION, ["namespaces", namespace, "localsubjectaccessreviews"]) => {
                Some(Self::LocalSubjectAccess((*namespace).to_owned()))
            }
            _ => None,
        }
    }

    pub(crate) fn group(&self) -> &'static str {
        match self {
            Self::SelfSubject | Self::Token => AUTHENTICATION,
            _ => AUTHORIZATION,
        }
    }

    pub(crate) fn namespace(&self) -> &str {
        match self {
            Self::LocalSubjectAccess(namespace) => namespace,
            _ => "",
        }
    }

    pub(crate) fn group_version(&self) -> String {
        format!("{}/{VERSION}", self.group())
    }

    pub(crate) fn group_version_kind(&self) -> GroupVersionKind {
        GroupVersionKind::new(self.group(), VERSION, self.kind())
    }

    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::SelfSubject => "SelfSubjectReview",
            Self::Token => "TokenReview",
            Self::SelfSubjectAccess => "SelfSubjectAccessReview",
            Self::SubjectAccess => "SubjectAccessReview",
            Self::LocalSubjectAccess(_) => "LocalSubjectAccessReview",
            Self::SelfSubjectRules => "SelfSubjectRulesReview",
        }
    }
}
