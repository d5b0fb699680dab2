//! Chooses a name and unused `matchingPrecedence` values for the suggested objects.
//!
//! Without a log that records groups, only those of service accounts, nodes and Kubernetes' own
//! groups are known. For anybody else, any group outside `system:` is assumed to match.

use std::collections::BTreeSet;

use apf::classify::SubjectMatcher;
use apf::config::EXEMPT;
use api::flowcontrol::v1::FlowSchema;
use auth::User;
use auth::user::{MASTERS_GROUP, ServiceAccountName, node_name};

use super::draft::lease_schema_name;
use super::{Error, Goal, JAIL_PREFIX, SuggestionDraft};
use crate::configuration::{LEADER_ELECTION, LEASE_VERBS, NODE_HIGH, level_name};
use crate::lint::identity;
use crate::request::user_with_implied_groups;
use crate::trace::{RequestClass, Trace};
use crate::{Configuration, Subject, VerbSet};

/// The default `matchingPrecedence`. Suggested values are lower, so that they also win over
/// FlowSchemas that are added later with the default.
const PRECEDENCE_LIMIT: i32 = 1000;
/// The priority levels for health probes, leader election and node heartbeats. These requests
/// should stay where they are, so the suggested FlowSchema need not precede the built-in
/// FlowSchemas for these levels. For a protected user or for a group, it need not precede the custom
/// ones either. But a jail precedes all FlowSchemas for leader election, unless it is for Kubernetes
/// itself.
const VITAL_LEVELS: [&str; 3] = [EXEMPT, LEADER_ELECTION, NODE_HIGH];
const NAME_CHARACTERS: usize = 48;
/// Above this many Lease requests per second, a user is doing more than leader election, which
/// needs one request every two seconds.
const LEASE_RATE_MAX: u64 = 10;

pub(super) fn choose_name_and_precedences<'a>(
    goal: Goal,
    subject: &'a Subject,
    only: Option<VerbSet>,
    before: &'a Configuration,
    trace: Option<&Trace>,
    notes: &mut Vec<String>,
) -> Result<SuggestionDraft<'a>, Error> {
    let user = match subject {
        Subject::User(name) => user_with_groups(name, trace)?,
        Subject::Group(name) => typical_member(name, before, trace)?,
    };
    let knows_groups = trace.is_some_and(|trace| trace.reading.without_groups == 0)
        || ServiceAccountName::from_user_name(&user.name).is_some()
        || node_name(&user.name).is_some()
        || (subject.is_group() && subject.name().starts_with("system:"));
    let may_match = |matcher: SubjectMatcher| match &matcher {
        SubjectMatcher::Group(group) if !knows_groups && !group.starts_with("system:") => true,
        _ => matcher.matches(&user.name, &user.groups),
    };

    let name = choose_object_name(goal, subject, before);
    let own = [name.clone(), lease_schema_name(&name)];
    let others =
        || before.objects.schemas.values().filter(|it| !own.contains(&it.object.metadata.name));

    let leaves_leader_election = goal == Goal::Jail && !subject.is_kubernetes_itself();
    let first_to_precede = |is_for_leases: bool| {
        let to_precede = others().filter(|it| {
            let level = level_name(&it.object);
            if leaves_leader_election && level == LEADER_ELECTION {
                return is_for_leases || !subject.is_group() || !takes_only_renewals(&it.object);
            }
            let keeps_requests =
                it.is_built_in || goal == Goal::Protect || (subject.is_group() && level != EXEMPT);
            !(keeps_requests && VITAL_LEVELS.contains(&level))
        });
        to_precede
            .map(|entry| &*entry.object)
            .filter(|schema| subjects(schema).any(may_match))
            .min_by_key(|schema| schema.spec.matching_precedence)
    };
    let taken: BTreeSet<_> = others().map(|it| it.object.spec.matching_precedence).collect();
    let free_below = |limit: i32, first: Option<&FlowSchema>| {
        let blocker = || first.map(|it| it.metadata.name.clone()).unwrap_or_default();
        let free = (2..limit).rfind(|precedence| !taken.contains(precedence));
        free.ok_or_else(|| Error::NoPrecedence(blocker()))
    };

    let first = first_to_precede(false);
    let limit = first.map_or(PRECEDENCE_LIMIT, |it| it.spec.matching_precedence);
    // A group's FlowSchema comes as late as it can, so that those for single members still win.
    let limit = if subject.is_group() { limit } else { limit.min(PRECEDENCE_LIMIT) };
    let precedence = free_below(limit, first)?;

    let first_for_leases = first_to_precede(true);
    let lease_limit =
        first_for_leases.map_or(precedence, |it| it.spec.matching_precedence.min(precedence));
    let lease_precedence = if only == Some(VerbSet::Lists) {
        let leases = lease_schema_name(&name);
        if before.objects.schemas.contains_key(&leases) {
            notes.push(format!(
                "The earlier jail's objects for Leases are left over. Remove them with \
                 `kubectl delete flowschema,prioritylevelconfiguration {leases}`."
            ));
        }
        None
    } else if goal == Goal::Protect && subject.is_group() {
        notes.push(format!(
            "Leases are not kept apart: a whole group could crowd {LEADER_ELECTION}."
        ));
        None
    } else if goal == Goal::Protect && !before.objects.levels.contains_key(LEADER_ELECTION) {
        notes.push(format!("Leases are not kept apart: there is no level {LEADER_ELECTION}."));
        None
    } else if goal == Goal::Protect
        && trace.is_some_and(|trace| exceeds_lease_rate(&user.name, trace))
    {
        notes.push(format!("Leases are not kept apart: so many would crowd {LEADER_ELECTION}."));
        None
    } else if has_lease_schema(&user, before, lease_limit, &own) {
        None
    } else {
        Some(free_below(lease_limit, first_for_leases)?)
    };

    Ok(SuggestionDraft {
        goal,
        subject,
        only,
        before,
        name,
        precedence,
        lease_precedence,
        queue_length: None,
    })
}

fn subjects(schema: &FlowSchema) -> impl Iterator<Item = SubjectMatcher> {
    schema.spec.rules.iter().flat_map(|rule| &rule.subjects).map(SubjectMatcher::new)
}

/// Whether the suggested FlowSchema for Leases matches every kind of request that this one does.
fn takes_only_renewals(schema: &FlowSchema) -> bool {
    schema.spec.rules.iter().all(|rule| {
        rule.non_resource_rules.is_empty()
            && rule.resource_rules.iter().all(|it| {
                it.resources == ["leases"]
                    && it.verbs.iter().all(|verb| LEASE_VERBS.contains(&verb.as_str()))
            })
    })
}

/// The user, in every group that the log shows for it.
fn user_with_groups(name: &str, trace: Option<&Trace>) -> Result<User, Error> {
    let Some(trace) = trace else { return Ok(user_with_implied_groups(name, &[])) };
    let users = || trace.classes.iter().map(|class| &*class.user);
    let own = || users().filter(|it| it.name == name);
    if own().next().is_none() {
        let part = name.to_lowercase().replace('/', ":");
        let similar = users().find(|it| it.name.to_lowercase().contains(&part));
        return Err(Error::NotInLog(name.to_owned(), similar.map(|it| it.name.clone())));
    }
    if own().all(|it| it.is_in(MASTERS_GROUP)) {
        return Err(Error::Exempt(name.to_owned()));
    }
    Ok(User::new(name).with_groups(BTreeSet::from_iter(own().flat_map(|it| &it.groups))))
}

/// A member that no FlowSchema singles out, in the groups that all logged members share.
fn typical_member(
    group: &str,
    before: &Configuration,
    trace: Option<&Trace>,
) -> Result<User, Error> {
    let mut member =
        identity::sample_member(group, &identity::name_unused_by_rules([&before.objects]));
    if let Some(trace) = trace {
        let users = trace.classes.iter().map(|class| &*class.user);
        let logged = Vec::from_iter(users.filter(|user| user.is_in(group)));
        let first = logged.first().ok_or_else(|| Error::GroupNotInLog(group.to_owned()))?;
        for shared in first.groups.iter().filter(|it| logged.iter().all(|user| user.is_in(it))) {
            member.ensure_group(shared);
        }
    }
    if member.is_in(MASTERS_GROUP) {
        return Err(Error::Exempt(group.to_owned()));
    }
    Ok(member)
}

fn exceeds_lease_rate(user: &str, trace: &Trace) -> bool {
    let is_renewal = |RequestClass { user: sender, shape, .. }: &RequestClass| {
        sender.name == user && shape.resource == "leases" && LEASE_VERBS.contains(&&*shape.verb)
    };
    let requests = trace.servers.iter().flat_map(|server| &server.requests);
    let renewals = requests.filter(|it| is_renewal(&trace.classes[it.class as usize])).count();
    renewals as u64 > LEASE_RATE_MAX * (1 + trace.span / crate::trace::SECOND)
}

/// Whether an earlier FlowSchema already matches the user's Lease renewals in every namespace. It
/// would shadow a suggested FlowSchema for Leases.
fn has_lease_schema(user: &User, before: &Configuration, precedence: i32, own: &[String]) -> bool {
    let uri = "/apis/coordination.k8s.io/v1/namespaces/-/leases/-";
    crate::Request::new(&user.name, &user.groups, "PUT", uri).is_ok_and(|renewal| {
        let schema = before.classify(&renewal.digest()).schema;
        schema.spec.matching_precedence < precedence && !own.contains(&schema.metadata.name)
    })
}

/// Chooses a name such as `jail-ci-bot`. An earlier suggestion for the same subject and goal
/// gets overwritten, because it has the same name. If the name is taken by a FlowSchema for other
/// subjects, or by that FlowSchema's level, a number is appended.
fn choose_object_name(goal: Goal, subject: &Subject, before: &Configuration) -> String {
    let prefix = if goal == Goal::Jail { JAIL_PREFIX } else { "protect" };
    let short = subject.name().trim_start_matches("system:").trim_start_matches("serviceaccount:");
    let short: String = short.to_ascii_lowercase().chars().take(NAME_CHARACTERS).collect();
    let words = short.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    let stem = [prefix].into_iter().chain(words).collect::<Vec<_>>().join("-");
    let own = subject.matcher();
    let of_others = before.objects.schemas.values().map(|entry| &*entry.object);
    let of_others = of_others.filter(|schema| subjects(schema).any(|matcher| matcher != own));
    let taken: BTreeSet<&str> =
        of_others.flat_map(|it| [it.metadata.name.as_str(), level_name(it)]).collect();
    let mut name = stem.clone();
    let mut number = 1;
    while taken.contains(&*name) || taken.contains(&*lease_schema_name(&name)) {
        number += 1;
        name = format!("{stem}-{number}");
    }
    name
}
