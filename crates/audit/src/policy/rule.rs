//! Matches requests against a policy rule.

use auth::User;
use auth::request_info::RequestInfo;

use super::Plan;

/// A validated rule. A request must match all of its lists; an empty list matches everything.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Rule {
    pub(super) plan: Plan,
    pub(super) users: Vec<String>,
    pub(super) user_groups: Vec<String>,
    pub(super) verbs: Vec<String>,
    pub(super) target: RuleTarget,
}

/// The resources or non-resource paths that a rule matches.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum RuleTarget {
    Anything,
    Resources { namespaces: Vec<String>, resources: Vec<GroupResources> },
    Paths(Vec<String>),
}

/// Resources of one group.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct GroupResources {
    pub(super) group: String,
    pub(super) resources: Vec<String>,
    pub(super) names: Vec<String>,
}

fn has(list: &[String], text: &str) -> bool {
    list.iter().any(|item| item == text)
}

impl Rule {
    pub(super) fn plan(&self) -> Plan {
        self.plan
    }

    pub(super) fn matches(&self, user: Option<&User>, info: &RequestInfo) -> bool {
        let user_is = |is: &dyn Fn(&User) -> bool, empty: bool| empty || user.is_some_and(is);
        user_is(&|user| has(&self.users, &user.name), self.users.is_empty())
            && user_is(
                &|user| user.groups.iter().any(|group| has(&self.user_groups, group)),
                self.user_groups.is_empty(),
            )
            && (self.verbs.is_empty() || has(&self.verbs, &info.verb))
            && self.target.matches(info)
    }
}

impl RuleTarget {
    fn matches(&self, info: &RequestInfo) -> bool {
        match self {
            Self::Anything => true,
            Self::Resources { namespaces, resources } => {
                info.is_resource_request
                    && (namespaces.is_empty() || has(namespaces, &info.namespace))
                    && (resources.is_empty() || resources.iter().any(|of| of.matches(info)))
            }
            Self::Paths(paths) => {
                !info.is_resource_request && paths.iter().any(|path| path_matches(path, &info.path))
            }
        }
    }
}

/// Whether a rule's path, which may end in `*`, matches a request's path.
fn path_matches(rule: &str, path: &str) -> bool {
    rule == path || (rule.ends_with('*') && path.starts_with(rule.trim_end_matches('*')))
}

impl GroupResources {
    fn matches(&self, info: &RequestInfo) -> bool {
        (self.group == "*" || self.group == info.api_group)
            && (self.resources.is_empty()
                || ((self.names.is_empty() || has(&self.names, &info.name))
                    && self.resources.iter().any(|rule| resource_matches(rule, info))))
    }
}

/// Matches `*`, `pods`, `pods/log`, `*/log`, or `pods/*`, which includes `pods` itself.
fn resource_matches(rule: &str, info: &RequestInfo) -> bool {
    let resource = info.resource.as_str();
    let subresource = info.subresource.as_str();
    match rule.split_once('/') {
        None => rule == "*" || (rule == resource && subresource.is_empty()),
        Some((of, "*")) if of == resource => true,
        Some(("*", of)) if !subresource.is_empty() && of == subresource => true,
        Some((of, part)) => !subresource.is_empty() && of == resource && part == subresource,
    }
}

#[cfg(test)]
mod tests {
    use super::super::document::PolicyDocument;
    use super::*;
    use crate::stage::Level;

    fn level(rule: &serde_json::Value, method: &str, path: &str) -> Level {
        let document = serde_json::json!({ "rules": [rule] });
        let document: PolicyDocument = serde_json::from_value(document).unwrap();
        let policy = document.check().unwrap();
        let (path, query) = path.split_once('?').map_or((path, None), |(p, q)| (p, Some(q)));
        let info = RequestInfo::resolve(method, path, query).unwrap();
        let user = User::new("alice").with_groups(["dev"]);
        policy.plan(Some(&user), &info).level
    }

    const POD: &str = "/api/v1/namespaces/a/pods/p";

    #[test]
    fn a_rule_matches_what_all_of_its_lists_match() {
        for (rule, method, path, matches) in [
            (r#"{}"#, "GET", POD, true),
            (r#"{"users":["alice"]}"#, "GET", POD, true),
            (r#"{"users":["bob"]}"#, "GET", POD, false),
            (r#"{"userGroups":["ops","dev"]}"#, "GET", POD, true),
            (r#"{"userGroups":["ops"]}"#, "GET", POD, false),
            (r#"{"verbs":["get"]}"#, "GET", POD, true),
            (r#"{"verbs":["list"]}"#, "GET", POD, false),
            (r#"{"verbs":["*"]}"#, "GET", POD, false),
            (r#"{"namespaces":["a"]}"#, "GET", POD, true),
            (r#"{"namespaces":["b"]}"#, "GET", POD, false),
            (r#"{"namespaces":[""]}"#, "GET", "/api/v1/nodes", true),
            (r#"{"namespaces":[""]}"#, "GET", "/version", false),
            (r#"{"nonResourceURLs":["/version"]}"#, "GET", "/version", true),
            (r#"{"nonResourceURLs":["/livez*"]}"#, "GET", "/livez/ping", true),
            (r#"{"nonResourceURLs":["/livez/*"]}"#, "GET", "/livez", false),
            (r#"{"nonResourceURLs":["*"]}"#, "GET", "/api/v1/nodes", false),
            (r#"{"users":["alice"],"verbs":["list"]}"#, "GET", POD, false),
        ] {
            let mut rule: serde_json::Value = serde_json::from_str(rule).unwrap();
            rule["level"] = "Metadata".into();
            let found = level(&rule, method, path) == Level::Metadata;
            assert_eq!(found, matches, "{rule} {path}");
        }
    }

    #[test]
    fn resources_match_by_subresource_and_wildcard() {
        let log = "/api/v1/namespaces/a/pods/p/log";
        let scale = "/apis/apps/v1/namespaces/a/deployments/d/scale";
        for (group, resource, path, matches) in [
            ("", "pods", POD, true),
            ("", "pods", log, false),
            ("", "pods/log", log, true),
            ("", "pods/log", POD, false),
            ("", "pods/*", log, true),
            ("", "pods/*", POD, true),
            ("", "*", log, true),
            ("", "*/log", log, true),
            ("", "*/log", POD, false),
            ("", "*/*", log, false),
            ("apps", "*/scale", scale, true),
            ("*", "*/scale", scale, true),
            ("", "*/scale", scale, false),
        ] {
            let rule = serde_json::json!({
                "level": "Request", "resources": [{ "group": group, "resources": [resource] }],
            });
            assert_eq!(level(&rule, "GET", path) == Level::Request, matches, "{rule} {path}");
        }
    }

    #[test]
    fn a_rule_can_match_a_whole_group_or_named_objects() {
        let whole = serde_json::json!({ "level": "Request", "resources": [{ "group": "" }] });
        assert_eq!(level(&whole, "GET", POD), Level::Request);
        assert_eq!(level(&whole, "GET", "/apis/apps/v1/deployments"), Level::None);
        let named = serde_json::json!({
            "level": "Request", "resources": [{ "resources": ["pods"], "resourceNames": ["p"] }],
        });
        assert_eq!(level(&named, "GET", POD), Level::Request);
        assert_eq!(level(&named, "GET", "/api/v1/namespaces/a/pods/q"), Level::None);
        assert_eq!(level(&named, "GET", "/api/v1/pods"), Level::None);
    }

    #[test]
    fn an_unauthenticated_request_matches_no_user_or_group() {
        let document = serde_json::json!({ "rules": [
            { "level": "Request", "users": ["alice"] },
            { "level": "Request", "userGroups": ["dev"] },
            { "level": "Metadata" },
        ] });
        let document: PolicyDocument = serde_json::from_value(document).unwrap();
        let info = RequestInfo::resolve("GET", POD, None).unwrap();
        assert_eq!(document.check().unwrap().plan(None, &info).level, Level::Metadata);
    }
}
