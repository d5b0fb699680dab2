//! Sums seat usage by user, resource or another property, for `apiserver apf top`. This file does
//! that for an audit log, and [`SampledTop`] for samples of a running cluster.

mod cause;
mod connection;
mod diagnosis;
mod earlier_rejections;
mod logged_trouble;
mod neighbours;
mod next_step;
mod other_rejections;
mod query;
mod sampled;
mod text;
mod usage;

use std::collections::BTreeMap;

use foldhash::fast::RandomState;
use indexmap::IndexSet;
use jiff::Timestamp;
use serde::Serialize;

use self::diagnosis::{Diagnosis, Evidence};
use self::other_rejections::OtherRejections;
use crate::simulate::{self, RoutingPlan};
use crate::trace::{Outcome, Reading, SECOND, Trace};
use crate::{Configuration, Metrics};
pub use query::{By, Moment, Order, Query, QueryError};
pub use sampled::{SampledTop, Samples};

/// A table of a log's requests, grouped by properties such as user or resource.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Top {
    /// The properties by which requests are grouped.
    pub by: Vec<By>,
    /// When the first counted request arrived.
    pub start: Timestamp,
    /// When the last counted request arrived.
    pub end: Timestamp,
    #[serde(flatten)]
    pub(crate) other_rejections: OtherRejections,
    #[serde(flatten)]
    diagnosis: Diagnosis,
    /// The groups, sorted as the query asks.
    pub rows: Vec<Row>,
    /// The totals over all rows. Its `names` are empty.
    pub total: Row,
    /// Counts of the log records that were skipped or incomplete.
    pub log: Reading,
    /// Sentences for the user that explain why the seat times and waits are inexact.
    pub limits: Vec<String>,
    /// Whether the query selects only a part of the log's time.
    #[serde(skip)]
    has_window: bool,
    /// Whether streaming lists held seats for an unknown time, so that the order may be wrong.
    #[serde(skip)]
    has_unknown_seat_time: bool,
}

/// The totals of one group of requests. Times are `None` if the log has no durations.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Row {
    /// The group's value for each property in [`Top::by`], such as the user's name.
    pub names: Vec<String>,
    /// The level that gets the largest number of these requests.
    pub level: String,
    /// The number of requests.
    pub requests: u64,
    /// How many of the requests flow control rejected.
    pub rejected: u64,
    /// The total seat time: the sum over all requests of seats times the seconds for which they
    /// were held.
    pub seat_seconds: Option<f64>,
    /// The median wait of the served requests.
    pub median_wait_seconds: Option<f64>,
    /// The 99th percentile of the waits.
    pub p99_wait_seconds: Option<f64>,
}

#[derive(Default)]
struct RowTotals<'a> {
    levels: BTreeMap<&'a str, u64>,
    rejected: u64,
    seat_seconds: f64,
    waits: Vec<u32>,
}

/// Groups and sums a log's requests as `query` asks. `configuration` must be the one that the
/// server had when it wrote the log.
///
/// # Errors
///
/// [`QueryError`] if the query's times select nothing.
pub fn log(
    trace: &Trace,
    configuration: &Configuration,
    metrics: &Metrics,
    query: &Query,
) -> Result<Top, QueryError> {
    let window = query.time_window(trace);
    if window.is_empty() {
        return Err(QueryError::Backwards);
    }

    let plan = RoutingPlan::new(configuration, metrics, &trace.classes);
    let executed = simulate::execution_times(trace, &plan);
    let mut top = aggregate_requests(trace, &plan, &executed, query);
    let troubled = logged_trouble::troubled_levels(trace, configuration, &plan, &executed, &window);
    top.diagnosis = Diagnosis::new(troubled, Evidence::Log, Some(configuration), query);

    if let Some(cause) = trace.untimed_streaming_lists_warning(configuration, &window) {
        top.limits.insert(0, format!("The shares may be wrong: {cause}"));
        top.has_unknown_seat_time = true;
    }
    top.limits.extend(trace.watch_caveats(configuration, &window));

    match top.total.requests {
        0 => Err(QueryError::Empty(
            timestamp_at_offset(trace, 0),
            timestamp_at_offset(trace, trace.span),
        )),
        _ => Ok(top),
    }
}

fn timestamp_at_offset(trace: &Trace, micros: u64) -> Timestamp {
    Timestamp::from_microsecond(trace.start.saturating_add_unsigned(micros)).unwrap_or_default()
}

/// Groups and sums a log's requests as `query` asks. `executed` has the service time of each
/// request of each server.
pub(crate) fn aggregate_requests(
    trace: &Trace,
    plan: &RoutingPlan<'_>,
    executed: &[Vec<u32>],
    query: &Query,
) -> Top {
    let mut row_names = IndexSet::<Vec<String>, RandomState>::default();
    let row_of = trace.classes.iter().map(|class| {
        row_names.insert_full(query.by.iter().map(|by| by.value_for(class)).collect()).0
    });
    let row_of: Vec<usize> = row_of.collect();
    let mut sums: Vec<_> = row_names.iter().map(|_| RowTotals::default()).collect();

    let window = query.time_window(trace);
    let mut total = RowTotals::default();
    let mut span = (u64::MAX, 0);
    let requests = || trace.servers.iter().flat_map(|server| &server.requests);
    for (request, &service) in requests().zip(executed.iter().flatten()) {
        if !window.contains(&request.arrival.cast_signed()) {
            continue;
        }
        span = (span.0.min(request.arrival), span.1.max(request.arrival));
        let served = request.duration.filter(|_| request.outcome.is_admitted());
        let seat_seconds = served.map_or(0.0, |_| plan.seat_seconds(request, service));
        for sum in [&mut sums[row_of[request.class as usize]], &mut total] {
            *sum.levels.entry(plan.level_name(request.class)).or_default() += 1;
            sum.rejected += u64::from(request.outcome == Outcome::Rejected);
            sum.seat_seconds += seat_seconds;
            sum.waits.extend(served.map(|duration| duration.saturating_sub(service)));
        }
    }

    let is_timed = requests().any(|request| request.duration.is_some());
    let rows = row_names.into_iter().zip(sums).map(|(names, mut sum)| sum.row(names, is_timed));
    let mut rows: Vec<_> = rows.filter(|row| row.requests > 0).collect();
    let measure = |row: &Row| query.order.sort_value(row);
    rows.sort_by(|a, b| {
        let by_size = measure(b).total_cmp(&measure(a)).then(b.requests.cmp(&a.requests));
        by_size.then_with(|| a.names.cmp(&b.names))
    });

    let counted = trace.requests_in(&window).map(|request| &trace.classes[request.class as usize]);
    Top {
        by: query.by.clone(),
        start: timestamp_at_offset(trace, span.0),
        end: timestamp_at_offset(trace, span.1),
        other_rejections: OtherRejections::in_log(trace, &window),
        diagnosis: Diagnosis::default(),
        rows,
        total: Row { level: String::new(), ..total.row(Vec::new(), is_timed) },
        log: trace.reading.clone(),
        limits: simulate::seat_usage_caveats(plan, counted, is_timed),
        has_window: query.after.is_some() || query.before.is_some(),
        has_unknown_seat_time: false,
    }
}

impl RowTotals<'_> {
    fn row(&mut self, names: Vec<String>, is_timed: bool) -> Row {
        let mut percentile = |percent: usize| {
            let rank = (!self.waits.is_empty()).then(|| self.waits.len() * percent / 100)?;
            Some(f64::from(*self.waits.select_nth_unstable(rank).1) / SECOND as f64)
        };
        let level = self.levels.iter().max_by_key(|(_, count)| **count);
        Row {
            names,
            level: level.map_or("", |(level, _)| level).to_owned(),
            requests: self.levels.values().sum(),
            rejected: self.rejected,
            seat_seconds: is_timed.then_some(self.seat_seconds),
            median_wait_seconds: percentile(50),
            p99_wait_seconds: percentile(99),
        }
    }
}
