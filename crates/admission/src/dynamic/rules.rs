//! The rules of webhooks and policies: operations, groups, versions, resources and scope.
//!
//! Upstream: `Matcher.Matches` in `k8s.io/apiserver/pkg/admission/plugin/webhook/predicates/rules`.

use serde_json::Value;

/// The request attributes that rules match.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RuleTarget<'a> {
    /// `CREATE`, `UPDATE`, `DELETE` or `CONNECT`
    pub(crate) operation: &'static str,
    pub(crate) group: &'a str,
    pub(crate) version: &'a str,
    /// The plural.
    pub(crate) resource: &'a str,
    /// Empty for the main resource.
    pub(crate) subresource: &'a str,
    /// Empty for cluster-scoped resources; for a Namespace, its own name.
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
}

impl RuleTarget<'_> {
    fn is_cluster_scoped(&self) -> bool {
        self.namespace.is_empty() || self.is_namespace()
    }

    /// Whether the resource is `namespaces`.
    pub(crate) fn is_namespace(&self) -> bool {
        self.group.is_empty() && self.resource == "namespaces"
    }
}

/// One rule of a webhook or policy.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    operations: Vec<String>,
    groups: Vec<String>,
    versions: Vec<String>,
    /// Resources and subresources; `*` stands for all of either.
    resources: Vec<(String, String)>,
    /// Empty for all names.
    names: Vec<String>,
    scope: RuleScope,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RuleScope {
    All,
    Cluster,
    Namespaced,
}

impl Rule {
    /// The rules of a list, which may be absent.
    pub(crate) fn list(rules: &Value) -> Vec<Self> {
        rules.as_array().into_iter().flatten().map(Self::of).collect()
    }

    fn of(rule: &Value) -> Self {
        let texts = |field: &str| -> Vec<String> {
            let list = rule[field].as_array().into_iter().flatten();
            list.filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let split = |text: String| match text.split_once('/') {
            Some((resource, subresource)) => (resource.to_owned(), subresource.to_owned()),
            None => (text, String::new()),
        };
        Self {
            operations: texts("operations"),
            groups: texts("apiGroups"),
            versions: texts("apiVersions"),
            resources: texts("resources").into_iter().map(split).collect(),
            names: texts("resourceNames"),
            scope: match rule["scope"].as_str() {
                Some("Cluster") => RuleScope::Cluster,
                Some("Namespaced") => RuleScope::Namespaced,
                _ => RuleScope::All,
            },
        }
    }

    /// Whether the rule matches a request.
    pub(crate) fn matches(&self, target: &RuleTarget<'_>) -> bool {
        let names =
            |list: &[String], wanted: &str| list.iter().any(|each| matches_pattern(each, wanted));
        names(&self.operations, target.operation)
            && names(&self.groups, target.group)
            && names(&self.versions, target.version)
            && self.resources.iter().any(|(resource, subresource)| {
                matches_pattern(resource, target.resource)
                    && matches_pattern(subresource, target.subresource)
            })
            && (self.names.is_empty() || self.names.iter().any(|name| name == target.name))
            && match self.scope {
                RuleScope::All => true,
                RuleScope::Cluster => target.is_cluster_scoped(),
                RuleScope::Namespaced => !target.is_cluster_scoped(),
            }
    }
}

fn matches_pattern(pattern: &str, wanted: &str) -> bool {
    pattern == "*" || pattern == wanted
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn target<'a>(resource: &'a str, subresource: &'a str, namespace: &'a str) -> RuleTarget<'a> {
        let group = "";
        let version = "v1";
        RuleTarget {
            operation: "CREATE",
            group,
            version,
            resource,
            subresource,
            namespace,
            name: "a",
        }
    }

    fn rule(resources: &[&str]) -> Value {
        json!({ "operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
            "resources": resources })
    }

    #[test]
    fn resources_and_subresources_match_by_name_or_wildcard() {
        for (pattern, whole, status, other) in [
            ("pods", true, false, false),
            ("pods/status", false, true, false),
            ("pods/*", true, true, false),
            ("*", true, false, true),
            ("*/status", false, true, false),
            ("*/*", true, true, true),
        ] {
            let rule = Rule::of(&rule(&[pattern]));
            assert_eq!(rule.matches(&target("pods", "", "ns")), whole, "{pattern}");
            assert_eq!(rule.matches(&target("pods", "status", "ns")), status, "{pattern}");
            assert_eq!(rule.matches(&target("nodes", "", "")), other, "{pattern}");
        }
    }

    #[test]
    fn every_part_of_a_rule_must_match() {
        let pod = target("pods", "", "ns");
        for (field, value, expected) in [
            ("operations", json!(["*"]), true),
            ("operations", json!(["UPDATE", "DELETE"]), false),
            ("apiGroups", json!(["*"]), true),
            ("apiGroups", json!(["apps"]), false),
            ("apiVersions", json!(["v2"]), false),
            ("resources", json!([]), false),
            ("resourceNames", json!(["a"]), true),
            ("resourceNames", json!(["b"]), false),
        ] {
            let mut rule = rule(&["pods"]);
            rule[field] = value;
            assert_eq!(Rule::of(&rule).matches(&pod), expected, "{rule}");
        }
    }

    #[test]
    fn namespaces_are_cluster_scoped() {
        for (scope, pod, node, namespace) in [
            ("*", true, true, true),
            ("Namespaced", true, false, false),
            ("Cluster", false, true, true),
        ] {
            let mut rule = rule(&["*"]);
            rule["scope"] = json!(scope);
            let rule = Rule::of(&rule);
            assert_eq!(rule.matches(&target("pods", "", "ns")), pod, "{scope}");
            assert_eq!(rule.matches(&target("nodes", "", "")), node, "{scope}");
            assert_eq!(rule.matches(&target("namespaces", "", "a")), namespace, "{scope}");
        }
    }
}
