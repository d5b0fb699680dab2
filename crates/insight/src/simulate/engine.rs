//! A discrete-event simulation of one server's priority levels and of the borrowing between them.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use apf::controller::ADJUSTMENT_PERIOD;
use apf::level::Level;
use apf::moment::Moment;
use apf::queueset::{Arrival, Arrived, Effect, Effects, Finished, RejectReason, RequestId};
use apf::seating::Seating;

use super::backoff::RetryAfterState;
use super::clients::ClientScheduler;
use super::plan::{RoutingPlan, SimulatedRequest};
use super::slowdown::ExecutingRequests;
use super::tally::RunResults;

pub(super) const PERIOD: u64 = ADJUSTMENT_PERIOD.as_micros() as u64;
/// When the seat limits are first recomputed. The real server does so periodically, at an unknown
/// offset; assuming half a period minimises the error.
pub(super) const FIRST_ADJUSTMENT: u64 = PERIOD / 2;

#[derive(Debug, Clone, Copy)]
struct InFlightRequest {
    job: SimulatedRequest,
    worker: usize,
    arrived: u64,
}

/// The order of the variants matters: at equal times, events that free seats are handled before
/// timeouts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Finish(usize, RequestId),
    /// Frees the seats that writes keep after their response to account for notifying watchers.
    FreeLingeringSeats(usize),
    TimeOut(usize, RequestId),
}

struct ServerSimulator<'a, 'c> {
    plan: &'a RoutingPlan<'a>,
    traffic: ClientScheduler<'c>,
    /// The `Retry-After` state of each priority level.
    backoffs: Vec<RetryAfterState>,
    /// The executing requests, each identified by (level index, request ID).
    processor: ExecutingRequests<'a, (usize, RequestId)>,
    seating: Seating,
    /// In the same order as in `seating`. A level is created when its first request arrives.
    levels: Vec<Option<Level<InFlightRequest>>>,
    events: BinaryHeap<Reverse<(u64, Event)>>,
    now: u64,
    run: &'a mut RunResults,
}

pub(super) fn moment_from_micros(micros: u64) -> Moment {
    Moment::ZERO + Duration::from_micros(micros)
}

/// Converts to microseconds since the start. Rounds up, so that an event never fires early.
pub(super) fn moment_to_micros(moment: Moment) -> u64 {
    moment.since(Moment::ZERO).as_nanos().div_ceil(1000) as u64
}

/// Simulates one server, starting idle, until every request is answered or `run` exceeds its
/// request limit. Adds the outcome to `run`.
pub(super) fn simulate_server(
    plan: &RoutingPlan<'_>,
    (traffic, backoff): (ClientScheduler<'_>, RetryAfterState),
    processor: ExecutingRequests<'_, (usize, RequestId)>,
    run: &mut RunResults,
) {
    let seating = plan.configuration.seating.clone();
    let levels = seating.levels().iter().map(|_| None).collect();
    run.timeline.start_server(seating.levels().values().map(|level| level.current));
    let backoffs = vec![backoff; seating.levels().len()];

    let events = BinaryHeap::new();
    let mut engine = ServerSimulator {
        plan,
        traffic,
        backoffs,
        processor,
        seating,
        levels,
        events,
        now: 0,
        run,
    };

    let mut adjustment = FIRST_ADJUSTMENT;
    while !engine.run.exceeded_request_limit() {
        let event = engine.events.peek().map(|Reverse((at, _))| *at);
        let end = engine.processor.next_end();
        let Some(next) = [end, event, engine.traffic.next_arrival()].into_iter().flatten().min()
        else {
            break;
        };

        engine.now = next.min(adjustment);
        engine.processor.advance(engine.now, &mut engine.run.usage);
        if adjustment < next {
            engine.adjust_seat_limits();
            adjustment += PERIOD;
        } else if end == Some(next)
            && let Some((index, id)) = engine.processor.finish()
        {
            engine.handle_event(Event::Finish(index, id));
        } else if event == Some(next)
            && let Some(Reverse((_, event))) = engine.events.pop()
        {
            engine.handle_event(event);
        } else {
            engine.handle_next_arrival();
        }
    }

    engine.run.timeline.end_server();
}

impl ServerSimulator<'_, '_> {
    fn handle_next_arrival(&mut self) {
        let Some((worker, job)) = self.traffic.pop_next_arrival() else { return };
        self.run.requests += 1;
        let route = self.plan.route(job.class);
        let index = route.placed.level_index;
        let now = moment_from_micros(self.now);

        let level = self.levels[index].get_or_insert_with(|| {
            // Levels are created lazily. Backdate this level to the last adjustment of the seat
            // limits, so that its idle time since then counts as zero demand.
            let adjusted = self.now.saturating_sub((self.now + PERIOD - FIRST_ADJUSTMENT) % PERIOD);
            let configuration = self.seating.levels()[route.placed.level_name()].configuration();
            Level::new(moment_from_micros(adjusted), configuration)
        });

        let work = self.plan.work_estimate(&job);
        let hash = route.placed.route.flow_hash;
        let data = InFlightRequest { job, worker, arrived: self.now };
        let mut effects = Effects::new();
        match level.arrive(now, Arrival { work, hash, data }, &mut effects) {
            Arrived::Executing(_) => {}
            Arrived::Queued(id) => {
                let leaves =
                    self.traffic.deadline(worker).clamp(self.now, self.now + route.wait_limit);
                self.events.push(Reverse((leaves, Event::TimeOut(index, id))));
            }
            Arrived::Rejected(reason, _) => self.reject(index, data, reason),
        }

        self.start_dispatched_requests(index, &effects);
    }

    fn handle_event(&mut self, event: Event) {
        let (Event::Finish(index, _) | Event::FreeLingeringSeats(index) | Event::TimeOut(index, _)) =
            event;
        let Some(level) = &mut self.levels[index] else { return };
        let now = moment_from_micros(self.now);
        let mut effects = Effects::new();

        match event {
            Event::Finish(_, id) => {
                if let Some(active) = level.data_mut(id) {
                    let latency = self.traffic.on_served(self.now, active.worker);
                    self.run.finish(active.job.class, self.now, latency);
                }
                if let Finished::Lingering { until } = level.finish(now, id, &mut effects) {
                    self.events
                        .push(Reverse((moment_to_micros(until), Event::FreeLingeringSeats(index))));
                }
            }
            Event::FreeLingeringSeats(_) => level.advance(now, &mut effects),
            Event::TimeOut(_, id) => match level.cancel(now, id, &mut effects) {
                Some(active) => self.reject(index, active, RejectReason::TimeOut),
                None => return,
            },
        }

        self.start_dispatched_requests(index, &effects);
    }

    fn adjust_seat_limits(&mut self) {
        let now = moment_from_micros(self.now);
        let mut levels = self.levels.iter_mut();
        self.seating.adjust(|_| match levels.next() {
            Some(Some(level)) => level.end_period(now),
            _ => Default::default(),
        });
        let allotments = self.seating.levels().values();
        let configurations: Vec<_> = allotments.map(|level| level.configuration()).collect();
        for (index, configuration) in configurations.into_iter().enumerate() {
            self.run.timeline.set_limit(index, self.now, configuration.concurrency_limit);
            if let Some(level) = &mut self.levels[index] {
                let mut effects = Effects::new();
                level.reconfigure(now, configuration, &mut effects);
                self.start_dispatched_requests(index, &effects);
            }
        }
    }

    fn reject(
        &mut self,
        index: usize,
        InFlightRequest { job, worker, .. }: InFlightRequest,
        reason: RejectReason,
    ) {
        self.traffic.on_rejected(self.now, worker, self.backoffs[index].reject(self.now));
        self.run.tallies[job.class as usize].reject(reason);
        self.run.timeline.reject(index, self.now);
    }

    fn start_dispatched_requests(&mut self, index: usize, effects: &Effects<InFlightRequest>) {
        let Some(level) = &mut self.levels[index] else { return };
        for effect in effects {
            if let Effect::Dispatched { id, .. } = *effect
                && let Some(InFlightRequest { job, arrived, .. }) = level.data_mut(id)
            {
                self.run.tallies[job.class as usize].record_dispatch(self.now - *arrived);
                self.processor.start(job, (index, id));
            }
        }
        self.run.timeline.set_totals(index, self.now, level.totals());
    }
}
