//! Precomputes the FlowSchema, priority level and seats of each request class under one
//! configuration.
//!
//! Watches affect seats in two ways. A watch holds seats until its initial events are sent, and
//! every open watch makes matching writes cost more seats. Cluster-wide watches that the log does
//! not show are counted from the metrics, except for watches of pods.

use apf::estimate::WorkEstimate;

use crate::configuration::Classification;
use crate::trace::{LoggedRequest, RequestClass, SECOND};
use crate::{Configuration, Metrics};

/// The precomputed classification and cost of every request class under one configuration.
pub(crate) struct RoutingPlan<'a> {
    pub(super) configuration: &'a Configuration,
    pub(super) metrics: &'a Metrics,
    pub(super) classes: &'a [RequestClass],
    /// The classification and cost of each entry in `classes`.
    pub(super) routes: Vec<ClassRoute<'a>>,
}

pub(super) struct ClassRoute<'a> {
    pub(super) placed: Classification<'a>,
    /// How long the request may wait in a queue, in microseconds.
    pub(super) wait_limit: u64,
    /// The request's work estimate, without the cost of notifying watchers.
    work: WorkEstimate,
}

/// A request to simulate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SimulatedRequest {
    pub(super) class: u32,
    /// The execution time in microseconds, before any slowdown by concurrent requests.
    pub(super) service: u32,
    /// For a write, how many watches it notifies.
    pub(super) watchers: u32,
    /// The request's seats according to kube-apiserver's own log; 0 if unknown.
    pub(super) logged_seats: u8,
}

impl<'a> RoutingPlan<'a> {
    pub(crate) fn new(
        configuration: &'a Configuration,
        metrics: &'a Metrics,
        classes: &'a [RequestClass],
    ) -> Self {
        let routes = classes.iter().map(|class| {
            let digest = class.digest();
            let shape = &class.shape;
            let placed = configuration.classify(&digest);
            ClassRoute {
                placed,
                wait_limit: configuration.wait_limit(shape.timeout).as_micros() as u64,
                work: metrics.estimate_work(placed.allotment, &digest.target, &shape.query, 0),
            }
        });
        Self { configuration, metrics, classes, routes: routes.collect() }
    }

    /// The plan for the same classes under another configuration.
    pub(crate) fn under(&self, configuration: &'a Configuration) -> Self {
        Self::new(configuration, self.metrics, self.classes)
    }

    pub(super) fn route(&self, class: u32) -> &ClassRoute<'a> {
        &self.routes[class as usize]
    }

    pub(crate) fn level_name(&self, class: u32) -> &'a str {
        self.route(class).placed.level_name()
    }

    pub(crate) fn is_exempt(&self, class: u32) -> bool {
        self.route(class).placed.allotment.spec.is_exempt()
    }

    pub(crate) fn schema_name(&self, class: u32) -> &'a str {
        self.route(class).placed.schema_name()
    }

    pub(super) fn simulated_request(request: &LoggedRequest) -> SimulatedRequest {
        let LoggedRequest { class, service, seats: logged_seats, .. } = *request;
        let watchers = request.watch_role.notified_watches();
        SimulatedRequest { class, service, watchers, logged_seats }
    }

    /// Returns the request's seats multiplied by the seconds for which it holds them, given that it
    /// executes for `service` microseconds.
    pub(crate) fn seat_seconds(&self, request: &LoggedRequest, service: u32) -> f64 {
        let work = self.work_estimate(&Self::simulated_request(request));
        let seconds = f64::from(service) / SECOND as f64 + work.additional_latency.as_secs_f64();
        work.max_seats() as f64 * seconds
    }

    pub(super) fn work_estimate(&self, job: &SimulatedRequest) -> WorkEstimate {
        let ClassRoute { placed, work, .. } = self.route(job.class);
        if job.watchers > 0 {
            let target = self.classes[job.class as usize].shape.target();
            return self.metrics.estimate_work(placed.allotment, &target, "", job.watchers.into());
        }
        if job.logged_seats > 1 && !self.metrics.has_object_counts() {
            let most = placed.allotment.max_seats.unwrap_or(u64::MAX);
            return WorkEstimate { initial_seats: most.min(job.logged_seats.into()), ..*work };
        }
        *work
    }
}
