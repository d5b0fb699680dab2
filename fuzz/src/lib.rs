//! Shared helpers of the fuzz targets: input splitting and CPU time limits.
//!
//! A target is a file in `targets`; `fuzz/run` builds and runs them.

pub mod kinds;
pub mod seeds;
pub mod targets;

use std::sync::LazyLock;
use std::time::Duration;

use api::decode::parse_json;
use rustix::time::{ClockId, clock_gettime};
use serde_json::Value;

/// The CPU time limit per input. Inputs are at most 4 kB and most take microseconds, except for
/// cost-limited work and large regexes, which take seconds to compile when instrumented.
/// `FUZZ_FUEL_MILLISECONDS` overrides it for slow machines.
static FUEL: LazyLock<Duration> = LazyLock::new(|| {
    let given = std::env::var("FUZZ_FUEL_MILLISECONDS").ok().and_then(|text| text.parse().ok());
    Duration::from_millis(given.unwrap_or(5_000))
});

/// Runs `work` under a limit on the process's CPU time, which is independent of machine load.
///
/// # Panics
///
/// If the limit was exceeded.
pub fn bounded<T>(work: impl FnOnce() -> T) -> T {
    within(*FUEL, work)
}

/// Like [`bounded`] with a tenth of the limit, for work done before authentication.
///
/// # Panics
///
/// If the limit was exceeded.
pub fn tightly_bounded<T>(work: impl FnOnce() -> T) -> T {
    within(*FUEL / 10, work)
}

fn within<T>(fuel: Duration, work: impl FnOnce() -> T) -> T {
    let before = processor_time();
    let result = work();
    let spent = processor_time().saturating_sub(before);
    assert!(spent <= fuel, "took {spent:?} of processor time");
    result
}

fn processor_time() -> Duration {
    let now = clock_gettime(ClockId::ProcessCPUTime);
    let seconds = now.tv_sec.unsigned_abs();
    let nanoseconds = now.tv_nsec.unsigned_abs();
    Duration::from_secs(seconds) + Duration::from_nanos(nanoseconds)
}

/// Splits an input into `N` strings at NUL bytes; `None` if it has fewer or is not UTF-8.
#[must_use]
pub fn texts<const N: usize>(data: &[u8]) -> Option<[&str; N]> {
    let text = std::str::from_utf8(data).ok()?;
    let parts: Vec<&str> = text.splitn(N, '\0').collect();
    parts.try_into().ok()
}

/// Splits an input into a selector byte and [`texts`].
#[must_use]
pub fn choice_and_texts<const N: usize>(data: &[u8]) -> Option<(u8, [&str; N])> {
    let (choice, rest) = data.split_first()?;
    Some((*choice, texts(rest)?))
}

/// Parses JSON with the server's parser.
#[must_use]
pub fn json(text: &str) -> Option<Value> {
    parse_json(text.as_bytes()).ok().map(api::decode::Tree::into_value)
}

/// Asserts that a value survives a JSON round trip.
///
/// # Panics
///
/// If it does not.
pub fn assert_is_json(value: &Value) {
    assert_eq!(json(&value.to_string()).as_ref(), Some(value));
}
