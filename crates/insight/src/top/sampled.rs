//! The report from samples of a running cluster.

use std::collections::BTreeMap;
use std::fmt;

use indexmap::IndexSet;
use serde::Serialize;

use super::connection::Connection;
use super::diagnosis::{Diagnosis, Evidence};
use super::earlier_rejections::EarlierRejections;
use super::other_rejections::OtherRejections;
use super::text::{ROWS, write_first_rows};
use super::{By, Order, Query, QueryError};
use crate::Objects;
use crate::live::{Monitor, SenderKey, SenderLoad, Source, cluster_configuration};
use crate::text::{count_with_noun, format_seconds, row, write_line};

/// By how many seconds the count of 429s may be shorter than the samples without a remark.
const COUNT_SLACK_SECONDS: u64 = 2;

const LIMITS: &str = "The samples miss most requests that take under a second. 429s are known by \
    FlowSchema, not by user.";

/// What was read from a cluster.
#[derive(Default)]
pub struct Samples {
    /// One from [`Monitor::summing`] for each connection.
    pub monitors: Vec<Monitor>,
    /// For how long each connection was sampled.
    pub seconds: u64,
    /// `None` if the FlowSchemas and priority levels cannot be read.
    pub objects: Option<Objects>,
    /// Why the search for further API servers ended early.
    pub search_failure: Option<String>,
}

/// Who held seats and who waited while a cluster was sampled.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SampledTop {
    by: Vec<By>,
    seconds: u64,
    /// How often the requests were dumped, on all servers together.
    samples: u64,
    /// How many API servers answered; `None` if they cannot be told apart.
    servers: Option<usize>,
    /// `None` if the 429s could not be counted.
    rejected: Option<u64>,
    #[serde(flatten)]
    other_rejections: OtherRejections,
    /// Those of the levels that were not troubled during the samples.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    earlier_rejections: Vec<EarlierRejections>,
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
    /// The number of the API server, if several were sampled.
    #[serde(skip_serializing_if = "Option::is_none")]
    server: Option<usize>,
    /// The level in which the requests had the most seats and places in queues.
    level: String,
    requests_seen: u64,
    mean_seats: f64,
    /// The row's part of the seats in use on its server.
    #[serde(skip)]
    share: f64,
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

    /// Reports on the samples.
    ///
    /// # Errors
    ///
    /// [`QueryError::NoSample`]
    pub fn new(samples: Samples, query: &Query) -> Result<Self, QueryError> {
        let Samples { monitors, seconds, objects, search_failure } = samples;
        let connections = Connection::all(&monitors);
        let Some(Connection { monitor: first, .. }) = connections.first() else {
            let why = monitors.iter().find_map(|monitor| monitor.problems.values().next());
            return Err(QueryError::NoSample(why.map_or("no response", String::as_str).to_owned()));
        };

        let configuration = objects.map(|it| cluster_configuration(it, first.seats()));
        let troubled = connections.iter().flat_map(|it| it.troubled_levels(configuration.as_ref()));
        let diagnosis =
            Diagnosis::new(troubled.collect(), Evidence::Samples, configuration.as_ref(), query);

        let servers = connections.iter().flat_map(|connection| &connection.servers);
        let running = servers.filter(|server| !server.may_have_restarted).count();
        let rejected = connections.iter().filter_map(Connection::rejections);
        let rejected = rejected.map(|sums| sums.values().sum::<u64>()).reduce(|a, b| a + b);
        let earlier_rejections = EarlierRejections::of_all_servers(&connections, &diagnosis.levels);

        let mut limits: IndexSet<_> =
            connections.iter().flat_map(|it| limits(it, seconds)).collect();
        limits.extend(search_failure.map(|why| format!("No further API server was tried. {why}")));
        limits.insert(LIMITS.to_owned());

        Ok(Self {
            by: query.by.clone(),
            seconds,
            samples: connections.iter().map(|connection| connection.totals.samples).sum(),
            servers: first.can_identify_servers().then_some(running),
            rejected,
            other_rejections: OtherRejections::in_samples(&connections),
            earlier_rejections,
            diagnosis,
            rows: sorted_rows(&connections, query),
            limits: limits.into_iter().collect(),
        })
    }
}

fn rows(connection: &Connection<'_>, query: &Query) -> Vec<SampledRow> {
    let totals = connection.totals;
    let all_seats: u64 = totals.senders.values().map(|load| load.seats).sum();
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
            server: connection.number,
            level: level.map_or("", |(level, _)| level).to_owned(),
            requests_seen: sum.requests,
            mean_seats: sum.seats as f64 / totals.samples as f64,
            share: sum.seats as f64 / all_seats.max(1) as f64,
            mean_waiting: sum.waiting as f64 / totals.samples as f64,
            longest_wait_seconds: sum.longest_wait_seconds,
        }
    });
    rows.collect()
}

fn sorted_rows(connections: &[Connection<'_>], query: &Query) -> Vec<SampledRow> {
    let measure = |row: &SampledRow| match query.order {
        Order::Seats | Order::Rejected => row.mean_seats,
        Order::Requests => row.requests_seen as f64,
        Order::Wait => row.longest_wait_seconds.unwrap_or(0.0),
    };
    let mut rows: Vec<_> = connections.iter().flat_map(|it| rows(it, query)).collect();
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

fn limits(connection: &Connection<'_>, seconds: u64) -> Vec<String> {
    let monitor = connection.monitor;
    let problems = monitor.problems.iter().map(|(source, why)| {
        let what = match source {
            Source::Dumps => "Queues and users",
            Source::Metrics => "The metrics",
            Source::Objects => "FlowSchemas and priority levels",
        };
        format!("{what} cannot be read. {why}")
    });

    let counted = connection.servers.iter().map(|server| server.counted_seconds).min();
    let partly = counted.filter(|counted| counted + COUNT_SLACK_SECONDS < seconds).map(|counted| {
        format!(
            "The 429s of an API server were counted for only {counted} of the {seconds} seconds."
        )
    });

    let changed = monitor.server_changed.map(|_| match monitor.servers.count() {
        ..2 => {
            "The API server restarted, or another server responded. Each sample shows one server."
                .to_owned()
        }
        count => format!(
            "{count} API servers responded on one connection, so the samples{} are mixed.",
            connection.number.map(|number| format!(" of server {number}")).unwrap_or_default()
        ),
    });
    problems.chain(changed).chain(partly).collect()
}

impl SampledTop {
    fn write_rows(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let measures =
            row!["LEVEL", "requests seen", "mean seats", "share", "mean waiting", "longest wait"];
        let mut header = Vec::from_iter(self.by.iter().map(|by| by.as_str().to_uppercase()));
        header.extend(self.rows.first().and_then(|row| row.server).map(|_| "SERVER".to_owned()));
        let names = header.len();
        header.extend(measures);

        let cells = |row: &SampledRow| {
            let names = row.names.iter().map(|name| if name.is_empty() { "(none)" } else { name });
            let measures = row![
                row.level,
                row.requests_seen,
                format!("{:.1}", row.mean_seats),
                format!("{:.0}%", 100.0 * row.share),
                format!("{:.1}", row.mean_waiting),
                row.longest_wait_seconds.map_or("-".to_owned(), format_seconds),
            ];
            let server = row.server.map(|number| number.to_string());
            names.map(str::to_owned).chain(server).chain(measures).collect()
        };
        write_first_rows(out, names, header, self.rows.iter().map(cells), None, ROWS)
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
        write!(out, "{}", self.other_rejections)?;

        let servers = match self.servers {
            Some(count) => count_with_noun(count as u64, "API server"),
            None => "API servers".to_owned(),
        };
        writeln!(
            out,
            "This covers {}, and only the {servers} that answered; a cluster may have more.\n",
            count_with_noun(self.seconds, "second"),
        )?;

        if !self.earlier_rejections.is_empty() {
            self.earlier_rejections.iter().try_for_each(|earlier| write!(out, "{earlier}"))?;
            writeln!(out, "To see who sent those requests, pass an audit log with --audit.\n")?;
        }
        if !self.rows.is_empty() {
            self.write_rows(out)?;
            writeln!(out)?;
        }
        self.limits.iter().try_for_each(|limit| write_line(out, limit))?;
        self.diagnosis.write_next_step(out)
    }
}
