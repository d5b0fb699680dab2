//! Borrowed views of a FlowSchema, so that its many rules are validated without copying.

use serde_json::Value;

use crate::view::{StringList, fields, get_field, int32, items, optional, string};

#[derive(Debug, Clone, Copy)]
pub(super) struct FlowSchemaSpecView<'a> {
    pub(super) priority_level: &'a str,
    pub(super) matching_precedence: i32,
    /// The type of the distinguisher method, if there is a method.
    pub(super) distinguisher_type: Option<&'a str>,
    pub(super) rules: &'a [Value],
}

impl<'a> From<&'a Value> for FlowSchemaSpecView<'a> {
    fn from(spec: &'a Value) -> Self {
        fields!(spec =>
            level: "priorityLevelConfiguration",
            precedence: "matchingPrecedence",
            method: "distinguisherMethod",
            rules: "rules",
        );
        let type_of = |method| string(get_field(method, "type"));
        Self {
            priority_level: string(get_field(level, "name")),
            matching_precedence: int32(precedence),
            distinguisher_type: optional(method).map(type_of),
            rules: items(rules),
        }
    }
}

/// A borrowed `PolicyRulesWithSubjects`: who the rule applies to, and which requests it matches.
#[derive(Debug, Clone, Copy)]
pub(super) struct PolicyRulesView<'a> {
    pub(super) subjects: &'a [Value],
    pub(super) resource_rules: &'a [Value],
    pub(super) non_resource_rules: &'a [Value],
}

impl<'a> From<&'a Value> for PolicyRulesView<'a> {
    fn from(rule: &'a Value) -> Self {
        fields!(rule =>
            subjects: "subjects",
            resource_rules: "resourceRules",
            non_resource_rules: "nonResourceRules",
        );
        Self {
            subjects: items(subjects),
            resource_rules: items(resource_rules),
            non_resource_rules: items(non_resource_rules),
        }
    }
}

/// A user, group or service account that a rule applies to.
#[derive(Debug, Clone, Copy)]
pub(super) struct SubjectView<'a> {
    pub(super) kind: &'a str,
    /// The user's name, if there is a user.
    pub(super) user: Option<&'a str>,
    /// The group's name, if there is a group.
    pub(super) group: Option<&'a str>,
    pub(super) service_account: Option<ServiceAccountView<'a>>,
}

impl<'a> From<&'a Value> for SubjectView<'a> {
    fn from(subject: &'a Value) -> Self {
        fields!(subject =>
            kind: "kind",
            user: "user",
            group: "group",
            service_account: "serviceAccount",
        );
        let name_of = |value| string(get_field(value, "name"));
        Self {
            kind: string(kind),
            user: optional(user).map(name_of),
            group: optional(group).map(name_of),
            service_account: optional(service_account).map(ServiceAccountView::from),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ServiceAccountView<'a> {
    pub(super) namespace: &'a str,
    pub(super) name: &'a str,
}

impl<'a> From<&'a Value> for ServiceAccountView<'a> {
    fn from(account: &'a Value) -> Self {
        fields!(account => namespace: "namespace", name: "name");
        Self { namespace: string(namespace), name: string(name) }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ResourceRuleView<'a> {
    pub(super) verbs: StringList<'a>,
    pub(super) api_groups: StringList<'a>,
    pub(super) resources: StringList<'a>,
    pub(super) cluster_scope: bool,
    pub(super) namespaces: StringList<'a>,
}

impl<'a> From<&'a Value> for ResourceRuleView<'a> {
    fn from(rule: &'a Value) -> Self {
        fields!(rule =>
            verbs: "verbs",
            api_groups: "apiGroups",
            resources: "resources",
            cluster_scope: "clusterScope",
            namespaces: "namespaces",
        );
        Self {
            verbs: StringList::of(verbs),
            api_groups: StringList::of(api_groups),
            resources: StringList::of(resources),
            cluster_scope: cluster_scope.as_bool().unwrap_or_default(),
            namespaces: StringList::of(namespaces),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct NonResourceRuleView<'a> {
    pub(super) verbs: StringList<'a>,
    pub(super) urls: StringList<'a>,
}

impl<'a> From<&'a Value> for NonResourceRuleView<'a> {
    fn from(rule: &'a Value) -> Self {
        fields!(rule => verbs: "verbs", urls: "nonResourceURLs");
        Self { verbs: StringList::of(verbs), urls: StringList::of(urls) }
    }
}
