use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::time::{advance, sleep};

use crate::queueset::RejectReason;
use crate::test_support::{ControllerHarness, TestRequest};

fn poll_once<F: Future>(future: std::pin::Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_until_the_previous_one_finishes() {
    let harness = ControllerHarness::with_one_seat(5, &["a", "b"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("b");
    let mut second = pin!(harness.admit(&input));
    assert!(poll_once(second.as_mut()).is_pending());
    advance(Duration::from_secs(7)).await;
    assert!(poll_once(second.as_mut()).is_pending());
    drop(first);
    let second = second.await.unwrap();
    assert_eq!(second.waited, Duration::from_secs(7));
    assert_eq!(second.classification.flow_schema_uid(), "uid of b");
    assert_eq!(second.classification.priority_level_uid(), "uid of narrow");
    drop(second);
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_request_leaves_its_queue_at_its_deadline() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let rejected = harness.admit(&TestRequest::by("a")).await.unwrap_err();
    assert_eq!(rejected.reason, RejectReason::TimeOut);
    assert_eq!(rejected.retry_after_seconds, 1);
    // Timers have a granularity of a millisecond.
    let late = rejected.waited.checked_sub(Duration::from_secs(15)).unwrap();
    assert!(late <= Duration::from_millis(1));
    drop(first);
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_request_is_rejected_at_once_when_its_queue_is_full() {
    let harness = ControllerHarness::with_one_seat(1, &["a"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("a");
    let mut second = pin!(harness.admit(&input));
    assert!(poll_once(second.as_mut()).is_pending());
    let rejected = harness.admit(&TestRequest::by("a")).await.unwrap_err();
    assert_eq!((rejected.reason, rejected.waited), (RejectReason::QueueFull, Duration::ZERO));
    drop(first);
    drop(second.await.unwrap());
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn an_expired_queue_deadline_is_ignored_if_a_seat_is_free() {
    let harness = ControllerHarness::with_one_seat(1, &["a"]);
    let input = TestRequest { wait: Duration::ZERO, ..TestRequest::by("a") };
    let first = harness.admit(&input).await.unwrap();
    assert_eq!(harness.admit(&input).await.unwrap_err().reason, RejectReason::TimeOut);
    drop(first);
    harness.assert_no_leaks();
}

/// Runs one request, with an await at each point where a real one can be cancelled.
async fn run_request(harness: &ControllerHarness, input: &TestRequest) {
    if let Ok(mut admitted) = harness.admit(input).await {
        tokio::task::yield_now().await;
        admitted.seats.release();
        tokio::task::yield_now().await;
    }
}

#[tokio::test(start_paused = true)]
async fn cancelling_at_any_await_leaks_nothing() {
    for holder_leaves_after in 0..8 {
        for polls in 0..8 {
            let harness = ControllerHarness::with_one_seat(5, &["a", "b"]);
            let mut holder = Some(harness.admit(&TestRequest::by("a")).await.unwrap());
            let input = TestRequest::by("b");
            {
                let mut request = pin!(run_request(&harness, &input));
                for poll in 0..polls {
                    if poll == holder_leaves_after {
                        holder = None;
                    }
                    if poll_once(request.as_mut()).is_ready() {
                        break;
                    }
                }
            }
            drop(holder);
            harness.assert_no_leaks();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn cancelling_between_dispatch_and_wakeup_frees_the_seats() {
    let harness = ControllerHarness::with_one_seat(5, &["a", "b", "c"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input_b = TestRequest::by("b");
    let input_c = TestRequest::by("c");
    let mut third = pin!(harness.admit(&input_c));
    {
        let mut second = pin!(harness.admit(&input_b));
        assert!(poll_once(second.as_mut()).is_pending());
        assert!(poll_once(third.as_mut()).is_pending());
        drop(first);
    }
    drop(third.await.unwrap());
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_request_dispatched_at_its_deadline_executes() {
    let harness = ControllerHarness::with_one_seat(5, &["a", "b"]);
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    let input = TestRequest::by("b");
    let mut second = pin!(harness.admit(&input));
    assert!(poll_once(second.as_mut()).is_pending());
    advance(Duration::from_secs(16)).await;
    drop(first);
    assert!(second.await.is_ok());
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_panic_frees_the_seats() {
    let harness = Arc::new(ControllerHarness::with_one_seat(5, &["a"]));
    let shared = Arc::clone(&harness);
    let task = tokio::spawn(async move {
        let _admitted = shared.admit(&TestRequest::by("a")).await.unwrap();
        panic!("the handler is broken");
    });
    assert!(task.await.unwrap_err().is_panic());
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_watch_releases_its_seats_early_and_only_once() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let mut watch = harness.admit(&TestRequest::by("a").verb("watch")).await.unwrap();
    advance(Duration::from_secs(2)).await;
    watch.seats.release();
    harness.assert_no_leaks();
    assert!(harness.observer.take_events().contains(&"executed watch 2s".to_owned()));
    watch.seats.release();
    let other = harness.admit(&TestRequest::by("a")).await.unwrap();
    drop(watch);
    assert_eq!(harness.observer.metric_value("executing_seats"), 1);
    drop(other);
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn a_finished_write_keeps_its_seats_while_watches_are_notified() {
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let input = TestRequest::by("a").verb("update");
    let _watches: Vec<_> = (0..10)
        .map(|_| harness.controller.register_watch(&input.target(), None).unwrap())
        .collect();
    let admitted = harness.admit(&input).await.unwrap();
    assert_eq!((admitted.work.final_seats, admitted.work.max_seats()), (1, 1));
    drop(admitted);
    assert_eq!(harness.observer.metric_value("executing_requests"), 0);
    assert_eq!(harness.observer.metric_value("executing_seats"), 1);
    let waiting = harness.admit(&input).await.unwrap();
    assert!(waiting.waited >= Duration::from_millis(5), "{:?}", waiting.waited);
    drop(waiting);
    sleep(Duration::from_millis(10)).await;
    harness.assert_no_leaks();
}

#[test]
fn seats_are_freed_immediately_without_a_tokio_runtime() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let harness = ControllerHarness::with_one_seat(5, &["a"]);
    let input = TestRequest::by("a").verb("update");
    let _watches: Vec<_> =
        (0..10).map(|_| harness.controller.register_watch(&input.target(), None)).collect();
    let admitted = runtime.block_on(harness.admit(&input)).unwrap();
    drop(runtime);
    drop(admitted);
    harness.assert_no_leaks();
}

#[tokio::test(start_paused = true)]
async fn every_outcome_emits_metric_events_in_upstream_order() {
    let harness = ControllerHarness::with_one_seat(1, &["a"]);
    let observer = &harness.observer;
    let first = harness.admit(&TestRequest::by("a")).await.unwrap();
    assert_eq!(
        observer.take_events(),
        ["estimated 1", "queued 1", "waited 0ns true", "dispatched 1"]
    );
    let input = TestRequest { wait: Duration::from_secs(1), ..TestRequest::by("a") };
    let mut second = pin!(harness.admit(&input));
    assert!(poll_once(second.as_mut()).is_pending());
    assert_eq!(observer.take_events(), ["estimated 1", "queued 1", "enqueued 1"]);
    assert!(harness.admit(&TestRequest::by("a")).await.is_err());
    assert_eq!(observer.take_events(), ["estimated 1", "rejected queue-full", "waited 0ns false"]);
    advance(Duration::from_secs(1)).await;
    assert!(second.await.is_err());
    assert_eq!(observer.take_events(), ["rejected time-out", "dequeued 1", "waited 1s true"]);
    drop(first);
    assert_eq!(observer.take_events(), ["executed regular 1s", "freed 1"]);
}

#[tokio::test(start_paused = true)]
async fn seats_are_held_until_they_are_released() {
    let harness = ControllerHarness::with_one_seat(1, &["a"]);
    let mut seats = harness.admit(&TestRequest::by("a")).await.unwrap().seats;
    assert!(seats.are_held());
    seats.release();
    assert!(!seats.are_held());
    harness.assert_no_leaks();
}
