//! Estimates how much of each request's logged duration was spent executing, as opposed to waiting
//! in a queue.
//!
//! The served requests are replayed through the base configuration's levels, and end at their
//! logged times. That shows when each was dispatched. If the replay dispatches in the wrong order,
//! requests with equal seats are swapped. So a level's total seat time is right, even if the
//! estimate for a single request is wrong.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use apf::level::Level;
use apf::queueset::{self, Arrived, Configuration, Effect, Effects, Finished, Intake, RequestId};
use apf::seating::{Allotment, Seating};

use super::Arrival;
use crate::simulate::engine::{FIRST_ADJUSTMENT, PERIOD, moment_from_micros, moment_to_micros};
use crate::simulate::plan::RoutingPlan;
use crate::trace::LoggedRequest;

/// The execution time that the replay attributes to a served request.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ExecutionEstimate {
    /// The time from the request's dispatch to its end; `None` if the replay never dispatched it.
    pub(super) micros: Option<u32>,
    /// Whether the level had free seats when the request arrived, so that it did not wait.
    pub(super) had_free_seats: bool,
}

/// A request that is queued or executing in a priority level.
#[derive(Debug, Clone, Copy)]
struct InFlightRequest {
    level: usize,
    id: RequestId,
    seats: u64,
    dispatched: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// The request with this index ends.
    End(usize),
    /// Frees the seats that writes keep after their response to account for notifying watchers.
    /// Holds the level's index.
    FreeLingeringSeats(usize),
}

struct DispatchReplay {
    seating: Seating,
    /// The priority levels. Each request in them is tagged with its index in the log.
    levels: Vec<Level<usize>>,
    in_flight: indexmap::IndexMap<usize, InFlightRequest, foldhash::fast::RandomState>,
    /// The candidates for `swap_with_dispatched_request`: executing requests that were queued
    /// before they started. Each entry is (level, seats, dispatch time, index in the log).
    swappable: BTreeSet<(usize, u64, u64, usize)>,
    events: BinaryHeap<Reverse<(u64, Event)>>,
    adjustment: u64,
    estimates: Vec<ExecutionEstimate>,
}

/// Replays one server's log, and returns the estimated execution time of each request.
pub(super) fn estimate_execution_times(
    plan: &RoutingPlan<'_>,
    logged: &[LoggedRequest],
    arrivals: &[Arrival],
) -> Vec<ExecutionEstimate> {
    let seating = plan.configuration.seating.clone();
    let levels = seating
        .levels()
        .values()
        .map(|it| Level::new(moment_from_micros(0), never_rejecting_configuration(it)));
    let mut replay = DispatchReplay {
        levels: levels.collect(),
        seating,
        in_flight: indexmap::IndexMap::default(),
        swappable: BTreeSet::new(),
        events: BinaryHeap::new(),
        adjustment: FIRST_ADJUSTMENT,
        estimates: vec![ExecutionEstimate::default(); logged.len()],
    };

    for (number, (request, (now, job))) in logged.iter().zip(arrivals).enumerate() {
        if request.outcome.is_admitted()
            && let Some(duration) = request.duration
        {
            replay.advance(Some(*now));
            let placed = plan.route(job.class).placed;
            let work = plan.work_estimate(job);
            let hash = placed.route.flow_hash;
            replay.arrive(*now, placed.level_index, queueset::Arrival { work, hash, data: number });
            replay.events.push(Reverse((now + u64::from(duration), Event::End(number))));
        }
    }

    replay.advance(None);
    replay.estimates
}

/// Returns the level's configuration, changed so that it never rejects, because only served
/// requests are replayed.
fn never_rejecting_configuration(level: &Allotment) -> Configuration {
    let configuration = level.configuration();
    let intake = match configuration.intake {
        Intake::Queue { dealer, .. } => Intake::Queue { dealer, queue_length_limit: u64::MAX },
        Intake::Exempt | Intake::Reject => Intake::Exempt,
    };
    Configuration { intake, ..configuration }
}

impl DispatchReplay {
    fn arrive(&mut self, now: u64, level: usize, arrival: queueset::Arrival<usize>) {
        let number = arrival.data;
        let seats = arrival.work.max_seats();
        let mut effects = Effects::new();
        let arrived = self.levels[level].arrive(moment_from_micros(now), arrival, &mut effects);
        self.estimates[number].had_free_seats = matches!(arrived, Arrived::Executing(_));
        if let Arrived::Executing(id) | Arrived::Queued(id) = arrived {
            self.in_flight.insert(number, InFlightRequest { level, id, seats, dispatched: None });
        }
        self.start_dispatched_requests(now, level, &effects);
    }

    /// Handles all events up to the time `until`, or all remaining events if it is `None`.
    fn advance(&mut self, until: Option<u64>) {
        loop {
            let event = self.events.peek().map(|Reverse(event)| *event);
            let event = event.filter(|(at, _)| until.is_none_or(|until| *at <= until));
            if event.map(|(at, _)| at).or(until).is_some_and(|next| self.adjustment < next) {
                self.adjust_seat_limits();
                continue;
            }
            let Some((now, event)) = event else { return };
            self.events.pop();
            match event {
                Event::End(number) => self.finish_request(now, number),
                Event::FreeLingeringSeats(level) => {
                    let mut effects = Effects::new();
                    self.levels[level].advance(moment_from_micros(now), &mut effects);
                    self.start_dispatched_requests(now, level, &effects);
                }
            }
        }
    }

    fn finish_request(&mut self, now: u64, number: usize) {
        let Some(place) = self.in_flight.swap_remove(&number) else { return };
        let (place, holder) = self.swap_with_dispatched_request(place).unwrap_or((place, number));
        let level = &mut self.levels[place.level];
        let mut effects = Effects::new();
        if let Some(dispatched) = place.dispatched {
            self.swappable.remove(&(place.level, place.seats, dispatched, holder));
            self.estimates[number].micros = u32::try_from(now - dispatched).ok();
            if let Finished::Lingering { until } =
                level.finish(moment_from_micros(now), place.id, &mut effects)
            {
                self.events.push(Reverse((
                    moment_to_micros(until),
                    Event::FreeLingeringSeats(place.level),
                )));
            }
        } else {
            level.cancel(moment_from_micros(now), place.id, &mut effects);
        }
        self.start_dispatched_requests(now, place.level, &effects);
    }

    /// Corrects a wrong dispatch order. If the log says that `own` ends now but the replay still
    /// has it queued, the replay must have dispatched another request instead. Moves that request
    /// into the queue slot of `own`, and returns its previous state and its index in the log.
    fn swap_with_dispatched_request(
        &mut self,
        own: InFlightRequest,
    ) -> Option<(InFlightRequest, usize)> {
        let InFlightRequest { level, seats, dispatched: None, .. } = own else { return None };
        let alike = (level, seats, 0, 0)..(level, seats + 1, 0, 0);
        let (.., other) = *self.swappable.range(alike).next_back()?;
        *self.levels[level].data_mut(own.id)? = other;
        Some((self.in_flight.insert(other, own)?, other))
    }

    fn adjust_seat_limits(&mut self) {
        let now = self.adjustment;
        let mut demands =
            self.levels.iter_mut().map(|level| level.end_period(moment_from_micros(now)));
        self.seating.adjust(|_| demands.next().unwrap_or_default());
        let configurations: Vec<_> =
            self.seating.levels().values().map(never_rejecting_configuration).collect();
        for (level, configuration) in configurations.into_iter().enumerate() {
            let mut effects = Effects::new();
            self.levels[level].reconfigure(moment_from_micros(now), configuration, &mut effects);
            self.start_dispatched_requests(now, level, &effects);
        }
        self.adjustment += PERIOD;
    }

    fn start_dispatched_requests(&mut self, now: u64, level: usize, effects: &Effects<usize>) {
        for effect in effects {
            if let Effect::Dispatched { id, .. } = *effect
                && let Some(&mut number) = self.levels[level].data_mut(id)
                && let Some(place) = self.in_flight.get_mut(&number)
            {
                place.dispatched = Some(now);
                if !self.estimates[number].had_free_seats {
                    self.swappable.insert((level, place.seats, now, number));
                }
            }
        }
    }
}
