//! `never-matches`: values that the API accepts and no request has.

use apf::classify::{ALL, is_all};
use api::flowcontrol::v1::{ResourcePolicyRule, Subject};
use auth::User;

use super::clause::{self, Clause};
use super::prober::{Prober, Schema};
use super::{Finding, Rule, Witness, identity};

/// Why a value never matches, and the value that was probably meant.
struct Mistake {
    why: &'static str,
    meant: String,
}

pub(super) fn is_possible_group(group: &str) -> bool {
    group_mistake(group).is_none()
}

pub(super) fn is_possible_resource(resource: &str) -> bool {
    resource_mistake(resource).is_none()
}

pub(super) fn is_possible_subject(subject: &Subject) -> bool {
    pattern_in(subject).is_none()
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

/// A guess, as kubectl's without discovery.
fn plural(kind: &str) -> String {
    match kind.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'o']) => format!("{stem}ies"),
        _ if kind.ends_with("ss") => format!("{kind}es"),
        _ if kind.ends_with('s') || kind.contains('/') => kind.to_owned(),
        _ => format!("{kind}s"),
    }
}

/// A subject's name with a `*` that stands for itself.
fn pattern_in(subject: &Subject) -> Option<&str> {
    let user = subject.user.as_ref().map(|user| user.name.as_str());
    let name = user.or(subject.group.as_ref().map(|group| group.name.as_str()))?;
    (name != ALL && name.contains('*')).then_some(name)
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
        for (index, subject) in rule.subjects.iter().enumerate() {
            let Some(name) = pattern_in(subject) else { continue };
            let fix = "name a group, or use kind: ServiceAccount with name: \"*\"";
            let what = format!("subject {name:?} never matches: * works only on its own");
            report(format!("spec.rules[{number}].subjects[{index}]"), what, fix, None);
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
            for (place, value, Mistake { why, meant }, mended) in mistakes {
                let mut probes = prober.probes(&users, &mended);
                let witness = probes.find(|it| !schema.takes(it)).map(|probe| probe.witness());
                let what = format!("{value:?} never matches: {why}");
                report(format!("{field}.{place}"), what, &format!("write {meant:?}"), witness);
            }
        }
    }
}

/// The field and value of each mistake, and the rule with only the value that was meant.
fn mistakes(rule: &ResourcePolicyRule) -> Vec<(String, String, Mistake, Clause<'static>)> {
    let groups = rule.api_groups.iter().enumerate().filter_map(|(index, group)| {
        let mistake = group_mistake(group)?;
        let mended = ResourcePolicyRule { api_groups: vec![mistake.meant.clone()], ..rule.clone() };
        Some((format!("apiGroups[{index}]"), group.clone(), mistake, mended.into()))
    });
    let resources = rule.resources.iter().enumerate().filter_map(|(index, resource)| {
        let mistake = resource_mistake(resource)?;
        let mended = ResourcePolicyRule { resources: vec![mistake.meant.clone()], ..rule.clone() };
        Some((format!("resources[{index}]"), resource.clone(), mistake, mended.into()))
    });
    groups.chain(resources).collect()
}

/// Why a clause of possible values matches nothing, the fix, and a request that was meant.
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
