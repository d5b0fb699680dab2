//! Why one FlowSchema does or does not match a request.

use apf::classify::{ResourceField, SubjectMatcher, list_matches, path_matches};
use apf::digest::{RequestDigest, ResourceTarget, Target};
use api::flowcontrol::v1::{FlowSchema, PolicyRulesWithSubjects, Subject};
use serde::Serialize;

use crate::configuration::level_name;

/// The result of matching one FlowSchema against a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Attempt {
    /// The FlowSchema's `matchingPrecedence`.
    pub precedence: i32,
    /// The FlowSchema's name.
    pub schema: String,
    /// The FlowSchema's priority level.
    pub level: String,
    /// Whether the FlowSchema matches the request, and whether it is the first to match.
    pub verdict: Verdict,
    /// The rule that matches or comes closest, such as `rules[0].resourceRules[1]`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rule: String,
    /// The fields of `rule` that do not match the request.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_fields: Vec<&'static str>,
    /// Text for the user: the matching subject, the values that `rule` would need in order to
    /// match, or `other subjects` if no subject matches.
    pub detail: String,
}

/// Whether a request is classified into a FlowSchema, and if not, why.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// The FlowSchema is the first that matches.
    Match,
    /// The FlowSchema matches, but so does an earlier one.
    Later,
    /// The FlowSchema matches, but is ignored because its level is missing.
    Dangling,
    /// A subject matches the user, but no rule matches the request.
    NoMatch,
    /// No subject matches the user.
    OtherSubjects,
}

impl Attempt {
    pub(crate) fn describe_verdict(&self) -> String {
        let Self { level, rule, detail, .. } = self;
        match self.verdict {
            Verdict::Match => format!("MATCH: {detail}"),
            Verdict::Later => "would match, comes later".to_owned(),
            Verdict::Dangling => format!("would match, but its level {level} does not exist"),
            Verdict::NoMatch => format!("no: {rule} {detail}"),
            Verdict::OtherSubjects => format!("no: {detail}"),
        }
    }
}

/// The name of a rule's field that does not match the request, and the value that the field would
/// have to contain in order to match.
type FieldMismatch = (&'static str, String);

/// Matches one FlowSchema against a request. If it matches, the verdict is `if_matching`.
pub(super) fn match_schema(
    schema: &FlowSchema,
    digest: &RequestDigest<'_>,
    if_matching: Verdict,
) -> Attempt {
    let is_user = |it: &&Subject| SubjectMatcher::new(it).matches(digest.user_name, digest.groups);
    let about_user = schema.spec.rules.iter().enumerate().filter_map(|(number, rule)| {
        let subject = rule.subjects.iter().find(is_user)?;
        let (path, lacks) = closest_rule(rule, &digest.target);
        Some((format!("rules[{number}]{path}"), lacks, subject, path.is_empty()))
    });
    let closest = about_user.min_by_key(|(_, lacks, _, has_no_rules)| (*has_no_rules, lacks.len()));

    let (verdict, rule, failed_fields, detail) = match closest {
        None => (Verdict::OtherSubjects, String::new(), Vec::new(), "other subjects".to_owned()),
        Some((rule, lacks, subject, _)) if lacks.is_empty() => {
            (if_matching, rule, Vec::new(), describe_subject(subject))
        }
        Some((rule, lacks, ..)) => {
            let (fields, lacks): (_, Vec<_>) = lacks.into_iter().unzip();
            (Verdict::NoMatch, rule, fields, format!("lacks {}", lacks.join(", ")))
        }
    };

    Attempt {
        precedence: schema.spec.matching_precedence,
        schema: schema.metadata.name.clone(),
        level: level_name(schema).to_owned(),
        verdict,
        rule,
        failed_fields,
        detail,
    }
}

/// Finds the resource or non-resource rule that comes closest to matching `target`. Returns its
/// field path and its mismatching fields.
fn closest_rule(
    rule: &PolicyRulesWithSubjects,
    target: &Target<'_>,
) -> (String, Vec<FieldMismatch>) {
    let (list, lacks): (_, Vec<Vec<FieldMismatch>>) = match target {
        Target::Resource(target) => {
            let lacks = rule.resource_rules.iter().map(|rule| {
                let fields = ResourceField::ALL.into_iter();
                let failing = fields.filter(|field| !field.matches(rule, target));
                failing.map(|field| field_mismatch(field, target)).collect()
            });
            ("resourceRules", lacks.collect())
        }
        Target::NonResource { verb, path } => {
            let lacks = rule.non_resource_rules.iter().map(|rule| {
                let has_path = rule.non_resource_urls.iter().any(|url| path_matches(url, path));
                let verb =
                    (!list_matches(&rule.verbs, verb)).then(|| ("verbs", format!("verb {verb}")));
                let path = (!has_path).then(|| ("nonResourceURLs", format!("path {path}")));
                verb.into_iter().chain(path).collect()
            });
            ("nonResourceRules", lacks.collect())
        }
    };

    match lacks.into_iter().enumerate().min_by_key(|(_, lacks)| lacks.len()) {
        Some((number, lacks)) => (format!(".{list}[{number}]"), lacks),
        None => (String::new(), vec![(list, list.to_owned())]),
    }
}

fn field_mismatch(field: ResourceField, target: &ResourceTarget<'_>) -> FieldMismatch {
    let ResourceTarget { verb, api_group, resource, subresource, namespace, .. } = target;
    match field {
        ResourceField::Scope if namespace.is_empty() => ("clusterScope", "clusterScope".to_owned()),
        ResourceField::Scope => ("namespaces", format!("namespace {namespace}")),
        ResourceField::Verbs => ("verbs", format!("verb {verb}")),
        ResourceField::ApiGroups => ("apiGroups", format!("API group {api_group:?}")),
        ResourceField::Resources if subresource.is_empty() => {
            ("resources", format!("resource {resource}"))
        }
        ResourceField::Resources => ("resources", format!("resource {resource}/{subresource}")),
    }
}

fn describe_subject(subject: &Subject) -> String {
    match (&subject.user, &subject.group, &subject.service_account) {
        (Some(user), ..) => format!("user {}", user.name),
        (_, Some(group), _) => format!("group {}", group.name),
        (.., Some(account)) => format!("service account {}/{}", account.namespace, account.name),
        (None, None, None) => String::new(),
    }
}
