//! Tests of what a queue set reports to dumps and metrics.

use std::time::Duration;

use super::super::*;
use crate::estimate::WorkEstimate;

/// Builds a queue set with two queues and two seats, and sends one request to each queue index in
/// `queues`. Each request's data is its position in that slice.
fn queue_set_after_arrivals(work: WorkEstimate, queues: &[u64]) -> QueueSet<usize> {
    let now = Moment::now();
    let intake = Intake::Queue { dealer: Dealer::new(2, 1).unwrap(), queue_length_limit: 5 };
    let mut set = QueueSet::new(now, Configuration { intake, concurrency_limit: 2 });
    for (data, &hash) in queues.iter().enumerate() {
        let arrived = set.arrive(now, Arrival { work, hash, data }, &mut Effects::new());
        assert!(!matches!(arrived, Arrived::Rejected(..)));
    }
    set
}

#[test]
fn requests_are_listed_by_queue_with_the_waiting_ones_first() {
    let set = queue_set_after_arrivals(WorkEstimate::ONE_SEAT, &[1, 0, 1, 0, 0]);
    let listed: Vec<_> =
        set.requests().iter().map(|request| (*request.data, request.position)).collect();
    assert_eq!(listed, [(3, Some(0)), (4, Some(1)), (1, None), (2, Some(0)), (0, None)]);
}

#[test]
fn virtual_start_time_includes_earlier_work_of_the_same_queue() {
    let work = WorkEstimate::ONE_SEAT;
    let start = |queues| queue_set_after_arrivals(work, queues).order().map(|order| order.chosen);
    assert_eq!(start(&[]), None);
    assert_eq!(start(&[0, 1]), Some(SeatSeconds::ZERO));
    assert_eq!(start(&[0, 0]), Some(work.total_work()));
}

#[test]
fn dispatch_keeps_the_work_estimate_if_final_seats_equals_the_limit() {
    // The extra nanosecond detects whether dispatch adjusts the estimate. An adjustment would
    // recompute the latency from seat-seconds, which rounds that nanosecond away.
    let additional_latency = Duration::from_nanos(5_000_001);
    let work = WorkEstimate { initial_seats: 3, final_seats: 2, additional_latency };
    let set = queue_set_after_arrivals(work, &[0]);
    assert_eq!((set.totals().executing, set.requests()[0].work), (1, work));
}
