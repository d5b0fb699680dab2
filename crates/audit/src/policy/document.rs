//! The file format of an audit policy, and its validation.

use api::Schema;
use api::decode::null_as_empty;
use api::meta::ObjectMeta;
use serde::{Deserialize, Serialize};
use validation::field::{Error, ErrorList, Path};
use validation::format::{Unit, dns_subdomain};

use super::rule::{self, Rule, RuleTarget};
use super::{Plan, Policy};
use crate::stage::{Level, Stage, Stages};

/// An audit policy file.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.audit.v1")]
pub struct PolicyDocument {
    /// `Policy`
    pub kind: String,
    /// `audit.k8s.io/v1`
    pub api_version: String,
    /// Ignored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<ObjectMeta>,
    /// The rules. The first that matches a request applies.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub rules: Vec<PolicyRule>,
    /// The stages that generate no event, for all rules.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub omit_stages: Vec<String>,
    /// Whether managed fields are omitted from logged objects, unless a rule overrides it.
    pub omit_managed_fields: bool,
}

/// A rule of an audit policy. An empty list matches everything.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.audit.v1")]
pub struct PolicyRule {
    /// The audit level of matching requests.
    pub level: String,
    /// The user names to match.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub users: Vec<String>,
    /// The groups to match; the user must be in at least one.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub user_groups: Vec<String>,
    /// The verbs to match.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub verbs: Vec<String>,
    /// The resources to match.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub resources: Vec<GroupResources>,
    /// The namespaces to match; the empty string matches cluster-scoped resources.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub namespaces: Vec<String>,
    /// The non-resource paths to match.
    #[serde(rename = "nonResourceURLs", deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub non_resource_urls: Vec<String>,
    /// Further stages that generate no event.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub omit_stages: Vec<String>,
    /// Overrides the policy's `omitManagedFields`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub omit_managed_fields: Option<bool>,
}

/// Resources of one group.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, Schema)]
#[serde(rename_all = "camelCase", default)]
#[k8s(package = "io.k8s.apiserver.pkg.apis.audit.v1")]
pub struct GroupResources {
    /// The group; empty for the core group, `*` for all.
    pub group: String,
    /// Resources and subresources; empty for all.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub resources: Vec<String>,
    /// Object names; empty for all.
    #[serde(deserialize_with = "null_as_empty")]
    #[k8s(list_type = "atomic")]
    pub resource_names: Vec<String>,
}

impl PolicyDocument {
    /// Validates the document and converts it to a [`Policy`].
    ///
    /// # Errors
    ///
    /// All validation errors, with kube-apiserver's messages and order.
    pub fn check(self) -> Result<Policy, String> {
        let mut errors = ErrorList::default();
        let omitted = stages(&self.omit_stages, &Path::new("omitStages"), &mut errors);
        let default =
            Plan { level: Level::None, omitted, omits_managed_fields: self.omit_managed_fields };
        let path = Path::new("rules");
        let rules = self.rules.into_iter().enumerate();
        let rules = rules.map(|(index, rule)| rule.check(default, &path.index(index), &mut errors));
        let rules: Vec<Rule> = rules.collect();
        if let Some(errors) = errors.aggregate() {
            return Err(errors);
        }
        if rules.is_empty() {
            return Err("loaded illegal policy with 0 rules".to_owned());
        }
        Ok(Policy { rules, default })
    }
}

impl PolicyRule {
    fn check(self, whole: Plan, path: &Path, errors: &mut ErrorList) -> Rule {
        let level = level(&self.level, &path.child("level"), errors);
        let urls = path.child("nonResourceURLs");
        check_paths(&self.non_resource_urls, &urls, errors);
        check_resources(&self.resources, &path.child("resources"), errors);
        let omitted = stages(&self.omit_stages, &path.child("omitStages"), errors);

        let plan = Plan {
            level,
            omitted: whole.omitted.union(omitted),
            omits_managed_fields: self.omit_managed_fields.unwrap_or(whole.omits_managed_fields),
        };

        let of_resources = !self.resources.is_empty() || !self.namespaces.is_empty();
        if of_resources && !self.non_resource_urls.is_empty() {
            let why = "rules cannot apply to both regular resources and non-resource URLs";
            errors.push(Error::invalid(&urls, bad_value(&self.non_resource_urls), why));
        }

        let target = if of_resources {
            let resources = self.resources.into_iter().map(|of| rule::GroupResources {
                group: of.group,
                resources: of.resources,
                names: of.resource_names,
            });
            RuleTarget::Resources { namespaces: self.namespaces, resources: resources.collect() }
        } else if self.non_resource_urls.is_empty() {
            RuleTarget::Anything
        } else {
            RuleTarget::Paths(self.non_resource_urls)
        };

        let Self { users, user_groups, verbs, .. } = self;
        Rule { plan, users, user_groups, verbs, target }
    }
}

fn bad_value(list: &[String]) -> validation::field::Shown {
    validation::field::Shown::json(&list)
}

fn level(name: &str, path: &Path, errors: &mut ErrorList) -> Level {
    Level::parse(name).unwrap_or_else(|| {
        if name.is_empty() {
            errors.push(Error::required(path, ""));
        } else {
            errors.push(Error::not_supported(path, name, &Level::ALL.map(Level::name)));
        }
        Level::None
    })
}

fn stages(names: &[String], path: &Path, errors: &mut ErrorList) -> Stages {
    let mut known = |(index, name): (usize, &String)| {
        let stage = Stage::parse(name);
        if stage.is_none() {
            let why = format!("allowed stages are {}", Stage::ALL.map(Stage::name).join(","));
            errors.push(Error::invalid(&path.index(index), name, why));
        }
        stage
    };
    names.iter().enumerate().filter_map(&mut known).collect()
}

fn check_paths(urls: &[String], path: &Path, errors: &mut ErrorList) {
    for (index, url) in urls.iter().enumerate().filter(|(_, url)| *url != "*") {
        let path = path.index(index);
        if !url.starts_with('/') {
            let why = "non-resource URL rules must begin with a '/' character";
            errors.push(Error::invalid(&path, url, why));
        }
        let star = url.find('*');
        if star.is_some_and(|at| at + 1 < url.len()) {
            let why = "non-resource URL wildcards '*' must be the final character of the rule";
            errors.push(Error::invalid(&path, url, why));
        }
    }
}

/// Validates a rule's `resources`. As in kube-apiserver, the errors' field paths have no list
/// index.
fn check_resources(resources: &[GroupResources], path: &Path, errors: &mut ErrorList) {
    for GroupResources { group, resources, resource_names } in resources {
        if !group.is_empty() && group != "*" {
            let problems = dns_subdomain(group, Unit::Characters);
            if !problems.is_empty() {
                errors.push(Error::invalid(&path.child("group"), group, problems.join(",")));
            }
        }
        if !resource_names.is_empty() && resources.is_empty() {
            let why = "using resourceNames requires at least one resource";
            errors.push(Error::invalid(
                &path.child("resourceNames"),
                bad_value(resource_names),
                why,
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(document: serde_json::Value) -> Result<Policy, String> {
        serde_json::from_value::<PolicyDocument>(document).unwrap().check()
    }

    #[test]
    fn validation_errors_match_kube_apiserver() {
        let levels = "supported values: \"None\", \"Metadata\", \"Request\", \"RequestResponse\"";
        let stages = "allowed stages are RequestReceived,ResponseStarted,ResponseComplete,Panic";
        for (rule, error) in [
            (r#"{}"#, "rules[0].level: Required value".to_owned()),
            (
                r#"{"level":"Magic"}"#,
                format!("rules[0].level: Unsupported value: \"Magic\": {levels}"),
            ),
            (
                r#"{"level":"None","omitStages":["Nope"]}"#,
                format!("rules[0].omitStages[0]: Invalid value: \"Nope\": {stages}"),
            ),
            (
                r#"{"level":"None","nonResourceURLs":["x","/a*b"]}"#,
                "[rules[0].nonResourceURLs[0]: Invalid value: \"x\": non-resource URL rules must \
                 begin with a '/' character, rules[0].nonResourceURLs[1]: Invalid value: \
                 \"/a*b\": non-resource URL wildcards '*' must be the final character of the rule]"
                    .to_owned(),
            ),
            (
                r#"{"level":"None","resources":[{"resourceNames":["a"]}]}"#,
                "rules[0].resources.resourceNames: Invalid value: [\"a\"]: using resourceNames \
                 requires at least one resource"
                    .to_owned(),
            ),
            (
                r#"{"level":"None","nonResourceURLs":["/x"],"namespaces":["a"]}"#,
                "rules[0].nonResourceURLs: Invalid value: [\"/x\"]: rules cannot apply to both \
                 regular resources and non-resource URLs"
                    .to_owned(),
            ),
        ] {
            let rule: serde_json::Value = serde_json::from_str(rule).unwrap();
            let found = check(serde_json::json!({ "rules": [rule] })).unwrap_err();
            assert_eq!(found, error);
        }

        let group = serde_json::json!({ "level": "None", "resources": [{ "group": "a/v1" }] });
        let found = check(serde_json::json!({ "rules": [group] })).unwrap_err();
        assert!(
            found.starts_with("rules[0].resources.group: Invalid value: \"a/v1\": "),
            "{found}"
        );
    }

    #[test]
    fn a_policy_without_rules_is_rejected() {
        let found = check(serde_json::json!({})).unwrap_err();
        assert_eq!(found, "loaded illegal policy with 0 rules");
    }

    #[test]
    fn rules_extend_omit_stages_and_override_omit_managed_fields() {
        let policy = check(serde_json::json!({
            "omitStages": ["RequestReceived"], "omitManagedFields": true,
            "rules": [
                { "level": "Request", "users": ["a"], "omitStages": ["Panic"] },
                { "level": "Request", "omitManagedFields": false },
            ],
        }));
        let policy = policy.unwrap();
        let info = auth::request_info::RequestInfo::default();
        let plan = policy.plan(Some(&auth::User::new("a")), &info);
        assert!(plan.omitted.contains(Stage::RequestReceived));
        assert!(plan.omitted.contains(Stage::Panic) && plan.omits_managed_fields);
        let plan = policy.plan(Some(&auth::User::new("b")), &info);
        assert!(!plan.omitted.contains(Stage::Panic) && !plan.omits_managed_fields);
    }
}
