//! Keeps the last five minutes of a running server's APF metrics and debug dumps. This module does
//! no I/O: the caller fetches the data and passes in the current time.

mod flows;
mod history;
mod servers;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use apf::config::{EXEMPT, LevelKind};
use apf::dump::{LevelRow, NoDump, QueueRow, RequestRow, SenderRow};
use api::json::Fields as _;
use features::Release;
use serde_json::Value;

use self::flows::FlowSamples;
pub(crate) use self::flows::FlowUsage;
use self::history::LevelHistory;
use self::servers::ScrapedServers;
use crate::lint::run::lint_in;
use crate::lint::{Finding, Policy};
use crate::metrics::LevelMetrics;
use crate::simulate::Point;
use crate::{Configuration, Metrics, Objects, Request, Server, explain};

/// How many seconds of history are kept.
const WINDOW: usize = 300;

/// The path prefix of the debug dumps. The live page's own request appears in every dump, so the
/// table of users leaves out requests with this prefix.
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
        let server = Server::default();
        let server = Server { seats: seats.unwrap_or(server.seats), ..server };
        let configuration = Configuration::new(objects.into_cluster(), server);
        // The Kubernetes version does not matter here: all versions have the same built-in levels,
        // and a cluster's built-in objects are recognised by their annotation.
        let release = Release::default();
        let report = lint_in(
            release,
            &configuration,
            &Configuration::new(Objects::bootstrap_in(release), server),
            &Policy::default(),
        );
        Self {
            configuration,
            findings: report.map(|it| it.findings).map_err(|why| why.to_string()),
        }
    }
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

/// The state of the live page.
#[derive(Default)]
pub struct Monitor {
    pub(crate) levels: BTreeMap<String, LevelState>,
    flows: FlowSamples,
    users: FlowSamples,
    pub(crate) servers: ScrapedServers,
    /// Whether a 429 counter in the debug dumps has changed since `/metrics` was last scraped.
    are_metrics_stale: bool,
    metrics: Metrics,
    pub(crate) linted: Option<Linted>,
    pub(crate) faults: Vec<FaultCounters>,
    /// The error message of each source whose last fetch failed.
    pub(crate) problems: BTreeMap<Source, String>,
    /// When the last sample was taken. All times here are seconds since 1970.
    pub(crate) sampled: Option<u64>,
    /// When a response last came from a different API server process, as after a restart or behind
    /// a load balancer.
    pub(crate) server_changed: Option<u64>,
}

impl Monitor {
    /// Records why a source cannot be read. Its earlier data is kept.
    pub fn fail(&mut self, source: Source, why: String) {
        self.problems.insert(source, why);
    }

    /// Records the dumps that were read at `now`.
    pub fn sample(&mut self, now: u64, Sample { levels, queues, requests, senders }: Sample) {
        let was_unreachable = self.problems.remove(&Source::Dumps).is_some();
        let elapsed = self.sampled.replace(now).map_or(1, |before| now.saturating_sub(before));

        let mut before = std::mem::take(&mut self.levels);
        let mut rejections = Vec::new();
        for row in levels {
            let (known, history) =
                before.remove(&row.level).map(|it| (it.row.rejected, it.history)).unzip();
            self.are_metrics_stale |= known.unwrap_or(0) != row.rejected;
            let known = known.filter(|_| !self.can_identify_servers()).unwrap_or(row.rejected);
            if known > row.rejected {
                self.server_changed = Some(now);
            }
            rejections.push((row.level.clone(), row.rejected.saturating_sub(known)));
            let level =
                LevelState { row, history: history.unwrap_or_default(), ..LevelState::default() };
            self.levels.insert(level.row.level.clone(), level);
        }

        self.record_seats_and_waits(queues, &requests);
        for (name, rejected) in rejections {
            let limit = self.limits(&name).map_or(0.0, |limits| limits.current);
            let Some(level) = self.levels.get_mut(&name) else { continue };
            let seats = level.seats as f64;
            let waiting = level.row.waiting as f64;
            level.history.add(
                elapsed,
                was_unreachable,
                Point { limit, seats, waiting, rejected, mean_wait: 0.0 },
            );
        }

        if !self.has_reliable_rejection_counts(now) {
            self.clear_rejection_counts();
        }

        let flow = |it: &RequestRow| [&it.level, &it.schema, &it.distinguisher].map(String::clone);
        self.flows.add(now, requests.iter().map(|request| (flow(request), request)));

        let senders = senders.iter().filter(|it| !it.target.starts_with(DUMPS));
        self.users.add(
            now,
            senders.map(|SenderRow { request, user, verb, target, .. }| {
                (
                    [
                        user.clone(),
                        format!("{verb} {target:.TARGET_CHARACTERS_MAX$}"),
                        request.level.clone(),
                    ],
                    request,
                )
            }),
        );
    }

    /// Whether 429s can be counted separately for each API server. That needs the process start
    /// time from `/metrics`.
    pub(crate) fn can_identify_servers(&self) -> bool {
        self.metrics.started.is_some()
    }

    /// Whether the count of 429s is reliable. Without metrics it comes from the debug dumps. If a
    /// counter there decreases, another server has responded, and the count is unknown for the next
    /// `WINDOW` seconds.
    pub(crate) fn has_reliable_rejection_counts(&self, now: u64) -> bool {
        self.can_identify_servers()
            || self.server_changed.is_none_or(|time| time + WINDOW as u64 <= now)
    }

    fn clear_rejection_counts(&mut self) {
        self.levels.values_mut().for_each(|level| level.history.clear_rejection_counts());
    }

    /// Whether the caller should scrape `/metrics` now, because a 429 counter in the debug dumps
    /// has changed. Either there were new 429s or a different server responded, and only the
    /// metrics can tell these cases apart.
    #[must_use]
    pub fn wants_scrape(&self) -> bool {
        self.are_metrics_stale && !self.problems.contains_key(&Source::Metrics)
    }

    fn record_seats_and_waits(&mut self, queues: Vec<QueueRow>, requests: &[RequestRow]) {
        for queue in queues {
            if let Some(level) = self.levels.get_mut(&queue.level) {
                level.seats += queue.seats;
                level.queues.push(queue);
            }
        }
        // Use the latest arrival time as the server's current time. This works because the dump
        // includes our own request for the dump.
        let present = requests.iter().map(|request| request.arrived).max().unwrap_or_default();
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
            (None, Some(_)) => self.clear_rejection_counts(),
            (before, after) if before != after => self.server_changed = Some(now),
            _ => {}
        }
        let changes = self.servers.record_scrape(now, &metrics);
        for (name, level) in &mut self.levels {
            let Some(limits) = metrics.levels.get(name) else { continue };
            let mut change = changes.get(name).copied().unwrap_or_default();
            if metrics.started.is_none() {
                // These 429s were already counted from the dumps.
                change.rejected = 0;
            }
            level.history.record_scrape(limits.current, change);
        }
        self.metrics = metrics;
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

    /// Explains how the cluster would classify a request. Returns `None` until its FlowSchemas and
    /// levels have been read.
    #[must_use]
    pub fn explain(&self, request: &Request) -> Option<explain::Explanation> {
        Some(explain::request(&self.linted.as_ref()?.configuration, &self.metrics, request))
    }

    pub(crate) fn limits(&self, level: &str) -> Option<&LevelMetrics> {
        self.metrics.levels.get(level)
    }

    pub(crate) fn level_kind(&self, level: &str) -> Option<LevelKind> {
        let levels = self.linted.as_ref().map(|linted| linted.configuration.seating.levels());
        let configured = levels.and_then(|levels| levels.get(level)).map(|it| it.spec.kind);
        configured.or((level == EXEMPT).then_some(LevelKind::Exempt))
    }

    /// Like [`Self::heaviest_flows`], but groups requests by user, verb, target and level.
    pub(crate) fn heaviest_users(&self, count: usize) -> Vec<FlowUsage<'_>> {
        self.users.heaviest(count)
    }

    /// Returns the `count` busiest flows, busiest first. A flow's load is its seats in use plus its
    /// queued requests, and flows are ranked by their mean load plus their current load.
    pub(crate) fn heaviest_flows(&self, count: usize) -> Vec<FlowUsage<'_>> {
        self.flows.heaviest(count)
    }
}
