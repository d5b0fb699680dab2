//! Classification: matches a request to a FlowSchema and computes its flow distinguisher.
//! Upstream: `matchesFlowSchema`.

mod classifier;
mod indexed_rule;
mod router;
mod subject_index;
mod target_index;

use api::flowcontrol::v1::{
    FlowDistinguisherMethod, NonResourcePolicyRule, PolicyRulesWithSubjects, ResourcePolicyRule,
    Subject,
};

use crate::digest::{RequestDigest, ResourceTarget, Target};

pub use classifier::Claim;
pub(crate) use classifier::Classifier;
pub(crate) use indexed_rule::RankedSchema;
pub(crate) use router::effective_method;
pub use router::{Route, Router};
pub(crate) use subject_index::SubjectIndex;

/// The wildcard in rule lists and subject names.
pub const ALL: &str = "*";
const SERVICE_ACCOUNT_PREFIX: &str = "system:serviceaccount:";

/// How a FlowSchema divides its requests into flows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DistinguisherMethod {
    /// All requests form one flow.
    None,
    /// One flow for each user name.
    ByUser,
    /// One flow for each namespace. Requests without a namespace share one more flow.
    ByNamespace,
}

impl DistinguisherMethod {
    /// Converts the API field. An unknown type is treated as no method.
    #[must_use]
    pub fn from_api(method: Option<&FlowDistinguisherMethod>) -> Self {
        match method.map(|method| method.method_type.as_str()) {
            Some("ByUser") => Self::ByUser,
            Some("ByNamespace") => Self::ByNamespace,
            _ => Self::None,
        }
    }

    /// The flow distinguisher of a request (kube-apiserver's `computeFlowDistinguisher`).
    #[must_use]
    pub fn distinguisher<'a>(self, digest: &RequestDigest<'a>) -> &'a str {
        match self {
            Self::None => "",
            Self::ByUser => digest.user_name,
            Self::ByNamespace => digest.target.namespace(),
        }
    }
}

/// Whether a rule's resource or non-resource rules match `target`. Subjects are not checked.
#[must_use]
pub fn target_matches(rule: &PolicyRulesWithSubjects, target: &Target<'_>) -> bool {
    match target {
        Target::Resource(target) => {
            rule.resource_rules.iter().any(|rule| resource_rule_matches(rule, target))
        }
        Target::NonResource { verb, path } => {
            rule.non_resource_rules.iter().any(|rule| non_resource_rule_matches(rule, verb, path))
        }
    }
}

/// The users that a subject matches. Service accounts are recognized by user name alone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubjectMatcher {
    /// No user: the subject's kind is unknown, or the field for that kind is missing.
    Nobody,
    /// Every user.
    Everybody,
    /// The user with this name.
    User(String),
    /// Users whose names have this prefix: all service accounts of a namespace.
    UserNamePrefix(String),
    /// The members of this group.
    Group(String),
}

impl SubjectMatcher {
    /// Builds the matcher for a subject.
    #[must_use]
    pub fn new(subject: &Subject) -> Self {
        let matcher = match subject.kind.as_str() {
            "User" => subject.user.as_ref().map(|user| match user.name.as_str() {
                ALL => Self::Everybody,
                name => Self::User(name.to_owned()),
            }),
            "Group" => subject.group.as_ref().map(|group| match group.name.as_str() {
                ALL => Self::Everybody,
                name => Self::Group(name.to_owned()),
            }),
            "ServiceAccount" => subject.service_account.as_ref().map(|account| {
                let prefix = format!("{SERVICE_ACCOUNT_PREFIX}{}:", account.namespace);
                match account.name.as_str() {
                    ALL => Self::UserNamePrefix(prefix),
                    name => Self::User(prefix + name),
                }
            }),
            _ => None,
        };
        matcher.unwrap_or(Self::Nobody)
    }

    /// Whether the subject matches a user (kube-apiserver's `matchesSubject`). `Classifier` uses
    /// an index instead of calling this for each subject.
    #[must_use]
    pub fn matches(&self, user_name: &str, groups: &[String]) -> bool {
        match self {
            Self::Nobody => false,
            Self::Everybody => true,
            Self::User(name) => name == user_name,
            Self::UserNamePrefix(prefix) => user_name.starts_with(prefix),
            Self::Group(name) => groups.contains(name),
        }
    }
}

/// Whether a rule matches a resource request (kube-apiserver's `matchesResourcePolicyRule`). A
/// namespaced request must match `namespaces`; any other requires `clusterScope`.
#[must_use]
pub fn resource_rule_matches(rule: &ResourcePolicyRule, target: &ResourceTarget<'_>) -> bool {
    ResourceField::ALL.iter().all(|field| field.matches(rule, target))
}

/// A field of a resource rule. The rule matches if all four fields do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceField {
    /// The rule's `namespaces` list and `clusterScope` flag.
    Scope,
    /// The rule's `verbs` list.
    Verbs,
    /// The rule's `apiGroups` list.
    ApiGroups,
    /// The rule's `resources` list.
    Resources,
}

impl ResourceField {
    /// All four fields.
    pub const ALL: [Self; 4] = [Self::Scope, Self::Verbs, Self::ApiGroups, Self::Resources];

    /// The values of this field in `rule`.
    #[must_use]
    pub fn values(self, rule: &ResourcePolicyRule) -> &[String] {
        match self {
            Self::Scope => &rule.namespaces,
            Self::Verbs => &rule.verbs,
            Self::ApiGroups => &rule.api_groups,
            Self::Resources => &rule.resources,
        }
    }

    /// Whether this field of `rule` matches a request.
    #[must_use]
    pub fn matches(self, rule: &ResourcePolicyRule, target: &ResourceTarget<'_>) -> bool {
        let values = self.values(rule);
        match self {
            Self::Scope if target.namespace.is_empty() => rule.cluster_scope,
            Self::Scope => list_matches(values, target.namespace),
            Self::Verbs => list_matches(values, target.verb),
            Self::ApiGroups => list_matches(values, target.api_group),
            Self::Resources => {
                is_all(values)
                    || values.iter().any(|resource| resource_name_matches(resource, target))
            }
        }
    }
}

/// Whether a rule matches a non-resource request (kube-apiserver's `matchesNonResourcePolicyRule`).
#[must_use]
pub fn non_resource_rule_matches(rule: &NonResourcePolicyRule, verb: &str, path: &str) -> bool {
    list_matches(&rule.verbs, verb)
        && rule.non_resource_urls.iter().any(|pattern| path_matches(pattern, path))
}

/// Whether `path` equals a `nonResourceURLs` pattern or is below it: `/healthz` matches
/// `/healthz/ping`, `/` matches everything, and `/healthz/*` does not match `/healthz`.
#[must_use]
pub fn path_matches(pattern: &str, path: &str) -> bool {
    if pattern == ALL || pattern == path {
        return true;
    }
    let directory = pattern.strip_suffix('*').unwrap_or(pattern);
    path.strip_prefix(directory)
        .is_some_and(|rest| directory.ends_with('/') || rest.starts_with('/'))
}

/// Whether a rule's list matches everything. `*` is a wildcard only if it is the list's sole item.
#[must_use]
pub fn is_all(list: &[String]) -> bool {
    matches!(list, [only] if only == ALL)
}

/// Whether a rule's list is the wildcard or contains `value`.
#[must_use]
pub fn list_matches(list: &[String], value: &str) -> bool {
    is_all(list) || list.iter().any(|item| item == value)
}

fn resource_name_matches(resource: &str, target: &ResourceTarget<'_>) -> bool {
    if target.subresource.is_empty() {
        return resource == target.resource;
    }
    resource
        .strip_prefix(target.resource)
        .and_then(|rest| rest.strip_prefix('/'))
        .is_some_and(|subresource| subresource == target.subresource)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{RequestInfo, load_test_vectors, strings};

    #[test]
    fn subject_matching_agrees_with_upstream() {
        for case in load_test_vectors("classification")["subject"].as_array().unwrap() {
            let subject: Subject = serde_json::from_value(case["subject"].clone()).unwrap();
            let user = case["user"].as_str().unwrap();
            let matches = SubjectMatcher::new(&subject).matches(user, &strings(&case["groups"]));
            assert_eq!(Some(matches), case["match"].as_bool(), "{case}");
        }
    }

    #[test]
    fn resource_rule_matching_agrees_with_upstream() {
        for case in load_test_vectors("classification")["resourceRule"].as_array().unwrap() {
            let rule: ResourcePolicyRule = serde_json::from_value(case["rule"].clone()).unwrap();
            let method = case["method"].as_str().unwrap();
            let url = case["url"].as_str().unwrap();
            let info = RequestInfo::read(method, url);
            let matches = match info.target() {
                Target::Resource(target) => resource_rule_matches(&rule, &target),
                Target::NonResource { .. } => false,
            };
            assert_eq!(Some(matches), case["match"].as_bool(), "{case} {info:?}");
        }
    }

    #[test]
    fn non_resource_url_matching_agrees_with_upstream() {
        for case in load_test_vectors("classification")["nonResourceURL"].as_array().unwrap() {
            let pattern = case["rule"].as_str().unwrap();
            let path = case["path"].as_str().unwrap();
            assert_eq!(Some(path_matches(pattern, path)), case["match"].as_bool(), "{case}");
        }
    }

    #[test]
    fn a_star_among_other_values_is_not_a_wildcard() {
        let list = ["*".to_owned(), "get".to_owned()];
        assert!(list_matches(&list, "get"));
        assert!(list_matches(&list, "*"));
        assert!(!list_matches(&list, "list"));
    }
}
