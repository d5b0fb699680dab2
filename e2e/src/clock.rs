//! Deadlines, polling and pacing. They use real time, because the tests run real processes.

use std::time::{Duration, Instant};

use crate::error::Error;

const FIRST_PAUSE: Duration = Duration::from_millis(2);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);

/// The current time.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "real processes cannot be driven by virtual time")]
pub fn now() -> Instant {
    Instant::now()
}

/// The end of a wait.
#[derive(Debug, Clone, Copy)]
pub struct Deadline(Instant);

impl Deadline {
    /// A deadline `wait` from now.
    #[must_use]
    pub fn after(wait: Duration) -> Self {
        Self(now() + wait)
    }

    /// The remaining time, or zero if the deadline has passed.
    #[must_use]
    pub fn left(self) -> Duration {
        self.0.saturating_duration_since(now())
    }

    /// Whether the deadline has passed.
    #[must_use]
    pub fn passed(self) -> bool {
        self.left().is_zero()
    }
}

/// A rate limiter that keeps a minimum interval between actions.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    apart: Duration,
    next: Instant,
}

impl Pace {
    /// Creates a limiter with the interval `apart`. The first action need not wait.
    #[must_use]
    pub fn new(apart: Duration) -> Self {
        Self { apart, next: now() }
    }

    /// Sleeps until the next action is due. There is no burst to catch up after a delay.
    pub fn wait(&mut self) {
        std::thread::sleep(self.next.saturating_duration_since(now()));
        self.next = now() + self.apart;
    }
}

/// Calls `attempt` every `pause` until it returns `Some` or `wait` has elapsed.
pub fn poll<T>(
    wait: Duration,
    pause: Duration,
    mut attempt: impl FnMut() -> Option<T>,
) -> Option<T> {
    repeat(wait, [pause; 2], || attempt().ok_or(())).ok()
}

/// Repeats `attempt` with growing pauses until it succeeds. Once `limit` has passed, returns its
/// last error.
pub(crate) fn retry<T, E>(limit: Duration, attempt: impl FnMut() -> Result<T, E>) -> Result<T, E> {
    repeat(limit, [FIRST_PAUSE, LONGEST_PAUSE], attempt)
}

/// Like [`retry`], for a condition. The error after `limit` says "waiting for `what`".
pub(crate) fn wait_until(
    what: &str,
    limit: Duration,
    mut holds: impl FnMut() -> bool,
) -> Result<(), Error> {
    let late = |()| Error::program(format!("waiting for {what}"), format!("{limit:?} have passed"));
    retry(limit, || holds().then_some(()).ok_or(())).map_err(late)
}

fn repeat<T, E>(
    limit: Duration,
    [mut pause, longest]: [Duration; 2],
    mut attempt: impl FnMut() -> Result<T, E>,
) -> Result<T, E> {
    let begin = now();
    loop {
        let outcome = attempt();
        let left = limit.saturating_sub(begin.elapsed());
        if outcome.is_ok() || left.is_zero() {
            return outcome;
        }
        std::thread::sleep(pause.min(left));
        pause = longest.min(pause.saturating_mul(2));
    }
}
