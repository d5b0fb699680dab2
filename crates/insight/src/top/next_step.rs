//! Chooses the one command or change with which a report ends.

use std::collections::BTreeSet;
use std::fmt;

use apf::bootstrap::AUTOUPDATE_ANNOTATION;
use apf::classify::SubjectMatcher;
use apf::config::Queuing;
use api::flowcontrol::v1::FlowSchema;
use api::text::shell_quote;
use serde::Serialize;

use super::Query;
use super::diagnosis::{Evidence, LevelTraffic, SeatHolder, Usage};
use crate::Configuration;
use crate::configuration::level_name;
use crate::text::write_line;

/// The kinds of advice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Action {
    Distinguish,
    Jail,
    Tune,
    LookCloser,
    FixClient,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct NextStep {
    action: Action,
    level: String,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
}

/// What the advice for one level is made from.
struct Adviser<'a> {
    traffic: &'a LevelTraffic<'a>,
    evidence: Evidence,
    /// `None` if the cluster's objects cannot be read.
    configuration: Option<&'a Configuration>,
    query: &'a Query,
}

impl NextStep {
    /// The advice for the first level. A client that slows down only itself comes last, so that the
    /// 429s of a jail hide no other trouble.
    pub(super) fn choose(
        troubled: &[LevelTraffic<'_>],
        evidence: Evidence,
        configuration: Option<&Configuration>,
        query: &Query,
    ) -> Option<Self> {
        let steps = troubled
            .iter()
            .map(|traffic| Adviser { traffic, evidence, configuration, query }.advise());
        steps.min_by_key(|step| step.action == Action::FixClient)
    }
}

impl Adviser<'_> {
    fn advise(&self) -> NextStep {
        let level = &self.traffic.level;
        if !level.is_seat_time_known {
            return self.look_closer();
        }
        let Some(holder) = &level.holder else {
            return self.distinguish(None).unwrap_or_else(|| self.tune(""));
        };

        let subject = &holder.subject;
        let saw_others = self.traffic.usages.iter().any(|usage| !holder.includes(usage.user));
        let is_alone = !saw_others && !self.may_hide_others(holder);
        if !is_alone && let Some(step) = self.distinguish(Some(holder)) {
            return step;
        }
        if subject.is_part_of_kubernetes() {
            return self
                .tune(&format!("the cluster depends on {subject}, so do not limit it, but "));
        }
        if is_alone {
            let text = format!(
                "{subject} is alone in level {}, and slows down only itself. To make it send less, \
                 see what it sends:",
                level.name
            );
            let mut command = self.command("top --by user,verb,resource");
            for (flag, moment) in [("after", self.query.after), ("before", self.query.before)] {
                command.extend(moment.map(|moment| format!(" --{flag} {moment}")));
            }
            return self.step(Action::FixClient, text, Some(command));
        }

        let condition = match saw_others {
            true => "",
            false => {
                "the samples saw no other user, but they miss rejected requests. If others get 429s, "
            }
        };
        let flag = if subject.is_group() { "--jail-group" } else { "--jail" };
        let text =
            format!("{condition}move {subject} to a small level of its own. This writes it:");
        let command = self.command(&format!("suggest {flag} {}", shell_quote(subject.name())));
        self.step(Action::Jail, text, Some(command))
    }

    fn look_closer(&self) -> NextStep {
        let text = match self.evidence {
            Evidence::Log => {
                "while the trouble lasts, sample the cluster with `apiserver apf top --context NAME`."
            }
            Evidence::Samples => {
                "sample for longer with --duration, or pass an audit log with --audit, which has \
                 every request."
            }
        };
        self.step(Action::LookCloser, text.to_owned(), None)
    }

    fn tune(&self, preface: &str) -> NextStep {
        let name = &self.traffic.level.name;
        let change = match self.configuration.is_some() && self.queuing().is_none() {
            true => format!(
                "let level {name} queue, with `limitResponse: {{type: Queue, queuing: {{}}}}`."
            ),
            false => format!("raise `nominalConcurrencyShares` of level {name}."),
        };
        let level = self.configuration.and_then(|it| it.objects.levels.get(name));
        let text = if name == "catch-all" {
            format!(
                "{preface}add a FlowSchema that sends these requests to another level, because \
                 {name} cannot be changed."
            )
        } else if level.is_some_and(|level| level.is_built_in) {
            format!(
                "{preface}{change} Also set its annotation `{AUTOUPDATE_ANNOTATION}: \"false\"`, \
                 or the server reverts the change."
            )
        } else {
            format!("{preface}{change}")
        };
        self.step(Action::Tune, text, None)
    }

    /// Advises to split the level's busiest FlowSchema into flows, if that would keep its users apart.
    fn distinguish(&self, holder: Option<&SeatHolder>) -> Option<NextStep> {
        let is_heavy = |usage: &&Usage<'_>| holder.is_none_or(|it| it.includes(usage.user));
        let usages = self.traffic.usages.iter();
        let heaviest =
            usages.clone().filter(is_heavy).max_by(|a, b| a.seat_time.total_cmp(&b.seat_time))?;
        let name = heaviest.schema;
        let schema = self.schemas().find(|schema| schema.metadata.name == name)?;
        if !self.has_queues_for_several_flows() || schema.spec.distinguisher_method.is_some() {
            return None;
        }

        // The users of other FlowSchemas have their own flows already.
        let (heavy, light): (Vec<_>, Vec<_>) =
            usages.filter(|usage| usage.schema == name).partition(is_heavy);
        if holder.is_some_and(|holder| light.is_empty() && !self.may_hide_users_of(schema, holder))
        {
            return None;
        }

        // By user, a group would get a flow for each member, and fill all queues. By namespace, it
        // gets one flow only if its requests stay in a namespace that the others do not use.
        let method = if holder.is_some_and(|holder| holder.subject.is_group()) {
            let namespaces: BTreeSet<_> = heavy.iter().map(|usage| usage.namespace).collect();
            if namespaces.len() > 1 || light.iter().any(|it| namespaces.contains(it.namespace)) {
                return None;
            }
            "ByNamespace"
        } else {
            "ByUser"
        };
        let text = format!(
            "all users of FlowSchema {name} share the same queues. To keep them apart, give it \
             `distinguisherMethod: {{type: {method}}}`."
        );
        Some(self.step(Action::Distinguish, text, None))
    }

    /// Whether the level may have rejected other users than `holder` without a trace.
    fn may_hide_others(&self, holder: &SeatHolder) -> bool {
        match self.configuration {
            Some(_) => self.schemas().any(|schema| self.may_hide_users_of(schema, holder)),
            None => self.misses_rejected_requests(),
        }
    }

    fn may_hide_users_of(&self, schema: &FlowSchema, holder: &SeatHolder) -> bool {
        // A user with its own queues waits before it is rejected, and so appears in the samples.
        let is_kept_apart = self.has_queues_for_several_flows()
            && schema.spec.distinguisher_method.is_some()
            && !holder.subject.is_group();
        let mut subjects = schema.spec.rules.iter().flat_map(|rule| &rule.subjects);
        self.misses_rejected_requests()
            && !is_kept_apart
            && subjects.any(|subject| matches_others(&SubjectMatcher::new(subject), holder))
    }

    fn misses_rejected_requests(&self) -> bool {
        self.evidence == Evidence::Samples && self.traffic.level.rejected != Some(0)
    }

    /// The FlowSchemas that send requests to the level.
    fn schemas(&self) -> impl Iterator<Item = &FlowSchema> {
        let all = self.configuration.into_iter().flat_map(Configuration::schemas);
        all.map(|schema| &**schema).filter(|schema| level_name(schema) == self.traffic.level.name)
    }

    fn queuing(&self) -> Option<Queuing> {
        self.configuration?.seating.levels().get(&self.traffic.level.name)?.spec.queuing()
    }

    fn has_queues_for_several_flows(&self) -> bool {
        self.queuing().is_some_and(|it| it.dealer.deck_size() > it.dealer.hand_size())
    }

    fn command(&self, start: &str) -> String {
        let flags = self.query.input_flags.iter().map(|word| format!(" {}", shell_quote(word)));
        format!("apiserver apf {start}{}", flags.collect::<String>())
    }

    fn step(&self, action: Action, text: String, command: Option<String>) -> NextStep {
        NextStep { action, level: self.traffic.level.name.clone(), text, command }
    }
}

fn matches_others(matcher: &SubjectMatcher, holder: &SeatHolder) -> bool {
    match matcher {
        SubjectMatcher::Nobody => false,
        SubjectMatcher::Everybody => true,
        SubjectMatcher::User(name) => !holder.includes(name),
        SubjectMatcher::UserNamePrefix(prefix) => {
            !holder.subject.is_group() || !holder.includes(&format!("{prefix}any"))
        }
        SubjectMatcher::Group(name) => !holder.subject.is_group() || name != holder.subject.name(),
    }
}

impl fmt::Display for NextStep {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_line(out, &format!("Next: {}", self.text))?;
        self.command.iter().try_for_each(|command| write_line(out, &format!("    {command}")))
    }
}
