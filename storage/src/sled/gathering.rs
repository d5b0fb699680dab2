//! Waits briefly for more requests, so that they share one flush. A flush wakes sled's threads and
//! syncs the file, so even a small flush costs more than the rest of a write.

use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

/// The longest wait for the next request.
const GAP_MAX: Duration = Duration::from_micros(400);
/// The longest wait for all of them.
const WAIT_MAX: Duration = Duration::from_millis(2);

struct Unparker(Thread);

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Moves requests into `waiting` as they arrive, until it has `expected` of them, `is_full` holds,
/// or no more come in time.
pub(super) fn gather<T>(
    requests: &mut mpsc::Receiver<T>,
    waiting: &mut Vec<T>,
    expected: usize,
    is_full: impl Fn(&[T]) -> bool,
) {
    let waker = Waker::from(Arc::new(Unparker(thread::current())));
    let end = Instant::now() + WAIT_MAX;
    let mut gap_end = Instant::now() + GAP_MAX;
    while waiting.len() < expected && !is_full(waiting) {
        let missing = expected - waiting.len();
        match requests.poll_recv_many(&mut Context::from_waker(&waker), waiting, missing) {
            Poll::Ready(0) => return,
            Poll::Ready(_) => gap_end = end.min(Instant::now() + GAP_MAX),
            Poll::Pending => match gap_end.checked_duration_since(Instant::now()) {
                Some(left) => thread::park_timeout(left),
                None => return,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gathering_ends_with_the_expected_requests_a_full_group_or_the_last_request() {
        for (expected, full, is_closed, gathered) in
            [(3, 9, false, 3), (9, 1, false, 1), (9, 9, false, 5), (9, 9, true, 5)]
        {
            let (sender, mut requests) = mpsc::channel(4);
            for request in 1..=4 {
                sender.try_send(request).unwrap();
            }
            if is_closed {
                requests.close();
            }
            let mut waiting = vec![0];
            gather(&mut requests, &mut waiting, expected, |waiting| waiting.len() >= full);
            assert_eq!(waiting, Vec::from_iter(0..gathered));
        }
    }
}
