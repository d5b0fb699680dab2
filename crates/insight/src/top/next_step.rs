//! The advice with which a report ends. Only the reader knows whether a load is wanted, so the advice
//! asks that, and gives a way for either answer.

use std::collections::BTreeSet;
use std::fmt;

use apf::bootstrap::AUTOUPDATE_ANNOTATION;
use apf::classify::SubjectMatcher;
use apf::seating::Allotment;
use api::flowcontrol::v1::FlowSchema;
use api::text::shell_quote;
use serde::{Serialize, Serializer};

use super::Query;
use super::diagnosis::{Evidence, LevelTraffic, SeatHolder, is_member};
use super::neighbours::Neighbours;
use super::usage::Usage;
use crate::configuration::level_name;
use crate::suggest::JAIL_PREFIX;
use crate::text::{join_first_names, write_line};
use crate::work_counters::Dependency;
use crate::{Configuration, Subject, VerbSet};

/// A jail is narrowed to the verbs that have more than this part of the seat time.
const NARROW_JAIL_SHARE: f64 = 0.75;

/// What to do first, or else what to do about a load that is not wanted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Action {
    StopExempt,
    FixDependency,
    Distinguish,
    Jail,
    Protect,
    LookCloser,
    FixClient,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct NextStep {
    action: Action,
    level: String,
    #[serde(rename = "text", serialize_with = "as_one_text")]
    lines: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
}

/// What the advice for one level is made from.
pub(super) struct Adviser<'a> {
    pub(super) traffic: &'a LevelTraffic<'a>,
    pub(super) evidence: Evidence,
    /// `None` if the cluster's objects cannot be read.
    pub(super) configuration: Option<&'a Configuration>,
    pub(super) query: &'a Query,
}

impl Adviser<'_> {
    pub(super) fn advise(&self) -> NextStep {
        let level = self.traffic.level.name.clone();
        let cause = &self.traffic.level.cause;
        if let Some(exempt) = &cause.exempt {
            let names = exempt.names();
            let lines = vec![format!(
                "stop or slow down the exempt requests of {names}. To limit them, take their users \
                 out of system:masters, or out of the FlowSchema that exempts them."
            )];
            return NextStep { action: Action::StopExempt, level, lines, command: None };
        }

        let slowest = cause.slow_dependencies.first();
        let dependency =
            slowest.map(|slow| (Action::FixDependency, self.fix_dependency(&slow.dependency)));
        let distinguisher = self.distinguish().map(|text| (Action::Distinguish, text));
        let (action, if_unwanted, command) = self.curb_load();
        let question = (action, format!("is the load in level {level} wanted?"));

        let steps = Vec::from_iter(dependency.into_iter().chain(distinguisher).chain([question]));
        let mut lines = vec![steps[0].1.clone()];
        lines.extend(steps[1..].iter().map(|(_, text)| format!("If the trouble remains: {text}")));
        lines.extend([
            format!("  If it is, {}", self.add_seats()),
            format!("  If not, {if_unwanted}"),
        ]);
        NextStep { action: steps[0].0, level, lines, command }
    }

    /// Whether the level's trouble may be meant, as a jail's is.
    pub(super) fn is_jail(&self) -> bool {
        self.is_holder_alone() || is_name_of_jail(&self.traffic.level.name)
    }

    fn fix_dependency(&self, dependency: &Dependency) -> String {
        let advice = format!("find out why {dependency} is slow.");
        if *dependency == Dependency::Etcd {
            return advice;
        }
        format!(
            "{advice} Its own requests may wait in level {}. If they do, keep seats for its user, \
             with `{}`.",
            self.traffic.level.name,
            self.command("suggest --protect USER")
        )
    }

    fn add_seats(&self) -> String {
        let name = &self.traffic.level.name;
        if name == "catch-all" {
            return format!(
                "add a FlowSchema that sends it to another level, because {name} cannot be changed."
            );
        }

        let seats = self.traffic.level.cause.seats;
        let has_cap = self.configuration.zip(self.allotment());
        let has_cap = has_cap.is_some_and(|(it, level)| level.limits.max < it.server.seats);
        let nominal = seats.map(|it| it.nominal).or(self.allotment().map(|it| it.limits.nominal));
        // Both percentages are of the nominal seats.
        let other_field = if nominal == Some(0) {
            ""
        } else if seats.is_some_and(|seats| seats.is_below_nominal()) {
            "lower its `lendablePercent`, or "
        } else if seats.map_or(has_cap, |seats| seats.idle_beyond_cap.is_some()) {
            "raise its `borrowingLimitPercent`, or "
        } else {
            ""
        };

        let mut text = format!(
            "give the level more seats: {other_field}raise its `nominalConcurrencyShares`."
        );
        if self.allotment().is_some_and(|level| level.spec.queuing().is_none()) {
            text += " For bursts, let it queue, with `limitResponse: {type: Queue, queuing: {}}`.";
        }
        if self
            .configuration
            .and_then(|it| it.objects.levels.get(name))
            .is_some_and(|it| it.is_built_in)
        {
            text += &format!(
                " Also set its annotation `{AUTOUPDATE_ANNOTATION}: \"false\"`, or the server \
                 reverts the change."
            );
        }
        text + " More seats add no CPU time or memory."
    }

    /// The way to deal with a load that is not wanted, and its command.
    fn curb_load(&self) -> (Action, String, Option<String>) {
        let level = &self.traffic.level;
        let protect = self.command("suggest --protect USER");
        let protect = format!("keep seats for whoever must not fail, with `{protect}`.");
        let Some(holder @ SeatHolder { subject, .. }) = &level.holder else {
            return match level.is_seat_time_known {
                true => (Action::Protect, protect, None),
                false => (
                    Action::LookCloser,
                    format!("{protect} {}", self.evidence.way_to_see_more()),
                    None,
                ),
            };
        };

        if self.is_holder_alone() {
            let slowed = match subject.is_group() {
                true => "but slows down all its accounts there, also those that send little",
                false => "and slows down only itself",
            };
            let text = format!(
                "make {subject} send less. It is alone in the level, {slowed}. \
                 This shows what it sends:"
            );
            let mut command = self.command("top --by user,verb,resource");
            for (flag, moment) in [("after", self.query.after), ("before", self.query.before)] {
                command.extend(moment.map(|moment| format!(" --{flag} {moment}")));
            }
            (Action::FixClient, text, Some(command))
        } else if subject.is_kubernetes_itself() {
            let text = format!("{protect} The cluster depends on {subject}, so do not limit it.");
            (Action::Protect, text, None)
        } else {
            let (text, command) = self.jail(holder);
            (Action::Jail, text, Some(command))
        }
    }

    /// The advice to write a jail, and the command for that.
    fn jail(&self, holder: &SeatHolder) -> (String, String) {
        let (mut text, subject) = self.whom_to_jail(holder);
        let flag = if subject.is_group() { "--jail-group" } else { "--jail" };
        let mut arguments = format!("suggest {flag} {}", shell_quote(subject.name()));
        if let Some(only) = self.verbs_to_jail(&subject) {
            text +=
                &format!(" Only the {only} need to move, because they had most of the seat time.");
            arguments += &format!(" --only {}", only.keyword());
        }
        (text + " This writes the jail:", self.command(&arguments))
    }

    /// Returns `None` if the jail has to take all requests. That is so if `subject` may have a jail
    /// already: the new one replaces it, and a narrow one would set its requests free.
    fn verbs_to_jail(&self, subject: &Subject) -> Option<VerbSet> {
        if has_jail(subject, self.configuration?) {
            return None;
        }

        let own = self.traffic.usages.iter().filter(|usage| is_member(usage.user, subject));
        let all: f64 = own.clone().map(|usage| usage.seat_time).sum();
        VerbSet::ALL.into_iter().find(|set| {
            let of_set = own.clone().filter(|usage| set.contains(usage.verb));
            of_set.map(|usage| usage.seat_time).sum::<f64>() > NARROW_JAIL_SHARE * all
        })
    }

    /// The advice to jail the holder or only its heaviest account, and whom it is about.
    fn whom_to_jail(&self, holder: &SeatHolder) -> (String, Subject) {
        let subject = &holder.subject;
        if !subject.is_group() {
            let text = format!("move {subject} to a small level of its own.");
            return (text, subject.clone());
        }

        let Some(Neighbours { heaviest, light }) =
            Neighbours::find(self.traffic, holder, self.evidence)
        else {
            let text = format!(
                "move {subject} to a small level of its own. That limits every account in the \
                 namespace, also those that send little."
            );
            return (text, subject.clone());
        };
        let text = format!(
            "move the heaviest account, {heaviest}, to a small level of its own, and repeat that \
             while the trouble remains. A jail for the namespace would limit every account in it, \
             also {}, which held few or none of these seats.",
            join_first_names(&light)
        );
        (text, Subject::User(heaviest.to_owned()))
    }

    /// Advises to split the level's busiest FlowSchema into flows, if that would keep its users apart.
    fn distinguish(&self) -> Option<String> {
        let holder = self.traffic.level.holder.as_ref();
        let is_heavy = |usage: &&Usage<'_>| holder.is_none_or(|it| it.includes(usage.user));
        let usages = self.traffic.usages.iter();
        let heaviest =
            usages.clone().filter(is_heavy).max_by(|a, b| a.seat_time.total_cmp(&b.seat_time))?;
        let name = heaviest.schema;
        let schema = self.schemas().find(|schema| schema.metadata.name == name)?;
        let dealer = self.allotment()?.spec.queuing()?.dealer;
        if dealer.deck_size() <= dealer.hand_size()
            || schema.spec.distinguisher_method.is_some()
            || holder.is_some_and(|holder| holder.is_alone_in(schema))
        {
            return None;
        }

        // By user, a group would get a flow for each member, and fill all queues. By namespace, it
        // gets one flow only if its requests stay in a namespace that the others do not use.
        let method = if holder.is_some_and(|holder| holder.subject.is_group()) {
            let (heavy, light): (Vec<_>, Vec<_>) =
                usages.filter(|usage| usage.schema == name).partition(is_heavy);
            let namespaces: BTreeSet<_> = heavy.iter().map(|usage| usage.namespace).collect();
            if namespaces.len() > 1 || light.iter().any(|it| namespaces.contains(it.namespace)) {
                return None;
            }
            "ByNamespace"
        } else {
            "ByUser"
        };
        Some(format!(
            "all users of FlowSchema {name} share the same queues. To keep them apart, give it \
             `distinguisherMethod: {{type: {method}}}`."
        ))
    }

    /// Whether the level's FlowSchemas name nobody but the holder of its seats. The traffic cannot
    /// show that, because samples miss those who get only 429s.
    fn is_holder_alone(&self) -> bool {
        let Some(holder) = &self.traffic.level.holder else { return false };
        self.schemas().next().is_some() && self.schemas().all(|schema| holder.is_alone_in(schema))
    }

    /// The FlowSchemas that send requests to the level.
    fn schemas(&self) -> impl Iterator<Item = &FlowSchema> {
        let all = self.configuration.into_iter().flat_map(Configuration::schemas);
        all.map(|schema| &**schema).filter(|schema| level_name(schema) == self.traffic.level.name)
    }

    fn allotment(&self) -> Option<&Allotment> {
        self.configuration?.seating.levels().get(&self.traffic.level.name)
    }

    fn command(&self, start: &str) -> String {
        let flags = self.query.input_flags.iter().map(|word| format!(" {}", shell_quote(word)));
        format!("apiserver apf {start}{}", flags.collect::<String>())
    }
}

fn is_name_of_jail(level: &str) -> bool {
    level.split('-').next() == Some(JAIL_PREFIX)
}

fn has_jail(subject: &Subject, configuration: &Configuration) -> bool {
    let own = subject.matcher();
    let jails = configuration.schemas().iter().filter(|schema| is_name_of_jail(level_name(schema)));
    let mut named = jails.flat_map(|schema| &schema.spec.rules).flat_map(|rule| &rule.subjects);
    named.any(|named| SubjectMatcher::new(named) == own)
}

fn as_one_text<S: Serializer>(lines: &[String], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&Vec::from_iter(lines.iter().map(|line| line.trim())).join(" "))
}

impl fmt::Display for NextStep {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Next: ")?;
        self.lines.iter().try_for_each(|line| write_line(out, line))?;
        self.command.iter().try_for_each(|command| write_line(out, &format!("    {command}")))
    }
}
