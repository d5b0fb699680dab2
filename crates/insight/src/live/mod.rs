//! Keeps the last five minutes of a running server's APF metrics and debug dumps. This module does
//! no I/O: the caller fetches the data and passes in the current time.

mod flows;
mod history;
mod own_requests;
mod rejections;
mod servers;
#[cfg(test)]
mod tests;
mod totals;
mod users;

use std::collections::BTreeMap;

use apf::config::{EXEMPT, LevelKind};
use apf::dump::{LevelRow, NoDump, QueueRow, RequestRow, SenderRow};
use api::json::Fields as _;
use auth::user::ServiceAccountName;
use features::Release;
use jiff::Timestamp;
use serde_json::Value;

use self::flows::FlowSamples;
pub(crate) use self::flows::FlowUsage;
use self::history::{LevelHistory, LevelLoad};
pub(crate) use self::rejections::describe_reason;
use self::rejections::{Rejections, spread_evenly};
pub(crate) use self::servers::ScrapedServer;
use self::servers::ScrapedServers;
pub use self::servers::is_same_server;
pub(crate) use self::totals::{SampleTotals, SenderKey, SenderLoad};
use crate::lint::lint;
use crate::lint::{Finding, IF_DEFINED_ELSEWHERE, Policy};
use crate::metrics::{LevelMetrics, RejectionLabels};
use crate::{Configuration, Metrics, Objects, Request, Server, explain};

/// How many seconds of history are kept.
const WINDOW: u64 = 300;
/// For how many seconds a sample of the dumps is current. After that the page is stale, and the
/// charts have a gap.
const DUMPS_FRESH_SECONDS: u64 = 3;
/// The same for a sample from the metrics, which may be scraped only every ten seconds.
const METRICS_FRESH_SECONDS: u64 = 14;

/// Nobody is named unless executing requests were seen in the level this often.
const SIGHTINGS_MIN: u64 = 5;
/// What both the page and `apf top` say of a level for which [`Monitor::has_seen_holders`] fails.
pub(crate) const SAW_TOO_LITTLE: &str =
    "The samples saw too little to name anyone: they miss short requests and bursts.";

/// The path prefix of the debug dumps.
const DUMPS: &str = "/debug/api_priority_and_fairness/";
/// Paths are truncated, because a client can make them very long.
const TARGET_CHARACTERS_MAX: usize = 120;

/// A snapshot of the three APF debug endpoints: `dump_priority_levels`, `dump_queues` and
/// `dump_requests`.
#[derive(Debug, Clone, Default)]
pub struct Sample {
    levels: Vec<LevelRow>,
    queues: Vec<QueueRow>,
    requests: Vec<RequestRow>,
    senders: Vec<SenderRow>,
}

impl Sample {
    /// Parses the responses of `dump_priority_levels`, `dump_queues` and `dump_requests`. The last
    /// may have been fetched with or without `includeRequestDetails`.
    ///
    /// # Errors
    ///
    /// [`NoDump`]
    pub fn read(levels: &str, queues: &str, requests: &str) -> Result<Self, NoDump> {
        Ok(Self {
            levels: LevelRow::read(levels)?,
            queues: QueueRow::read(queues)?,
            requests: RequestRow::read(requests)?,
            senders: SenderRow::read(requests).unwrap_or_default(),
        })
    }
}

/// A cluster's flow control configuration, together with its lint findings.
pub struct Linted {
    configuration: Configuration,
    /// The findings, or the reason why lint failed.
    pub(crate) findings: Result<Vec<Finding>, String>,
}

impl Linted {
    /// Lints a cluster's FlowSchemas and priority levels. `seats` is the server's total number of
    /// seats, or `None` for the default. The call can block for about a second.
    #[must_use]
    pub fn new(objects: Objects, seats: Option<u64>) -> Self {
        let configuration = cluster_configuration(objects, seats);
        let server = configuration.server;
        // The Kubernetes version does not matter here: all versions have the same built-in levels,
        // and a cluster's built-in objects are recognised by their annotation.
        let release = Release::default();
        let report = lint(
            release,
            &configuration,
            &Configuration::new(Objects::bootstrap(release), server),
            &Policy::default(),
        );
        let mut findings = report.map(|it| it.findings).map_err(|why| why.to_string());
        for finding in findings.iter_mut().flatten() {
            finding.fix = finding.fix.replace(IF_DEFINED_ELSEWHERE, "");
        }
        Self { configuration, findings }
    }
}

pub(crate) fn cluster_configuration(objects: Objects, seats: Option<u64>) -> Configuration {
    let server = Server::default();
    let server = Server { seats: seats.unwrap_or(server.seats), ..server };
    Configuration::new(objects.into_cluster(), server)
}

/// The inputs from a server. Each is fetched separately, and can fail separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// The debug endpoints `dump_priority_levels`, `dump_queues` and `dump_requests`.
    Dumps,
    /// The server's `/metrics` endpoint.
    Metrics,
    /// FlowSchemas and priority levels.
    Objects,
}

/// A fault injection object (kind Fault), with the counters from its status.
#[derive(Debug, Clone)]
pub(crate) struct FaultCounters {
    pub(crate) name: String,
    /// The Fault's `status.matched`, `status.fired` and `status.holding`.
    pub(crate) counts: [i64; 3],
}

/// A priority level at the last sample.
#[derive(Debug, Clone, Default)]
pub(crate) struct LevelState {
    pub(crate) row: LevelRow,
    pub(crate) seats: u64,
    pub(crate) queues: Vec<QueueRow>,
    /// The longest wait among the requests that are queued now.
    pub(crate) longest_wait_seconds: f64,
    pub(crate) history: LevelHistory,
}

/// The state of the live page, or of the samples of `apf top`.
#[derive(Default)]
pub struct Monitor {
    /// When the monitor was created. All times here are seconds since 1970.
    watching_since: u64,
    pub(crate) levels: BTreeMap<String, LevelState>,
    pub(crate) rejections: Rejections,
    flows: FlowSamples<3>,
    users: FlowSamples<2>,
    /// Only in a monitor from [`Self::summing`].
    pub(crate) totals: Option<SampleTotals>,
    /// By how much the 429 counter of each level in the dumps has risen in each second since the last
    /// scrape. `None` if the dumps have a gap, or come from several servers.
    counter_rises: Option<BTreeMap<String, BTreeMap<u64, u64>>>,
    /// Whether a 429 counter has been compared with an earlier one of the same server.
    has_compared_counters: bool,
    pub(crate) servers: ScrapedServers,
    /// Whether the debug dumps have shown a new level or a changed 429 counter since `/metrics` was
    /// last scraped.
    are_metrics_stale: bool,
    metrics: Metrics,
    pub(crate) linted: Option<Linted>,
    pub(crate) faults: Vec<FaultCounters>,
    /// The error message of each source whose last fetch failed.
    pub(crate) problems: BTreeMap<Source, String>,
    /// When the last sample was taken.
    pub(crate) sampled: Option<u64>,
    /// Whether the last sample comes from the metrics, because the dumps cannot be read. Such a
    /// sample has no queues, users or flows.
    pub(crate) is_sampled_from_metrics: bool,
    /// Whether the source of the last sample has failed since.
    is_interrupted: bool,
    /// When a response last came from a different API server process, as after a restart or behind
    /// a load balancer.
    pub(crate) server_changed: Option<u64>,
    /// When the dumps could last be read again after a failure.
    recovered: Option<u64>,
    /// The level in which the last sample was requested.
    own_level: Option<String>,
    /// When `/livez` last responded.
    liveness_confirmed: Option<u64>,
}

impl Monitor {
    /// A monitor that counts 429s from `now` on.
    #[must_use]
    pub fn new(now: u64) -> Self {
        Self { watching_since: now, ..Self::default() }
    }

    /// Like [`Self::new`], but sums all samples and lets no 429 expire, for one report at the end.
    #[must_use]
    pub fn summing(now: u64) -> Self {
        Self { totals: Some(SampleTotals::default()), ..Self::new(now) }
    }

    /// Records why a source cannot be read. Its earlier data is kept.
    pub fn fail(&mut self, source: Source, why: String) {
        let sampled = if self.is_sampled_from_metrics { Source::Metrics } else { Source::Dumps };
        self.is_interrupted |= source == sampled;
        self.counter_rises.take_if(|_| source != Source::Objects);
        self.problems.insert(source, why);
    }

    /// Whether the dumps, or the metrics in their place, have been read.
    #[must_use]
    pub fn has_sampled(&self) -> bool {
        self.sampled.is_some()
    }

    /// Whether the last sample still describes the server at `now`.
    pub(crate) fn is_live(&self, now: u64) -> bool {
        let fresh_seconds = match self.is_sampled_from_metrics {
            true => METRICS_FRESH_SECONDS,
            false => DUMPS_FRESH_SECONDS,
        };
        !self.is_interrupted && self.sampled.is_some_and(|sampled| now <= sampled + fresh_seconds)
    }

    /// For how many seconds requests have had neither a response nor an error, if that is unusually
    /// long.
    pub(crate) fn silent_seconds(&self, now: u64) -> Option<u64> {
        let has_failed = self.is_interrupted || (!self.has_sampled() && !self.problems.is_empty());
        let seconds = now.saturating_sub(self.sampled.unwrap_or(self.watching_since));
        (!has_failed && !self.is_live(now) && seconds > DUMPS_FRESH_SECONDS).then_some(seconds)
    }

    /// When there was last a sign that the server may have restarted, perhaps with other flags.
    #[must_use]
    pub fn last_possible_restart(&self) -> Option<u64> {
        self.server_changed.max(self.recovered)
    }

    /// The start time of the server that was scraped last.
    #[must_use]
    pub fn server_start_time(&self) -> Option<f64> {
        self.metrics.started
    }

    /// Records the dumps that were read at `now`.
    pub fn sample(&mut self, now: u64, sample: Sample) {
        let Sample { levels, queues, requests, mut senders } = sample;
        if let Some(why) = self.problems.remove(&Source::Dumps) {
            // A lost connection or login gave every source this error, and is over for all.
            self.problems.retain(|_, other| *other != why);
            self.are_metrics_stale = true;
            self.recovered = Some(now);
        }

        // Use the latest arrival time as the server's current time. This works because the dump
        // includes our own request for the dump.
        let present = requests.iter().map(|request| request.arrived).max().unwrap_or_default();

        self.compare_rejection_counters(now, &levels);
        self.replace_levels(levels.into_iter().map(|row| LevelState { row, ..Default::default() }));
        self.record_seats_and_waits(present, queues, &requests);
        self.extend_histories(now);
        self.is_sampled_from_metrics = false;

        let own = own_requests::extract(&mut senders);
        self.own_level = own_requests::level(&own);

        let flow = |it: &RequestRow| [&it.level, &it.schema, &it.distinguisher].map(String::clone);
        let of_others = requests.iter().filter(|it| !own.iter().any(|own| own.request == **it));
        self.flows.add(now, of_others.map(|request| (flow(request), String::new(), request)));

        if let Some(totals) = &mut self.totals {
            totals.add(present, &senders);
        }
        self.users.add(
            now,
            senders.iter().map(|SenderRow { request, user, verb, target, .. }| {
                let description = format!("{verb} {target:.TARGET_CHARACTERS_MAX$}");
                ([user.clone(), request.level.clone()], description, request)
            }),
        );
    }

    /// Notes whether and when the 429 counters in the dumps have changed. Without metrics, their
    /// rise is also the count of 429s.
    fn compare_rejection_counters(&mut self, now: u64, rows: &[LevelRow]) {
        let counts_dumps = !self.can_identify_servers() && !self.is_sampled_from_metrics;
        let elapsed = self.sampled.map(|sampled| now.saturating_sub(sampled));
        self.counter_rises.take_if(|_| elapsed.is_some_and(|it| it > DUMPS_FRESH_SECONDS));

        for row in rows {
            let known = self.levels.get(&row.level).map(|level| level.row.rejected);
            self.are_metrics_stale |= known != Some(row.rejected);

            let Some(elapsed) = elapsed else { continue };
            let Some(rise) = row.rejected.checked_sub(known.unwrap_or(0)) else {
                self.counter_rises = None;
                if counts_dumps {
                    self.server_changed = Some(now);
                }
                continue;
            };
            if counts_dumps {
                let labels = RejectionLabels { level: row.level.clone(), ..Default::default() };
                self.rejections.add(labels, rise, now, elapsed);
                self.has_compared_counters = true;
            } else if let Some(rises) = &mut self.counter_rises
                && rise > 0
            {
                spread_evenly(rises.entry(row.level.clone()).or_default(), rise, now, elapsed);
            }
        }
        self.expire_rejections(now);
    }

    fn expire_rejections(&mut self, now: u64) {
        if self.totals.is_none() {
            self.rejections.expire(now);
        }
    }

    /// Replaces the levels by those of a new sample, which inherit their histories.
    fn replace_levels(&mut self, levels: impl IntoIterator<Item = LevelState>) {
        let mut before = std::mem::take(&mut self.levels);
        for level in levels {
            let history = before.remove(&level.row.level).unwrap_or_default().history;
            self.levels.insert(level.row.level.clone(), LevelState { history, ..level });
        }
    }

    /// Adds the current load of each level to its history.
    fn extend_histories(&mut self, now: u64) {
        let has_gap = !self.is_live(now);
        let elapsed = self.sampled.replace(now).map_or(1, |before| now.saturating_sub(before));
        self.is_interrupted = false;

        let has_metrics = !self.problems.contains_key(&Source::Metrics);
        let are_rejections_known = self.can_count_new_rejections();
        for (name, level) in &mut self.levels {
            let limits = self.metrics.levels.get(name).filter(|_| has_metrics);
            let load = LevelLoad {
                seats: level.seats,
                waiting: level.row.waiting,
                limit: limits.map(|limits| limits.current),
                mean_wait: level.history.mean_wait.filter(|_| has_metrics),
                are_rejections_known,
            };
            level.history.add(elapsed, has_gap, load);
        }
    }

    /// Whether 429s can be counted separately for each API server. That needs the process start
    /// time from `/metrics`.
    pub(crate) fn can_identify_servers(&self) -> bool {
        self.metrics.started.is_some()
    }

    /// Whether new 429s are counted. Once they have come from the metrics, the dumps cannot stand in.
    pub(crate) fn can_count_new_rejections(&self) -> bool {
        !self.problems.contains_key(&Source::Metrics) || !self.can_identify_servers()
    }

    /// Whether the count of 429s is reliable. Without metrics it comes from the debug dumps. If a
    /// counter there decreases, another server has responded, and the count is unknown for the next
    /// `WINDOW` seconds.
    pub(crate) fn has_reliable_rejection_counts(&self) -> bool {
        self.can_identify_servers()
            || self.server_changed.is_none_or(|time| Some(time + WINDOW) <= self.sampled)
    }

    /// Whether the count of 429s says anything. It does not if each server has answered only once.
    pub(crate) fn has_counted_rejections(&self) -> bool {
        self.has_compared_counters && self.has_reliable_rejection_counts()
    }

    /// Whether the caller should scrape `/metrics` now, because they stand in for the debug dumps,
    /// or the dumps have changed. A changed 429 counter means new 429s or a different server, and
    /// only the metrics can tell these cases apart.
    #[must_use]
    pub fn wants_scrape(&self) -> bool {
        (self.are_metrics_stale || self.problems.contains_key(&Source::Dumps))
            && !self.problems.contains_key(&Source::Metrics)
    }

    fn record_seats_and_waits(
        &mut self,
        present: Timestamp,
        queues: Vec<QueueRow>,
        requests: &[RequestRow],
    ) {
        for queue in queues {
            if let Some(level) = self.levels.get_mut(&queue.level) {
                level.seats += queue.seats;
                level.queues.push(queue);
            }
        }
        for request in requests {
            let Some(level) = self.levels.get_mut(&request.level) else { continue };
            if !request.is_executing {
                let waited = present.duration_since(request.arrived).as_secs_f64();
                level.longest_wait_seconds = level.longest_wait_seconds.max(waited);
            } else if level.queues.is_empty() {
                level.seats += request.seats;
            }
        }
    }

    /// Records the metrics that were scraped at `now`.
    pub fn scrape(&mut self, now: u64, metrics: Metrics) {
        self.problems.remove(&Source::Metrics);
        self.are_metrics_stale = false;
        match (self.metrics.started, metrics.started) {
            (None, Some(_)) => {
                self.rejections = Rejections::default();
                self.has_compared_counters = false;
            }
            (before, after) if !is_same_server(before, after) => {
                self.server_changed = Some(now);
                self.counter_rises = None;
            }
            _ => {}
        }
        let delta = self.servers.record_scrape(self.watching_since, now, &metrics);
        self.metrics = metrics;

        // One failed request for a dump is no reason to take the queues and users off the page.
        let has_dumps = !self.is_sampled_from_metrics
            && self.sampled.is_some_and(|sampled| now <= sampled + DUMPS_FRESH_SECONDS);
        if !has_dumps && self.problems.contains_key(&Source::Dumps) {
            self.sample_metrics(now);
        }

        // The metrics say how many 429s there were, and the dumps in which seconds.
        let rises = self.counter_rises.replace(BTreeMap::new());
        let rises = rises.filter(|_| has_dumps);
        // Otherwise these 429s were already counted from the dumps.
        if self.can_identify_servers() || self.is_sampled_from_metrics {
            self.has_compared_counters |= delta.is_known;
            for (labels, count) in delta.rejections {
                match rises.as_ref().map(|rises| rises.get(&labels.level)) {
                    None => self.rejections.add(labels, count, now, delta.seconds),
                    Some(Some(rises)) => self.rejections.add_in_proportion(labels, count, rises),
                    // They came after the last dump.
                    Some(None) => self.rejections.add(labels, count, now, 1),
                }
            }
        }
        self.expire_rejections(now);

        for (name, level) in &mut self.levels {
            if let Some(limits) = self.metrics.levels.get(name) {
                level.history.record_scrape(limits.current, delta.mean_waits.get(name).copied());
            }
        }
    }

    /// Takes the load of each level from the metrics instead of the dumps.
    fn sample_metrics(&mut self, now: u64) {
        // The metrics of a deleted level stay until the server restarts.
        let knows_levels = self.linted.is_some() && !self.problems.contains_key(&Source::Objects);
        let existing = (self.metrics.levels.iter())
            .filter(|(name, _)| !knows_levels || self.level_kind(name).is_some());
        let levels = existing.map(|(name, level)| LevelState {
            row: LevelRow {
                level: name.clone(),
                // Capped at `u32::MAX`, so that no sum overflows.
                waiting: u64::from(level.waiting as u32),
                ..LevelRow::default()
            },
            seats: u64::from(level.seats_in_use as u32),
            ..LevelState::default()
        });
        let levels: Vec<_> = levels.collect();

        self.replace_levels(levels);
        self.extend_histories(now);
        self.is_sampled_from_metrics = true;
    }

    /// Records the cluster's linted FlowSchemas and levels. Pass `None` if they have not changed.
    pub fn configure(&mut self, linted: Option<Linted>) {
        self.problems.remove(&Source::Objects);
        self.linted = linted.or(self.linted.take());
    }

    /// Updates the displayed fault injection counters from `list`, which is a FaultList response.
    pub fn rehearse(&mut self, list: &Value) {
        let fault = |fault: &Value| FaultCounters {
            name: fault.member("metadata").text("name").to_owned(),
            counts: ["matched", "fired", "holding"]
                .map(|count| fault.member("status").int(count).unwrap_or(0)),
        };
        self.faults = list.items("items").iter().map(fault).collect();
    }

    /// The server's seats; `None` before the first scrape.
    #[must_use]
    pub fn seats(&self) -> Option<u64> {
        self.metrics.seats()
    }

    /// Explains how a cluster with these FlowSchemas and levels would classify a request. The
    /// caller reads them anew, because the linted ones can be seconds old.
    #[must_use]
    pub fn explain(&self, objects: Objects, request: &Request) -> explain::Explanation {
        // A real token always has these groups, but impersonation with other groups drops them.
        let mut request = request.clone();
        let groups = ServiceAccountName::from_user_name(&request.user.name).map(|it| it.groups());
        for group in groups.into_iter().flatten() {
            request.user.ensure_group(&group);
        }

        let configuration = cluster_configuration(objects, self.seats());
        let mut explanation = explain::request(&configuration, &self.metrics, &request);
        if let Some(placement) = &mut explanation.placement
            && self.seats().is_none()
        {
            placement.level_seats = None;
        }
        explanation
    }

    /// The load of a level in each second in which it could be read.
    pub(crate) fn loads(&self, level: &str) -> impl Iterator<Item = &LevelLoad> {
        self.levels.get(level).into_iter().flat_map(|level| &level.history.points).flatten()
    }

    /// Whether the samples show who held a level's seats. `sightings` is how often they saw one of
    /// its requests executing.
    pub(crate) fn has_seen_holders(&self, level: &str, sightings: u64) -> bool {
        // If no sample saw the level even half full, others took the seats between the samples.
        let is_busy = |load: &LevelLoad| self.is_busy(level, load.seats, load.waiting);
        sightings >= SIGHTINGS_MIN && self.loads(level).any(is_busy)
    }

    /// Whether a level with this load has a queue, or is over half full.
    fn is_busy(&self, level: &str, seats: u64, waiting: u64) -> bool {
        let limit = self.limits(level).map_or(0.0, |limits| limits.current.min(limits.nominal));
        waiting > 0 || 2.0 * seats as f64 > limit
    }

    pub(crate) fn limits(&self, level: &str) -> Option<&LevelMetrics> {
        self.metrics.levels.get(level)
    }

    pub(crate) fn level_kind(&self, level: &str) -> Option<LevelKind> {
        let levels = self.linted.as_ref().map(|linted| linted.configuration.seating.levels());
        let configured = levels.and_then(|levels| levels.get(level)).map(|it| it.spec.kind);
        configured.or((level == EXEMPT).then_some(LevelKind::Exempt))
    }

    /// Returns the `count` busiest flows, busiest first.
    pub(crate) fn heaviest_flows(&self, count: usize) -> Vec<FlowUsage<'_, 3>> {
        self.flows.ranked().into_iter().take(count).collect()
    }
}
