//! Runs all rows of a table, and names those that fail.

use std::cell::Cell;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use eventually::{Wait, wait_for};

/// Shorter than the 30 s webhook timeout, which would also return the seats and so hide a leak.
const PATIENCE: Duration = Duration::from_secs(25);
/// The shorter wait after a row has failed. One bug can fail many rows, and their waits add up.
const PATIENCE_AFTER_FAILURE: Duration = Duration::from_secs(6);

thread_local! {
    static HAS_FAILED: Cell<bool> = const { Cell::new(false) };
}

#[derive(Default)]
pub(super) struct TestTable {
    failures: Vec<String>,
}

impl TestTable {
    pub(super) fn row(&mut self, name: &str, check: impl FnOnce()) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(check)) {
            let message = panic.downcast_ref::<String>().map_or("see above", String::as_str);
            self.failures.push(format!("{name}: {message}"));
            HAS_FAILED.set(true);
        }
    }

    #[track_caller]
    pub(super) fn assert_all_passed(self) {
        HAS_FAILED.set(false);
        assert!(self.failures.is_empty(), "failed rows:\n{}", self.failures.join("\n"));
    }
}

pub(super) fn patience() -> Duration {
    if HAS_FAILED.get() { PATIENCE_AFTER_FAILURE } else { PATIENCE }
}

#[track_caller]
pub(super) fn wait_briefly_for(what: &str) -> Wait<'_> {
    wait_for(what).within(patience())
}

#[track_caller]
pub(super) fn assert_becomes<T: Debug + PartialEq<E>, E: Debug>(
    what: &str,
    expected: E,
    read: impl FnMut() -> T,
) {
    wait_briefly_for(&format!("{what} to be {expected:?}"))
        .until(read, move |found| *found == expected);
}
