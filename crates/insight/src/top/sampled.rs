//! The report from samples of a running cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use super::diagnosis::{Diagnosis, Evidence, LevelTraffic, RejectionReason, TroubledLevel, Usage};
use super::text::{ROWS, write_first_rows};
use super::{By, Order, Query, QueryError};
use crate::Objects;
use crate::live::{Monitor, SampleTotals, SenderKey, SenderLoad, Source, cluster_configuration};
use crate::text::{count_with_noun, format_seconds, row, write_line};

/// Nobody is named unless executing requests were seen in the level this often.
const SIGHTINGS_MIN: u64 = 5;
/// A level without 429s is troubled if it had a queue in this many seconds.
const QUEUED_SECONDS_MIN: usize = 2;
/// By how many seconds the count of 429s may be shorter than the samples without a remark.
const COUNT_SLACK_SECONDS: u64 = 2;

const LIMITS: &str = "The samples miss most requests that take under a second. 429s are known by \
    FlowSchema, not by user.";

/// Who held seats and who waited while a cluster was sampled.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SampledTop {
    by: Vec<By>,
    seconds: u64,
    /// How often the requests were dumped.
    samples: u64,
    /// How many API servers answered; `None` if they cannot be told apart.
    servers: Option<usize>,
    /// `None` if the 429s could not be counted.
    rejected: Option<u64>,
    #[serde(flatten)]
    diagnosis: Diagnosis,
    rows: Vec<SampledRow>,
    /// Sentences on what the report does not cover.
    limits: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct SampledRow {
    names: Vec<String>,
    /// The level in which the requests had the most seats and places in queues.
    level: String,
    requests_seen: u64,
    mean_seats: f64,
    mean_waiting: f64,
    /// `None` if no request was seen waiting.
    longest_wait_seconds: Option<f64>,
}

impl SampledTop {
    /// Checks that samples can answer the query.
    ///
    /// # Errors
    ///
    /// [`QueryError::NeedsLog`]
    pub fn check(query: &Query) -> Result<(), QueryError> {
        if query.by.contains(&By::UserAgent) {
            Err(QueryError::NeedsLog("--by user-agent", "user agents"))
        } else if query.order == Order::Rejected {
            Err(QueryError::NeedsLog("--sort-by 429s", "rejected requests"))
        } else if query.after.is_some() || query.before.is_some() {
            Err(QueryError::NeedsLog("--after or --before", "past requests"))
        } else {
            Ok(())
        }
    }

    /// Reports on a monitor from [`Monitor::summing`] that has sampled for `seconds`. `objects` are
    /// the cluster's, if they can be read.
    ///
    /// # Errors
    ///
    /// [`QueryError::NoSample`]
    pub fn new(
        monitor: &Monitor,
        seconds: u64,
        objects: Option<Objects>,
        query: &Query,
    ) -> Result<Self, QueryError> {
        let Some(totals) = monitor.totals.as_ref().filter(|_| monitor.has_sampled()) else {
            let why = monitor.problems.values().next().map_or("no response", String::as_str);
            return Err(QueryError::NoSample(why.to_owned()));
        };

        let configuration = objects.map(|it| cluster_configuration(it, monitor.seats()));
        let troubled = troubled_levels(monitor, totals);
        Ok(Self {
            by: query.by.clone(),
            seconds,
            samples: totals.samples,
            servers: monitor.can_identify_servers().then(|| monitor.servers.count()),
            rejected: monitor.has_counted_rejections().then(|| monitor.rejections.total()),
            diagnosis: Diagnosis::new(troubled, Evidence::Samples, configuration.as_ref(), query),
            rows: rows(totals, query),
            limits: limits(monitor, seconds),
        })
    }
}

fn troubled_levels<'a>(monitor: &'a Monitor, totals: &'a SampleTotals) -> Vec<LevelTraffic<'a>> {
    let is_counted = monitor.has_counted_rejections();
    let mut reasons = BTreeMap::<&str, Vec<_>>::new();
    for (labels, rejected) in monitor.rejections.sums().filter(|_| is_counted) {
        let known = |label: &String| Some(label.clone()).filter(|label| !label.is_empty());
        let reason = RejectionReason {
            schema: known(&labels.schema),
            reason: known(&labels.reason),
            rejected,
        };
        reasons.entry(&labels.level).or_default().push(reason);
    }

    let names: BTreeSet<_> =
        monitor.levels.keys().map(String::as_str).chain(reasons.keys().copied()).collect();
    let traffic = names.into_iter().filter_map(|name| {
        let history = monitor.levels.get(name).into_iter().flat_map(|it| &it.history.points);
        let loads: Vec<_> = history.flatten().collect();
        let queued_seconds = loads.iter().filter(|load| load.waiting > 0).count();
        let mut reasons = reasons.remove(name).unwrap_or_default();
        if reasons.is_empty() && queued_seconds < QUEUED_SECONDS_MIN {
            return None;
        }
        reasons.sort_by_key(|reason| Reverse(reason.rejected));

        // If no sample saw the level even half full, others took the seats between the samples.
        let limit = monitor.limits(name).map_or(0.0, |limits| limits.current.min(limits.nominal));
        let was_seen_busy =
            queued_seconds > 0 || loads.iter().any(|load| 2.0 * load.seats as f64 > limit);
        let senders = totals.senders.iter().filter(|(key, _)| key.level == name);
        let sightings: u64 = senders.clone().map(|(_, load)| load.executing).sum();

        let waiting: u64 = loads.iter().map(|load| load.waiting).sum();
        let level = TroubledLevel {
            name: name.to_owned(),
            rejected: is_counted.then(|| reasons.iter().map(|reason| reason.rejected).sum()),
            reasons,
            mean_waiting: (!loads.is_empty()).then(|| waiting as f64 / loads.len() as f64),
            is_seat_time_known: was_seen_busy && sightings >= SIGHTINGS_MIN,
            ..TroubledLevel::default()
        };
        let usages = senders.map(|(key, load)| Usage {
            user: &key.user,
            schema: &key.schema,
            namespace: &key.namespace,
            seat_time: load.seats as f64,
            requests: load.requests,
            rejected: None,
        });
        Some(LevelTraffic { level, usages: usages.collect() })
    });
    traffic.collect()
}

fn rows(totals: &SampleTotals, query: &Query) -> Vec<SampledRow> {
    let mut groups = BTreeMap::<Vec<&str>, (SenderLoad, BTreeMap<&str, u64>)>::new();
    for (key, load) in &totals.senders {
        let names = query.by.iter().map(|by| value_of(key, *by)).collect();
        let (sum, levels) = groups.entry(names).or_default();
        sum.add(*load);
        *levels.entry(&key.level).or_default() += load.seats + load.waiting;
    }

    let rows = groups.into_iter().map(|(names, (sum, levels))| {
        let level = levels.into_iter().max_by_key(|(_, load)| *load);
        SampledRow {
            names: names.into_iter().map(str::to_owned).collect(),
            level: level.map_or("", |(level, _)| level).to_owned(),
            requests_seen: sum.requests,
            mean_seats: sum.seats as f64 / totals.samples as f64,
            mean_waiting: sum.waiting as f64 / totals.samples as f64,
            longest_wait_seconds: sum.longest_wait_seconds,
        }
    });
    let measure = |row: &SampledRow| match query.order {
        Order::Seats | Order::Rejected => row.mean_seats,
        Order::Requests => row.requests_seen as f64,
        Order::Wait => row.longest_wait_seconds.unwrap_or(0.0),
    };
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by(|a, b| {
        measure(b).total_cmp(&measure(a)).then(b.mean_waiting.total_cmp(&a.mean_waiting))
    });
    rows
}

fn value_of(key: &SenderKey, by: By) -> &str {
    match by {
        By::User => &key.user,
        By::Verb => &key.verb,
        By::Resource => &key.target,
        By::Namespace => &key.namespace,
        By::UserAgent => "",
    }
}

fn limits(monitor: &Monitor, seconds: u64) -> Vec<String> {
    let problems = monitor.problems.iter().map(|(source, why)| {
        let what = match source {
            Source::Dumps => "Queues and users",
            Source::Metrics => "The metrics",
            Source::Objects => "FlowSchemas and priority levels",
        };
        format!("{what} cannot be read. {why}")
    });

    let servers = &monitor.servers.known;
    let counted = servers.iter().map(|server| server.counted_seconds).min();
    let partly = counted.filter(|counted| counted + COUNT_SLACK_SECONDS < seconds).map(|counted| {
        format!(
            "The 429s of an API server were counted for only {counted} of the {seconds} seconds."
        )
    });
    let changed = monitor.server_changed.map(|_| {
        "The API server restarted, or another server responded. Each sample shows one server."
            .to_owned()
    });
    problems.chain(changed).chain(partly).chain([LIMITS.to_owned()]).collect()
}

impl SampledTop {
    fn write_rows(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all_seats: f64 = self.rows.iter().map(|row| row.mean_seats).sum();
        let measures =
            row!["LEVEL", "requests seen", "mean seats", "share", "mean waiting", "longest wait"];
        let header = self.by.iter().map(|by| by.as_str().to_uppercase()).chain(measures).collect();

        let cells = |row: &SampledRow| {
            let names = row.names.iter().map(|name| if name.is_empty() { "(none)" } else { name });
            let measures = row![
                row.level,
                row.requests_seen,
                format!("{:.1}", row.mean_seats),
                format!("{:.0}%", 100.0 * row.mean_seats / all_seats.max(f64::MIN_POSITIVE)),
                format!("{:.1}", row.mean_waiting),
                row.longest_wait_seconds.map_or("-".to_owned(), format_seconds),
            ];
            names.map(str::to_owned).chain(measures).collect()
        };
        write_first_rows(out, self.by.len(), header, self.rows.iter().map(cells), None, ROWS)
    }
}

/// The alternate form, `{:#}`, lists all rows.
impl fmt::Display for SampledTop {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.diagnosis.write_headline(out)?;
        match (self.rejected, self.diagnosis.levels.is_empty()) {
            (Some(_), true) => writeln!(out, "No level rejected requests or kept them waiting.")?,
            (Some(_), false) => {}
            (None, true) => writeln!(out, "No level kept requests waiting. The 429s are unknown.")?,
            (None, false) => writeln!(out, "The 429s are unknown.")?,
        }

        let servers = match self.servers {
            Some(count) => count_with_noun(count as u64, "API server"),
            None => "API servers".to_owned(),
        };
        writeln!(
            out,
            "This covers {}, and only the {servers} that answered; a cluster may have more.\n",
            count_with_noun(self.seconds, "second"),
        )?;

        if !self.rows.is_empty() {
            self.write_rows(out)?;
            writeln!(out)?;
        }
        self.limits.iter().try_for_each(|limit| write_line(out, limit))?;
        self.diagnosis.write_next_step(out)
    }
}
