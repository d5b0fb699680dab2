//! The headline of both reports: the levels that reject or queue, who holds their seats, and who
//! suffers.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use apf::classify::SubjectMatcher;
use api::flowcontrol::v1::FlowSchema;
use auth::user::ServiceAccountName;
use serde::Serialize;

use super::Query;
use super::cause::Cause;
use super::next_step::{Adviser, NextStep};
use super::usage::{MainRequest, Usage, seat_times_by};
use crate::live::{SAW_TOO_LITTLE, describe_reason};
use crate::text::{count_with_noun, write_line};
use crate::{Configuration, Subject};

const VICTIMS_MAX: usize = 5;
/// A member of the group that holds the seats is light if the mean member's load is this many times
/// its own.
pub(super) const LIGHT_MEMBER_FACTOR: f64 = 5.0;

/// A level that rejects requests or makes them wait.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TroubledLevel {
    pub(super) name: String,
    /// The number of the API server, if several were sampled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) server: Option<usize>,
    /// `None` if the 429s could not be counted.
    pub(super) rejected: Option<u64>,
    /// Empty for a log, which has no reasons.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) reasons: Vec<RejectionReason>,
    /// The mean number of queued requests in the samples.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) mean_waiting: Option<f64>,
    /// The logged requests that waited for a second or more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) delayed: Option<u64>,
    #[serde(flatten)]
    pub(super) cause: Cause,
    /// Whether the input shows well enough who held the seats.
    pub(super) is_seat_time_known: bool,
    pub(super) holder: Option<SeatHolder>,
    /// That of the holder, or of the whole level if it has no holder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) main_request: Option<MainRequest>,
}

/// The 429s of one FlowSchema for one reason. Without metrics, both are `None`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct RejectionReason {
    pub(super) schema: Option<String>,
    pub(super) reason: Option<String>,
    pub(super) rejected: u64,
}

/// The user, or else the service accounts of one namespace, with over half of a level's seat time.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct SeatHolder {
    #[serde(flatten)]
    pub(super) subject: Subject,
    share: f64,
    users: usize,
}

/// A light user who got 429s.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Victim {
    user: String,
    level: String,
    requests: u64,
    rejected: u64,
    /// The user's share of the level's requests, plus its share of the seat time.
    #[serde(skip)]
    load: f64,
}

/// A troubled level, with the traffic from which its holder and victims are found.
pub(super) struct LevelTraffic<'a> {
    pub(super) level: TroubledLevel,
    pub(super) usages: Vec<Usage<'a>>,
    /// The users who were seen in any level.
    pub(super) all_users: BTreeSet<&'a str>,
}

/// Where the traffic is known from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Evidence {
    #[default]
    Log,
    Samples,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct Diagnosis {
    /// The level with the most 429s comes first.
    pub(super) levels: Vec<TroubledLevel>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    victims: Vec<Victim>,
    pub(super) next: Option<NextStep>,
    #[serde(skip)]
    evidence: Evidence,
}

impl Evidence {
    /// The advice for when the input does not show who held the seats.
    pub(super) fn way_to_see_more(self) -> &'static str {
        match self {
            Self::Log => {
                "To see who holds the seats, sample the cluster while the trouble lasts, with \
                 `apiserver apf top --context NAME`."
            }
            Self::Samples => {
                "To see who holds the seats, sample for longer with --duration, or pass an audit \
                 log with --audit, which has every request."
            }
        }
    }
}

impl Diagnosis {
    pub(super) fn new(
        mut troubled: Vec<LevelTraffic<'_>>,
        evidence: Evidence,
        configuration: Option<&Configuration>,
        query: &Query,
    ) -> Self {
        let known = troubled.iter_mut().filter(|traffic| traffic.level.is_seat_time_known);
        for LevelTraffic { level, usages, .. } in known {
            let holder = find_holder(usages);
            let held =
                usages.iter().filter(|it| holder.as_ref().is_none_or(|who| who.includes(it.user)));
            level.main_request = MainRequest::of(held);
            level.holder = holder;
        }

        let severity = |level: &TroubledLevel| (level.rejected, level.delayed, level.mean_waiting);
        troubled.sort_by(|a, b| {
            severity(&b.level).partial_cmp(&severity(&a.level)).unwrap_or(std::cmp::Ordering::Equal)
        });

        let mut victims: Vec<_> = troubled.iter().flat_map(LevelTraffic::victims).collect();
        victims.sort_by(|a, b| a.load.total_cmp(&b.load));
        victims.truncate(VICTIMS_MAX);

        // A jail comes last, so that its 429s hide no other trouble.
        let advisers =
            troubled.iter().map(|traffic| Adviser { traffic, evidence, configuration, query });
        let next = advisers.min_by_key(Adviser::is_jail).map(|adviser| adviser.advise());
        let levels = troubled.into_iter().map(|traffic| traffic.level).collect();
        Self { levels, victims, next, evidence }
    }

    pub(super) fn write_headline(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for level in &self.levels {
            write_line(out, &level.describe_trouble())?;
            for reason in &level.reasons {
                write_line(out, &format!("  {reason}"))?;
            }
            for line in level.cause.lines() {
                write_line(out, &format!("  {line}"))?;
            }
            write_line(out, &format!("  {}", level.describe_holder(self.evidence)))?;
            if let Some(request) = level.describe_main_request() {
                write_line(out, &format!("  {request}"))?;
            }
        }

        if !self.victims.is_empty() {
            writeln!(out, "The lightest users who got 429s:")?;
        }
        self.victims.iter().try_for_each(|Victim { user, level, requests, rejected, .. }| {
            let requests = count_with_noun(*requests, "request");
            write_line(out, &format!("  {user}: {rejected} of {requests} in level {level}"))
        })
    }

    pub(super) fn write_next_step(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.next.iter().try_for_each(|next| write!(out, "\n{next}"))
    }
}

fn find_holder(usages: &[Usage<'_>]) -> Option<SeatHolder> {
    let by_user = seat_times_by(usages.iter(), |usage| usage.user);
    let all: f64 = by_user.values().sum();

    let mut by_group = BTreeMap::<String, (f64, usize)>::new();
    for (user, seat_time) in by_user {
        if 2.0 * seat_time > all {
            let subject = Subject::User(user.to_owned());
            return Some(SeatHolder { subject, share: seat_time / all, users: 1 });
        }
        if let Some(group) = namespace_group(user) {
            let (sum, users) = by_group.entry(group).or_default();
            *sum += seat_time;
            *users += 1;
        }
    }

    let (group, (sum, users)) = by_group.into_iter().find(|(_, (sum, _))| 2.0 * sum > all)?;
    Some(SeatHolder { subject: Subject::Group(group), share: sum / all, users })
}

/// The group of all service accounts in the namespace of this one.
fn namespace_group(user: &str) -> Option<String> {
    let [_, group] = ServiceAccountName::from_user_name(user)?.groups();
    Some(group)
}

/// Whether `subject` is this user, or the group of its namespace.
pub(super) fn is_member(user: &str, subject: &Subject) -> bool {
    match subject {
        Subject::User(name) => name == user,
        Subject::Group(name) => namespace_group(user).as_ref() == Some(name),
    }
}

impl SeatHolder {
    pub(super) fn includes(&self, user: &str) -> bool {
        is_member(user, &self.subject)
    }

    /// Whether the FlowSchema names nobody else.
    pub(super) fn is_alone_in(&self, schema: &FlowSchema) -> bool {
        let is_group = self.subject.is_group();
        let subjects = schema.spec.rules.iter().flat_map(|rule| &rule.subjects);
        subjects.map(SubjectMatcher::new).all(|matcher| match matcher {
            SubjectMatcher::Nobody => true,
            SubjectMatcher::Everybody => false,
            SubjectMatcher::User(name) => self.includes(&name),
            SubjectMatcher::UserNamePrefix(prefix) => is_group && self.includes(&(prefix + "any")),
            SubjectMatcher::Group(name) => is_group && name == self.subject.name(),
        })
    }
}

impl LevelTraffic<'_> {
    /// The users with 429s, except those who hold the seats.
    fn victims(&self) -> Vec<Victim> {
        let all_requests: u64 = self.usages.iter().map(|usage| usage.requests).sum();
        let all_seat_time: f64 = self.usages.iter().map(|usage| usage.seat_time).sum();

        let mut users = BTreeMap::new();
        for usage in &self.usages {
            let sum = users.entry(usage.user).or_insert_with(|| Victim {
                user: usage.user.to_owned(),
                level: self.level.name.clone(),
                requests: 0,
                rejected: 0,
                load: 0.0,
            });
            sum.requests += usage.requests;
            sum.rejected += usage.rejected.unwrap_or(0);
            sum.load += usage.requests as f64 / all_requests.max(1) as f64
                + usage.seat_time / all_seat_time.max(f64::MIN_POSITIVE);
        }
        if users.len() == 1 {
            return Vec::new();
        }

        let holder = self.level.holder.as_ref();
        let (members, others): (Vec<_>, Vec<_>) =
            users.into_values().partition(|it| holder.is_some_and(|held| held.includes(&it.user)));
        let mean = members.iter().map(|it| it.load).sum::<f64>() / members.len().max(1) as f64;
        let light_members = members.into_iter().filter(|it| it.load * LIGHT_MEMBER_FACTOR < mean);
        light_members.chain(others).filter(|user| user.rejected > 0).collect()
    }
}

impl TroubledLevel {
    fn describe_trouble(&self) -> String {
        let rejected = self.rejected.filter(|count| *count > 0);
        let rejected = rejected.map(|it| format!("rejected {}", count_with_noun(it, "request")));
        let waiting = self.mean_waiting.filter(|mean| *mean > 0.0);
        let waiting = waiting.map(|mean| format!("had {mean:.1} requests waiting on average"));
        let delayed = self.delayed.filter(|count| *count > 0).map(|count| {
            format!("made {} wait for a second or more", count_with_noun(count, "request"))
        });
        let troubles: Vec<_> = [rejected, waiting, delayed].into_iter().flatten().collect();
        let server = self.server.map(|number| format!(" on server {number}")).unwrap_or_default();
        format!("Level {}{server} {}.", self.name, troubles.join(", and "))
    }

    fn describe_holder(&self, evidence: Evidence) -> String {
        let Some(SeatHolder { subject, share, users }) = &self.holder else {
            return match (self.is_seat_time_known, evidence) {
                (true, _) => "No user or namespace had most of the seat time.",
                (false, Evidence::Log) => "The log does not show who held the seats.",
                (false, Evidence::Samples) => SAW_TOO_LITTLE,
            }
            .to_owned();
        };
        let members =
            if subject.is_group() { format!(", {users} service accounts") } else { String::new() };
        format!("Most of the seat time ({:.0}%) went to {subject}{members}.", 100.0 * share)
    }

    fn describe_main_request(&self) -> Option<String> {
        let MainRequest { verb, resource, share } = self.main_request.as_ref()?;
        let whole = if self.holder.is_some() { "that" } else { "the level's" };
        let percent = 100.0 * share;
        Some(format!(
            "The main request was {verb} {resource}, with {percent:.0}% of {whole} seat time."
        ))
    }
}

impl fmt::Display for RejectionReason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self { schema: Some(schema), reason: Some(reason), rejected } = self {
            write!(out, "{rejected} of FlowSchema {schema}, for {reason}: ")?;
        }
        out.write_str(describe_reason(self.reason.as_deref().unwrap_or_default()))
    }
}
