//! A clause is one resource rule or non-resource rule. Generates sample requests for a clause.

use std::borrow::Cow;
use std::collections::BTreeSet;

use apf::classify::{ALL, is_all, non_resource_rule_matches, resource_rule_matches};
use apf::digest::Target;
use api::flowcontrol::v1::{NonResourcePolicyRule, PolicyRulesWithSubjects, ResourcePolicyRule};

use super::values::{is_possible_group, is_possible_resource};
use crate::request::method_of;

const RESOURCE_VERBS: [&str; 8] =
    ["list", "get", "watch", "create", "update", "patch", "delete", "deletecollection"];
/// The verbs to try for a non-resource rule with the verb `*`. Such a request's verb is its HTTP
/// method. A rule cannot list `post`, so it tests the wildcard itself.
const PATH_VERBS: [&str; 2] = ["get", "post"];

#[derive(Debug, Clone)]
pub(super) enum Clause<'a> {
    Resource(Cow<'a, ResourcePolicyRule>),
    Path(Cow<'a, NonResourcePolicyRule>),
}

/// A sample request to classify, as (HTTP method, URI).
pub(super) type Candidate<'a> = (&'a str, String);

/// The clauses of a rule, each with its field path relative to the rule.
pub(super) fn of(rule: &PolicyRulesWithSubjects) -> impl Iterator<Item = (String, Clause<'_>)> {
    let resources = rule.resource_rules.iter().enumerate().map(|(number, rule)| {
        (format!("resourceRules[{number}]"), Clause::Resource(Cow::Borrowed(rule)))
    });
    resources.chain(rule.non_resource_rules.iter().enumerate().map(|(number, rule)| {
        (format!("nonResourceRules[{number}]"), Clause::Path(Cow::Borrowed(rule)))
    }))
}

impl From<ResourcePolicyRule> for Clause<'_> {
    fn from(rule: ResourcePolicyRule) -> Self {
        Self::Resource(Cow::Owned(rule))
    }
}

impl Clause<'_> {
    pub(super) fn matches(&self, target: &Target<'_>) -> bool {
        match (self, target) {
            (Self::Resource(rule), Target::Resource(target)) => resource_rule_matches(rule, target),
            (Self::Path(rule), Target::NonResource { verb, path }) => {
                non_resource_rule_matches(rule, verb, path)
            }
            _ => false,
        }
    }

    /// Generates a request for each combination of the clause's values. `*` is replaced by a
    /// familiar value such as `pods`, which makes a readable example, and by `unnamed`, a name that
    /// only `*` matches. Once parsed, some of these requests may not match the clause.
    pub(super) fn candidates<'s>(
        &'s self,
        unnamed: &'s str,
    ) -> Box<dyn Iterator<Item = Candidate<'s>> + 's> {
        match self {
            Self::Path(rule) => Box::new(values(&rule.verbs, &PATH_VERBS).flat_map(move |verb| {
                let paths = rule.non_resource_urls.iter().flat_map(move |url| paths(url, unnamed));
                paths.map(move |path| (method_of(verb), path))
            })),
            Self::Resource(rule) => {
                let groups =
                    values(&rule.api_groups, &["", unnamed]).filter(|it| is_possible_group(it));
                let resources = groups.flat_map(move |group| {
                    let resources = values(&rule.resources, &["pods", unnamed]);
                    resources.filter(|it| is_possible_resource(it)).map(move |it| (group, it))
                });
                Box::new(resources.flat_map(move |(group, resource)| {
                    let namespaces = values(&rule.namespaces, &["default", unnamed]);
                    namespaces.chain(rule.cluster_scope.then_some("")).flat_map(move |namespace| {
                        let verbs = values(&rule.verbs, &RESOURCE_VERBS);
                        verbs.map(move |verb| request(verb, group, resource, namespace))
                    })
                }))
            }
        }
    }

    /// The lengths of the clause's lists, except for the verbs, which are always few.
    pub(super) fn lengths(&self) -> [u64; 3] {
        let lengths = match self {
            Self::Resource(it) => {
                [it.api_groups.len(), it.resources.len(), it.namespaces.len() + 1]
            }
            Self::Path(it) => [it.non_resource_urls.len(), 1, 1],
        };
        lengths.map(|length| length as u64)
    }

    /// The intersection of two clauses; `None` if they clearly do not overlap.
    pub(super) fn meet(&self, other: &Self) -> Option<Clause<'static>> {
        let some = |values: Vec<String>| (!values.is_empty()).then_some(values);
        match (self, other) {
            (Self::Resource(a), Self::Resource(b)) => Some(Clause::from(ResourcePolicyRule {
                verbs: some(common(&a.verbs, &b.verbs))?,
                api_groups: some(common(&a.api_groups, &b.api_groups))?,
                resources: some(common(&a.resources, &b.resources))?,
                cluster_scope: a.cluster_scope && b.cluster_scope,
                namespaces: common(&a.namespaces, &b.namespaces),
            })),
            (Self::Path(a), Self::Path(b)) => {
                Some(Clause::Path(Cow::Owned(NonResourcePolicyRule {
                    verbs: some(common(&a.verbs, &b.verbs))?,
                    non_resource_urls: [&a.non_resource_urls[..], &b.non_resource_urls].concat(),
                })))
            }
            _ => None,
        }
    }
}

fn common(a: &[String], b: &[String]) -> Vec<String> {
    match (is_all(a), is_all(b)) {
        (true, _) => b.to_vec(),
        (_, true) => a.to_vec(),
        _ => {
            let b = BTreeSet::from_iter(b);
            a.iter().filter(|value| b.contains(value)).cloned().collect()
        }
    }
}

fn values<'a>(list: &'a [String], for_all: &[&'a str]) -> std::vec::IntoIter<&'a str> {
    let values =
        if is_all(list) { for_all.to_vec() } else { list.iter().map(|it| &**it).collect() };
    values.into_iter()
}

fn paths(pattern: &str, unnamed: &str) -> Vec<String> {
    let below = |directory: &str| format!("{}/{unnamed}", escaped(directory.trim_end_matches('/')));
    match pattern.strip_suffix('*') {
        _ if pattern == ALL => vec!["/version".to_owned(), below("")],
        Some(directory) => vec![below(directory)],
        None => vec![escaped(pattern), below(pattern)],
    }
}

fn escaped(path: &str) -> String {
    path.replace('%', "%25").replace('?', "%3F").replace('#', "%23")
}

/// Builds the method and URI for a verb. An empty namespace means cluster scope.
pub(super) fn request<'v>(
    verb: &'v str,
    group: &str,
    resource: &str,
    namespace: &str,
) -> Candidate<'v> {
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    let mut uri = if group.is_empty() { "/api/v1".to_owned() } else { format!("/apis/{group}/v1") };
    let has_name = !subresource.is_empty() || matches!(verb, "get" | "update" | "patch" | "delete");
    // The namespace of a request for a Namespace is that object's name.
    let segments = match (resource, namespace) {
        ("namespaces", "") => ["", "", resource, if has_name { "a" } else { "" }, subresource],
        ("namespaces", _) => ["", "", resource, namespace, subresource],
        _ => [
            if namespace.is_empty() { "" } else { "namespaces" },
            namespace,
            resource,
            if has_name { "a" } else { "" },
            subresource,
        ],
    };
    uri.extend(segments.into_iter().filter(|it| !it.is_empty()).flat_map(|it| ["/", it]));
    if verb == "watch" {
        uri.push_str("?watch=true");
    }
    (method_of(verb), uri)
}
