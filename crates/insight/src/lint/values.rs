//! The lint rule `never-matches`: finds values that pass validation but can never occur in a
//! request.

use apf::classify::{ALL, is_all};
use api::flowcontrol::v1::{PolicyRulesWithSubjects, ResourcePolicyRule};
use auth::User;

use super::clause::{self, RuleClause};
use super::prober::{ActiveSchema, Prober};
use super::{Finding, Rule, Witness, built_in, identity, subjects};

/// A value in a rule that can never match a request, such as a kind in place of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Impossible {
    /// The field's path, relative to the rule.
    pub field: String,
    /// Why it never matches.
    pub message: String,
    /// What to do about it.
    pub fix: String,
}

/// Why a value never matches, and the value that was probably meant.
struct MalformedValue {
    why: &'static str,
    meant: String,
}

impl MalformedValue {
    fn to_field_problem(&self, list: &str, index: usize, value: &str) -> Impossible {
        Impossible {
            field: format!("{list}[{index}]"),
            message: format!("{value:?} never matches: {}", self.why),
            fix: format!("write {:?}", self.meant),
        }
    }
}

pub(super) fn is_possible_group(group: &str) -> bool {
    group_mistake(group).is_none()
}

pub(super) fn is_possible_resource(resource: &str) -> bool {
    resource_mistake(resource).is_none()
}

fn is_version(text: &str) -> bool {
    let rest =
        text.strip_prefix('v').filter(|rest| rest.starts_with(|it: char| it.is_ascii_digit()));
    let stage = rest.map(|rest| rest.trim_matches(|it: char| it.is_ascii_digit()));
    matches!(stage, Some("" | "alpha" | "beta"))
}

fn group_mistake(group: &str) -> Option<MalformedValue> {
    let (why, meant) = match group.split('/').next().unwrap_or_default() {
        name if name == "core" || is_version(name) => ("the core group is \"\"", ""),
        name if name != group => ("a group is named without its version", name),
        name if name != ALL && name.contains('*') => ("* works only on its own", ALL),
        name if name.contains(char::is_uppercase) => ("groups are in lower case", name),
        _ => return None,
    };
    Some(MalformedValue { why, meant: meant.to_lowercase() })
}

fn resource_mistake(resource: &str) -> Option<MalformedValue> {
    let (why, meant) = match resource.split_once('/') {
        _ if resource == ALL => return None,
        Some((name, ALL)) if !name.contains('*') => {
            ("each subresource has to be named", format!("{name}/status"))
        }
        _ if resource.contains('*') => ("* works only on its own", ALL.to_owned()),
        _ if resource.contains(char::is_uppercase) => (
            "a resource is the plural in lower case, not the kind",
            guess_plural(&resource.to_lowercase()),
        ),
        None if resource.contains('.') => {
            let name = resource.split('.').next().unwrap_or_default();
            ("the group belongs in apiGroups", name.to_owned())
        }
        _ => return None,
    };
    Some(MalformedValue { why, meant })
}

/// Guesses the plural of a lower-case kind.
fn guess_plural(kind: &str) -> String {
    match kind.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o']) => format!("{stem}ies"),
        _ if kind.ends_with("ss") => format!("{kind}es"),
        _ if kind.ends_with('s') || kind.contains('/') => kind.to_owned(),
        _ => format!("{kind}s"),
    }
}

/// Finds the values in a rule that can never match a request. It is public so that other kinds with
/// such rules, such as Fault, can check them.
#[must_use]
pub fn impossible_values(rule: &PolicyRulesWithSubjects) -> Vec<Impossible> {
    let misspelt = check_each_resource_rule(rule, |rule| {
        let groups = rule.api_groups.iter().enumerate().filter_map(|(index, group)| {
            Some(group_mistake(group)?.to_field_problem("apiGroups", index, group))
        });
        let resources = rule.resources.iter().enumerate().filter_map(|(index, it)| {
            Some(resource_mistake(it)?.to_field_problem("resources", index, it))
        });
        groups.chain(resources).collect()
    });
    values_no_client_sends(rule).chain(misspelt).collect()
}

/// Finds subjects and resources that the classifier could match, but that no real client sends.
/// Their findings have no example request.
fn values_no_client_sends(rule: &PolicyRulesWithSubjects) -> impl Iterator<Item = Impossible> {
    let subjects = rule
        .subjects
        .iter()
        .enumerate()
        .filter_map(|(index, it)| subjects::why_unmatchable(index, it));
    subjects.chain(check_each_resource_rule(rule, built_in::unmatchable_resources))
}

fn check_each_resource_rule(
    rule: &PolicyRulesWithSubjects,
    check: fn(&ResourcePolicyRule) -> Vec<Impossible>,
) -> impl Iterator<Item = Impossible> {
    rule.resource_rules.iter().enumerate().flat_map(move |(index, rule)| {
        check(rule).into_iter().map(move |it| Impossible {
            field: format!("resourceRules[{index}].{}", it.field),
            ..it
        })
    })
}

pub(super) fn check_unmatchable_values(
    prober: &Prober<'_>,
    schema: ActiveSchema<'_>,
    findings: &mut Vec<Finding>,
) {
    let mut report = |field: String, what: String, fix: &str, witness: Option<Witness>| {
        let message = format!("schema {}: {what}", schema.name());
        let finding = schema.linted_object().finding(Rule::NeverMatches, &field, message, fix);
        findings.push(finding.with_witness(witness));
    };

    if schema.object.spec.rules.is_empty() {
        report("spec".into(), "without rules it matches nothing".into(), "add rules", None);
    }

    for (number, rule) in schema.object.spec.rules.iter().enumerate() {
        let users = identity::sample_users_for_rule(rule, &prober.unnamed);
        for Impossible { field, message, fix } in values_no_client_sends(rule) {
            report(format!("spec.rules[{number}].{field}"), message, &fix, None);
        }

        for (path, clause) in clause::clauses_of_rule(rule) {
            let field = format!("spec.rules[{number}].{path}");
            let mistakes = match &clause {
                RuleClause::Resource(rule) => mistakes_with_corrected_rules(rule),
                RuleClause::Path(_) => Vec::new(),
            };

            let anybody = [User::default()];
            if mistakes.is_empty() && prober.probe_clause(&anybody, &clause).next().is_none() {
                let (why, fix, witness) = why_clause_matches_nothing(prober, &users, &clause);
                report(field, format!("rules[{number}].{path} never matches: {why}"), fix, witness);
                continue;
            }

            for (Impossible { field: place, message, fix }, mended) in mistakes {
                let mut probes = prober.probe_clause(&users, &mended);
                let witness =
                    probes.find(|it| !schema.is_first_match_for(it)).map(|probe| probe.witness());
                report(format!("{field}.{place}"), message, &fix, witness);
            }
        }
    }
}

/// Finds malformed API groups and resources in a rule. For each mistake, also returns a copy of the
/// rule in which the affected list contains only the corrected value.
fn mistakes_with_corrected_rules(
    rule: &ResourcePolicyRule,
) -> Vec<(Impossible, RuleClause<'static>)> {
    let groups = rule.api_groups.iter().enumerate().filter_map(|(index, group)| {
        let mistake = group_mistake(group)?;
        let mended = ResourcePolicyRule { api_groups: vec![mistake.meant.clone()], ..rule.clone() };
        Some((mistake.to_field_problem("apiGroups", index, group), mended.into()))
    });
    let resources = rule.resources.iter().enumerate().filter_map(|(index, resource)| {
        let mistake = resource_mistake(resource)?;
        let mended = ResourcePolicyRule { resources: vec![mistake.meant.clone()], ..rule.clone() };
        Some((mistake.to_field_problem("resources", index, resource), mended.into()))
    });
    groups.chain(resources).collect()
}

/// Explains why a clause matches nothing although each of its values is valid. Returns the cause,
/// the fix, and a request that it was probably meant to match.
fn why_clause_matches_nothing(
    prober: &Prober<'_>,
    users: &[User],
    clause: &RuleClause<'_>,
) -> (&'static str, &'static str, Option<Witness>) {
    let candidate = clause.sample_requests(&prober.unnamed).next();
    let meant =
        users.first().zip(candidate).and_then(|(user, it)| prober.classify_sample(user, it));
    let info = meant.as_ref().map(|probe| &probe.info);

    let (why, fix) = match clause {
        _ if info.is_some_and(|info| !info.is_subject_to_flow_control()) => {
            ("long-running requests other than watches bypass flow control", "remove it")
        }
        RuleClause::Path(_) if info.is_some_and(|info| info.is_resource_request) => {
            ("these are paths of resources", "use resourceRules")
        }
        RuleClause::Path(rule) if !is_all(&rule.verbs) => {
            ("the verb of a path is its HTTP method", "use the verb get, or \"*\"")
        }
        RuleClause::Resource(rule)
            if rule.resources.iter().all(|it| it.starts_with("namespaces")) =>
        {
            (
                "a named Namespace counts as in itself, and all of them as in the cluster's scope",
                "set both clusterScope: true and namespaces",
            )
        }
        _ => ("no request has these verbs for these resources", "correct the verbs, or remove it"),
    };

    (why, fix, meant.map(|probe| probe.witness()))
}
