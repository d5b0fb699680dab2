//! The lint rule `never-matches`: finds values that pass validation but can never occur in a
//! request.

use apf::classify::{ALL, is_all};
use api::flowcontrol::v1::{PolicyRulesWithSubjects, ResourcePolicyRule};
use auth::User;

use super::clause::{self, Clause};
use super::prober::{Prober, Schema};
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
struct Mistake {
    why: &'static str,
    meant: String,
}

impl Mistake {
    fn at(&self, list: &str, index: usize, value: &str) -> Impossible {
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

fn group_mistake(group: &str) -> Option<Mistake> {
    let (why, meant) = match group.split('/').next().unwrap_or_default() {
        name if name == "core" || is_version(name) => ("the core group is \"\"", ""),
        name if name != group => ("a group is named without its version", name),
        name if name != ALL && name.contains('*') => ("* works only on its own", ALL),
        name if name.contains(char::is_uppercase) => ("groups are in lower case", name),
        _ => return None,
    };
    Some(Mistake { why, meant: meant.to_lowercase() })
}

fn resource_mistake(resource: &str) -> Option<Mistake> {
    let (why, meant) = match resource.split_once('/') {
        _ if resource == ALL => return None,
        Some((name, ALL)) if !name.contains('*') => {
            ("each subresource has to be named", format!("{name}/status"))
        }
        _ if resource.contains('*') => ("* works only on its own", ALL.to_owned()),
        _ if resource.contains(char::is_uppercase) => (
            "a resource is the plural in lower case, not the kind",
            plural(&resource.to_lowercase()),
        ),
        None if resource.contains('.') => {
            let name = resource.split('.').next().unwrap_or_default();
            ("the group belongs in apiGroups", name.to_owned())
        }
        _ => return None,
    };
    Some(Mistake { why, meant })
}

/// Guesses a kind's plural, as kubectl does without discovery.
fn plural(kind: &str) -> String {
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
    let misspelt =
        in_resource_rules(rule, |rule| {
            let groups = rule.api_groups.iter().enumerate().filter_map(|(index, group)| {
                Some(group_mistake(group)?.at("apiGroups", index, group))
            });
            let resources =
                rule.resources.iter().enumerate().filter_map(|(index, it)| {
                    Some(resource_mistake(it)?.at("resources", index, it))
                });
            groups.chain(resources).collect()
        });
    without_witness(rule).chain(misspelt).collect()
}

/// Finds subjects and resources that the classifier could match, but that no real client sends.
/// Their findings have no example request.
fn without_witness(rule: &PolicyRulesWithSubjects) -> impl Iterator<Item = Impossible> {
    let subjects =
        rule.subjects.iter().enumerate().filter_map(|(index, it)| subjects::impossible(index, it));
    subjects.chain(in_resource_rules(rule, built_in::impossible))
}

fn in_resource_rules(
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

pub(super) fn check(prober: &Prober<'_>, schema: Schema<'_>, findings: &mut Vec<Finding>) {
    let mut report = |field: String, what: String, fix: &str, witness: Option<Witness>| {
        let message = format!("schema {}: {what}", schema.name());
        let finding = schema.about().finding(Rule::NeverMatches, &field, message, fix);
        findings.push(finding.shown_by(witness));
    };
    if schema.object.spec.rules.is_empty() {
        report("spec".into(), "without rules it matches nothing".into(), "add rules", None);
    }
    for (number, rule) in schema.object.spec.rules.iter().enumerate() {
        let users = identity::of_rule(rule, &prober.unnamed);
        for Impossible { field, message, fix } in without_witness(rule) {
            report(format!("spec.rules[{number}].{field}"), message, &fix, None);
        }
        for (path, clause) in clause::of(rule) {
            let field = format!("spec.rules[{number}].{path}");
            let mistakes = match &clause {
                Clause::Resource(rule) => mistakes(rule),
                Clause::Path(_) => Vec::new(),
            };
            let anybody = [User::default()];
            if mistakes.is_empty() && prober.probes(&anybody, &clause).next().is_none() {
                let (why, fix, witness) = why_empty(prober, &users, &clause);
                report(field, format!("rules[{number}].{path} never matches: {why}"), fix, witness);
                continue;
            }
            for (Impossible { field: place, message, fix }, mended) in mistakes {
                let mut probes = prober.probes(&users, &mended);
                let witness = probes.find(|it| !schema.takes(it)).map(|probe| probe.witness());
                report(format!("{field}.{place}"), message, &fix, witness);
            }
        }
    }
}

/// Finds malformed API groups and resources. Each comes with a copy of the rule in which the
/// corrected value replaces the faulty list.
fn mistakes(rule: &ResourcePolicyRule) -> Vec<(Impossible, Clause<'static>)> {
    let groups = rule.api_groups.iter().enumerate().filter_map(|(index, group)| {
        let mistake = group_mistake(group)?;
        let mended = ResourcePolicyRule { api_groups: vec![mistake.meant.clone()], ..rule.clone() };
        Some((mistake.at("apiGroups", index, group), mended.into()))
    });
    let resources = rule.resources.iter().enumerate().filter_map(|(index, resource)| {
        let mistake = resource_mistake(resource)?;
        let mended = ResourcePolicyRule { resources: vec![mistake.meant.clone()], ..rule.clone() };
        Some((mistake.at("resources", index, resource), mended.into()))
    });
    groups.chain(resources).collect()
}

/// Explains why a clause matches nothing although each of its values is valid. Returns the cause,
/// the fix, and a request that it was probably meant to match.
fn why_empty(
    prober: &Prober<'_>,
    users: &[User],
    clause: &Clause<'_>,
) -> (&'static str, &'static str, Option<Witness>) {
    let candidate = clause.candidates(&prober.unnamed).next();
    let meant = users.first().zip(candidate).and_then(|(user, it)| prober.send(user, it));
    let info = meant.as_ref().map(|probe| &probe.info);
    let (why, fix) = match clause {
        _ if info.is_some_and(|info| !info.is_subject_to_flow_control()) => {
            ("long-running requests other than watches bypass flow control", "remove it")
        }
        Clause::Path(_) if info.is_some_and(|info| info.is_resource_request) => {
            ("these are paths of resources", "use resourceRules")
        }
        Clause::Path(rule) if !is_all(&rule.verbs) => {
            ("the verb of a path is its HTTP method", "use the verb get, or \"*\"")
        }
        Clause::Resource(rule) if rule.resources.iter().all(|it| it.starts_with("namespaces")) => (
            "a named Namespace counts as in itself, and all of them as in the cluster's scope",
            "set both clusterScope: true and namespaces",
        ),
        _ => ("no request has these verbs for these resources", "correct the verbs, or remove it"),
    };
    (why, fix, meant.map(|probe| probe.witness()))
}
