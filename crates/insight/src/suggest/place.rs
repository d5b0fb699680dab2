//! Chooses a name and unused `matchingPrecedence` values for the suggested objects.
//!
//! Without a log that records groups, the groups of a user other than a service account are
//! unknown, so any group outside `system:` is assumed to match.

use std::collections::BTreeSet;

use apf::classify::SubjectMatcher;
use apf::config::EXEMPT;
use api::flowcontrol::v1::FlowSchema;
use auth::user::ServiceAccountName;

use super::draft::{LEADER_ELECTION, LEASE_VERBS, lease_schema_name};
use super::{Error, Goal, SuggestionDraft};
use crate::Configuration;
use crate::configuration::level_name;
use crate::request::user_with_implied_groups;
use crate::trace::{RequestClass, Trace};

/// The default `matchingPrecedence`. Suggested values are lower, so that they also win over
/// FlowSchemas that are added later with the default.
const PRECEDENCE_LIMIT: i32 = 1000;
/// The priority levels for health probes, leader election and node heartbeats. These requests
/// should stay where they are, so the suggested FlowSchema need not precede the built-in
/// FlowSchemas for these levels. To protect a user, it need not precede the custom ones either.
const VITAL_LEVELS: [&str; 3] = [EXEMPT, LEADER_ELECTION, "node-high"];
const NAME_CHARACTERS: usize = 48;
/// Above this many Lease requests per second, a user is doing more than leader election, which
/// needs one request every two seconds.
const LEASE_RATE_MAX: u64 = 10;

pub(super) fn choose_name_and_precedences<'a>(
    goal: Goal,
    user: &'a str,
    before: &'a Configuration,
    trace: Option<&Trace>,
    notes: &mut Vec<String>,
) -> Result<SuggestionDraft<'a>, Error> {
    let groups = match trace {
        Some(trace) => logged_groups(user, trace)?,
        None => user_with_implied_groups(user, &[]).groups,
    };
    let knows_groups = trace.is_some_and(|trace| trace.reading.without_groups == 0)
        || ServiceAccountName::from_user_name(user).is_some();
    let may_match = |subject: SubjectMatcher| match &subject {
        SubjectMatcher::Group(group) if !knows_groups && !group.starts_with("system:") => true,
        _ => subject.matches(user, &groups),
    };

    let name = choose_object_name(goal, user, before);
    let own = [name.clone(), lease_schema_name(&name)];
    let others =
        || before.objects.schemas.values().filter(|it| !own.contains(&it.object.metadata.name));

    let first = others()
        .filter(|it| {
            let keeps_requests = it.is_built_in || goal == Goal::Protect;
            !(keeps_requests && VITAL_LEVELS.contains(&level_name(&it.object)))
        })
        .map(|entry| &*entry.object)
        .filter(|schema| subjects(schema).any(may_match))
        .min_by_key(|schema| schema.spec.matching_precedence);
    let limit =
        first.map_or(PRECEDENCE_LIMIT, |it| it.spec.matching_precedence.min(PRECEDENCE_LIMIT));

    let taken: BTreeSet<_> = others().map(|it| it.object.spec.matching_precedence).collect();
    let mut free = (2..limit).rev().filter(|precedence| !taken.contains(precedence));
    let mut next = || {
        let blocker = || first.map(|it| it.metadata.name.clone()).unwrap_or_default();
        free.next().ok_or_else(|| Error::NoPrecedence(blocker()))
    };
    let precedence = next()?;

    let lease_precedence = if !before.objects.levels.contains_key(LEADER_ELECTION) {
        notes.push(format!("Leases are not kept apart: there is no level {LEADER_ELECTION}."));
        None
    } else if trace.is_some_and(|trace| exceeds_lease_rate(user, trace)) {
        notes.push(format!("Leases are not kept apart: so many would crowd {LEADER_ELECTION}."));
        None
    } else if has_lease_schema(user, &groups, before, precedence, &own) {
        None
    } else {
        Some(next()?)
    };

    Ok(SuggestionDraft {
        goal,
        user,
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

fn logged_groups(user: &str, trace: &Trace) -> Result<Vec<String>, Error> {
    let users = || trace.classes.iter().map(|class| &*class.user);
    let own = || users().filter(|it| it.name == user);
    if own().next().is_none() {
        let part = user.to_lowercase().replace('/', ":");
        let similar = users().find(|it| it.name.to_lowercase().contains(&part));
        return Err(Error::NotInLog(user.to_owned(), similar.map(|it| it.name.clone())));
    }
    if own().all(|it| it.is_in("system:masters")) {
        return Err(Error::Exempt(user.to_owned()));
    }
    Ok(own().flat_map(|it| &it.groups).collect::<BTreeSet<_>>().into_iter().cloned().collect())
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
fn has_lease_schema(
    user: &str,
    groups: &[String],
    before: &Configuration,
    precedence: i32,
    own: &[String],
) -> bool {
    let uri = "/apis/coordination.k8s.io/v1/namespaces/-/leases/-";
    crate::Request::new(user, groups, "PUT", uri).is_ok_and(|renewal| {
        let schema = before.classify(&renewal.digest()).schema;
        schema.spec.matching_precedence < precedence && !own.contains(&schema.metadata.name)
    })
}

/// Chooses a name such as `jail-ci-bot`. An earlier suggestion for the same user and goal gets
/// overwritten, because it has the same name. If the name is taken by a FlowSchema for other
/// subjects, or by that FlowSchema's level, a number is appended.
fn choose_object_name(goal: Goal, user: &str, before: &Configuration) -> String {
    let prefix = if goal == Goal::Jail { "jail" } else { "protect" };
    let short = user.trim_start_matches("system:").trim_start_matches("serviceaccount:");
    let short: String = short.to_ascii_lowercase().chars().take(NAME_CHARACTERS).collect();
    let words = short.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty());
    let stem = [prefix].into_iter().chain(words).collect::<Vec<_>>().join("-");
    let only_user = SubjectMatcher::User(user.to_owned());
    let of_others = before.objects.schemas.values().map(|entry| &*entry.object);
    let of_others = of_others.filter(|schema| subjects(schema).any(|subject| subject != only_user));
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
