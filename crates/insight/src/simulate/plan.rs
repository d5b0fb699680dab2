//! What a configuration makes of each class of requests, worked out once.

use apf::estimate::WorkEstimate;

use crate::configuration::Placed;
use crate::trace::Class;
use crate::{Configuration, Metrics};

pub(super) struct Plan<'a> {
    pub(super) configuration: &'a Configuration,
    pub(super) metrics: &'a Metrics,
    pub(super) classes: &'a [Class],
    /// By class.
    pub(super) routes: Vec<Routed<'a>>,
}

pub(super) struct Routed<'a> {
    pub(super) placed: Placed<'a>,
    /// In microseconds.
    pub(super) wait_limit: u64,
    /// Without watchers.
    work: WorkEstimate,
}

/// A request to simulate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Job {
    pub(super) class: u32,
    /// In microseconds.
    pub(super) service: u32,
    /// How many watches hear of it, if it is a write.
    pub(super) watchers: u32,
    /// The seats in the server's log; 0 if they are not known.
    pub(super) logged_seats: u8,
    /// How often it was rejected before.
    pub(super) retries: u8,
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        configuration: &'a Configuration,
        metrics: &'a Metrics,
        classes: &'a [Class],
    ) -> Self {
        let routes = classes.iter().map(|class| {
            let (digest, shape) = (class.digest(), &class.shape);
            let placed = configuration.place(&digest);
            Routed {
                placed,
                wait_limit: configuration.wait_limit(shape.timeout).as_micros() as u64,
                work: metrics.estimate(placed.allotment, &digest.target, &shape.query, 0),
            }
        });
        Self { configuration, metrics, classes, routes: routes.collect() }
    }

    pub(super) fn route(&self, class: u32) -> &Routed<'a> {
        &self.routes[class as usize]
    }

    pub(super) fn work(&self, job: &Job) -> WorkEstimate {
        let Routed { placed, work, .. } = self.route(job.class);
        if job.watchers > 0 {
            let target = self.classes[job.class as usize].shape.target();
            return self.metrics.estimate(placed.allotment, &target, "", job.watchers.into());
        }
        if job.logged_seats > 1 && !self.metrics.knows_objects() {
            let most = placed.allotment.max_seats.unwrap_or(u64::MAX);
            return WorkEstimate { initial_seats: most.min(job.logged_seats.into()), ..*work };
        }
        *work
    }
}
