//! Helpers with which the workspace's tests wait and [`skip()`]. They are not part of the stable
//! API.
//!
//! A test names what it waits for, and passes one closure that reads a value and one that checks
//! it:
//!
//! ```ignore
//! let (_, pod) = wait_for("a running pod")
//!     .until(|| server.get(POD), |(_, pod)| pod["status"]["phase"] == "Running");
//! ```
//!
//! On a timeout the test fails with the last value that was read. So read the response or the
//! object, and not just a `bool`.

mod skip;

use std::fmt::Debug;
use std::panic::Location;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};

pub use crate::skip::{skip, skip_without};

/// Generous, so that tests do not fail on a busy machine. Only a failing test waits this long.
const DEFAULT_LIMIT: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(10);

/// Begins a wait. `what` completes the sentence "timed out waiting for ...".
#[track_caller]
pub fn wait_for(what: &str) -> Wait<'_> {
    Wait { what, caller: Location::caller(), limit: DEFAULT_LIMIT, log: None }
}

/// A wait that has not started yet.
#[must_use = "nothing is awaited without `until` or `until_async`"]
pub struct Wait<'a> {
    what: &'a str,
    caller: &'static Location<'static>,
    limit: Duration,
    log: Option<&'a dyn Fn() -> String>,
}

impl<'a> Wait<'a> {
    /// Sets the time limit. A shorter limit is needed if one of the server's own timeouts would
    /// also produce the value, and the test must show that the value appears sooner.
    pub fn within(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    /// Adds a log, such as the server's, to the message of a timeout.
    pub fn with_log(self, log: &'a dyn Fn() -> String) -> Self {
        Self { log: Some(log), ..self }
    }

    /// Calls `read` until `is_expected` accepts its value, and returns that value.
    ///
    /// # Panics
    ///
    /// If the time limit passes. The message includes the last value read.
    #[expect(clippy::disallowed_methods, reason = "a blocking test runs in real time")]
    pub fn until<T: Debug>(
        self,
        mut read: impl FnMut() -> T,
        is_expected: impl Fn(&T) -> bool,
    ) -> T {
        let start = std::time::Instant::now();
        loop {
            let value = read();
            if is_expected(&value) {
                return value;
            }
            if start.elapsed() >= self.limit {
                self.fail(Some(&value));
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Like [`Self::until`], but on tokio's clock, which may be paused. The time limit also ends a
    /// `read` that hangs.
    ///
    /// # Panics
    ///
    /// If the time limit passes. The message includes the last value read.
    pub async fn until_async<T: Debug>(
        self,
        mut read: impl AsyncFnMut() -> T,
        is_expected: impl Fn(&T) -> bool,
    ) -> T {
        let deadline = Instant::now() + self.limit;
        let mut last = None;
        while let Ok(value) = timeout_at(deadline, read()).await {
            if is_expected(&value) {
                return value;
            }
            last = Some(value);
            // `timeout_at` does not fail a `read` that is ready at once, even after the deadline.
            if Instant::now() >= deadline {
                break;
            }
            sleep(PAUSE).await;
        }
        self.fail(last.as_ref())
    }

    #[expect(clippy::panic, reason = "this is how a test fails")]
    fn fail(&self, last: Option<&impl Debug>) -> ! {
        let Self { what, caller, limit, log } = self;
        let last = match last {
            Some(value) => format!("last value: {value:?}"),
            None => "the first read never returned".to_owned(),
        };
        let log = log.map(|log| format!("\nlog:\n{}", log())).unwrap_or_default();
        panic!("timed out after {limit:?} waiting for {what} at {caller}\n{last}{log}")
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    #[test]
    fn the_first_expected_value_is_returned() {
        let mut numbers = 1..;
        assert_eq!(wait_for("three").until(|| numbers.next(), |it| *it >= Some(3)), Some(3));
    }

    #[test]
    fn a_timeout_names_the_wait_its_place_the_last_value_and_the_log() {
        let line = line!() + 2;
        let failure = catch_unwind(|| {
            let wait = wait_for("a pod").within(Duration::ZERO);
            wait.with_log(&|| "no node".to_owned()).until(|| (404, "gone"), |it| it.0 == 200)
        });
        let expected = format!(
            "timed out after 0ns waiting for a pod at {}:{line}:24\n\
             last value: (404, \"gone\")\nlog:\nno node",
            file!()
        );
        assert_eq!(failure.unwrap_err().downcast_ref(), Some(&expected));
    }

    #[tokio::test(start_paused = true)]
    async fn an_async_wait_follows_paused_time() {
        let start = Instant::now();
        let minute = Duration::from_secs(60);
        let wait = wait_for("a minute");
        assert_eq!(wait.until_async(async || start.elapsed(), |it| *it >= minute).await, minute);
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "last value: 120s")]
    async fn an_async_timeout_has_the_last_value_and_not_the_first() {
        let start = Instant::now();
        wait_for("nothing").until_async(async || start.elapsed(), |_| false).await;
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "last value: 503")]
    async fn a_read_that_hangs_is_reported_with_the_value_before_it() {
        let mut codes = [500, 503].into_iter();
        let read = async || match codes.next() {
            Some(code) => code,
            None => std::future::pending().await,
        };
        wait_for("200").until_async(read, |code| *code == 200).await;
    }

    #[tokio::test(start_paused = true)]
    #[should_panic(expected = "the first read never returned")]
    async fn a_first_read_that_hangs_is_reported() {
        wait_for("anything").until_async(std::future::pending::<()>, |()| true).await;
    }
}
