//! Estimates how long streaming lists (watches with `sendInitialEvents`) held their seats.
//!
//! A watch holds its seats until its initial events are sent; this duration is its "seat time". The
//! audit log does not record it, because the `ResponseStarted` stage comes before the first event.
//! kube-apiserver's own log records it for each watch that has ended, and the metrics give the
//! total for each FlowSchema.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use apf::config::EXEMPT;

use super::watch_role::WatchRole;
use super::{LoggedRequest, RequestShape, SECOND, ServiceTimeSource, Trace};
use crate::metrics::ExecutionTime;
use crate::simulate::Doubt;
use crate::text::join_first_names;
use crate::{Configuration, Metrics};

const IS_UNKNOWN: &str =
    "is unknown, because an audit log does not show when their initial events were sent.";
const HOW_TO_KNOW: &str = "Give --metrics, or --server-log for watches that have ended.";

/// The served watches of one FlowSchema and level.
#[derive(Default)]
struct LoggedWatches<'t> {
    count: usize,
    /// The sum of the seat times that are already known, for example from kube-apiserver's own log.
    known_micros: f64,
    /// The watches that send initial events and whose seat time is still unknown.
    untimed: Vec<&'t mut LoggedRequest>,
}

impl Trace {
    /// Estimates from the metrics how long each streaming list held its seats, unless
    /// kube-apiserver's own log already gave that time. `configuration` must be the configuration
    /// that was active when the log was written. If this method is not called, reports warn that
    /// the time is unknown.
    pub fn time_streaming_lists(&mut self, configuration: &Configuration, metrics: &Metrics) {
        let watch_routes = self.classes.iter().map(|class| {
            let placed = class.shape.is_watch().then(|| configuration.classify(&class.digest()))?;
            Some((placed.schema_name(), placed.level_name()))
        });
        let watch_routes: Vec<_> = watch_routes.collect();

        let servers = self.servers.len();
        let mut by_route = BTreeMap::<_, LoggedWatches<'_>>::new();
        for request in self.servers.iter_mut().flat_map(|server| &mut server.requests) {
            let class = request.class as usize;
            let Some(route) = watch_routes[class].filter(|_| request.outcome.is_admitted()) else {
                continue;
            };
            let watches = by_route.entry(route).or_default();
            watches.count += 1;
            if request.basis.includes_initial_events() {
                watches.known_micros += f64::from(request.service);
            } else if self.classes[class].shape.sends_initial_events() {
                watches.untimed.push(request);
            }
        }

        for ((schema, level), watches) in by_route {
            if let Some(measured) = metrics.watch_execution_time(schema, level) {
                watches.distribute_seat_time(measured, servers);
            }
        }
    }

    /// Returns a warning that names the users whose streaming lists held seats for an unknown time.
    pub(crate) fn untimed_streaming_lists_warning(
        &self,
        configuration: &Configuration,
        window: &Range<i64>,
    ) -> Option<Doubt> {
        let users = self.matching_non_exempt_users(configuration, window, |shape, basis| {
            shape.is_streaming_list() && !basis.includes_initial_events()
        })?;
        let cause = format!("the seat time of the streaming lists of {users} {IS_UNKNOWN}");
        Some(Doubt::new(cause, HOW_TO_KNOW))
    }

    /// Returns the lesser warnings about seat times: one for other watches that held seats for an
    /// unknown time, and one for streaming lists that were given an average from the metrics.
    pub(crate) fn watch_caveats(
        &self,
        configuration: &Configuration,
        window: &Range<i64>,
    ) -> Vec<String> {
        let untimed = self.matching_non_exempt_users(configuration, window, |shape, basis| {
            !basis.includes_initial_events()
                && shape.sends_initial_events()
                && !shape.is_streaming_list()
        });
        let untimed = untimed.map(|users| {
            format!("The seat time of the watches of {users} {IS_UNKNOWN} {HOW_TO_KNOW}")
        });

        let averaged = self.matching_non_exempt_users(configuration, window, |shape, basis| {
            basis == ServiceTimeSource::WatchMetrics && shape.is_streaming_list()
        });
        let averaged = averaged.map(|users| {
            format!(
                "The seat time of the streaming lists of {users} is their FlowSchema's average since \
                 the server started. A slow reader holds its seats longer; --server-log shows that."
            )
        });
        untimed.into_iter().chain(averaged).collect()
    }

    /// Finds the served, non-exempt watches in `window` that pass the filter, and formats their
    /// users' names as a list. Returns `None` if there are no such watches.
    fn matching_non_exempt_users(
        &self,
        configuration: &Configuration,
        window: &Range<i64>,
        filter: impl Fn(&RequestShape, ServiceTimeSource) -> bool,
    ) -> Option<String> {
        let mut is_selected = vec![false; self.classes.len()];
        for request in self.requests_in(window).filter(|it| it.outcome.is_admitted()) {
            let class = request.class as usize;
            let shape = &self.classes[class].shape;
            if !is_selected[class] && shape.is_watch() && filter(shape, request.basis) {
                is_selected[class] = true;
            }
        }

        let mut users = BTreeSet::new();
        for (class, is_selected) in self.classes.iter().zip(is_selected) {
            if is_selected && configuration.classify(&class.digest()).level_name() != EXEMPT {
                users.insert(class.user.name.as_str());
            }
        }
        (!users.is_empty()).then(|| join_first_names(&Vec::from_iter(users)))
    }
}

impl LoggedWatches<'_> {
    /// Divides the execution time from the metrics equally among the `untimed` watches. No watch
    /// gets more time than it was open.
    fn distribute_seat_time(mut self, measured: ExecutionTime, servers: usize) {
        let mean = measured.seconds / measured.requests * SECOND as f64;
        // The mean is too low for streaming lists, because it includes resumed watches, which hold
        // seats for almost no time. If the log contains at least half of the watches that the
        // metrics count, correct this by giving the resumed watches' share to the `untimed`
        // watches. The metrics come from one server, so their count is multiplied by `servers`.
        let covers_metrics = 2.0 * self.count as f64 >= measured.requests * servers as f64;
        let mut left = if covers_metrics {
            mean * self.count as f64 - self.known_micros
        } else {
            mean * self.untimed.len() as f64
        };
        self.untimed.sort_by_key(|watch| watch.longest_seat_time());
        for (sharers, watch) in (1..=self.untimed.len()).rev().zip(self.untimed) {
            let micros = watch.longest_seat_time().min((left / sharers as f64) as u32);
            watch.set_seat_time_of_watch(micros, ServiceTimeSource::WatchMetrics);
            left -= f64::from(micros);
        }
    }
}

impl ServiceTimeSource {
    /// Whether a watch's service time from this source includes the time spent sending initial
    /// events.
    pub(crate) fn includes_initial_events(self) -> bool {
        matches!(self, Self::ServerLog | Self::WatchMetrics)
    }
}

impl LoggedRequest {
    /// How long a watch was queued. Its response starts right after its dispatch, so the time until
    /// then counts as waiting.
    fn watch_queue_wait(&self) -> u32 {
        self.duration.unwrap_or(0).saturating_sub(self.service)
    }

    /// An upper bound for how long this watch held its seats: its lifetime minus its wait in the
    /// queue.
    fn longest_seat_time(&self) -> u32 {
        self.watch_role.open_millis().saturating_mul(1000).saturating_sub(self.watch_queue_wait())
    }

    pub(super) fn set_seat_time_of_watch(&mut self, micros: u32, basis: ServiceTimeSource) {
        let log_has_durations = self.duration.is_some() || self.watch_role != WatchRole::OpenWatch;
        if log_has_durations {
            self.duration = Some(self.watch_queue_wait().saturating_add(micros));
        }
        self.service = micros;
        self.basis = basis;
    }
}
