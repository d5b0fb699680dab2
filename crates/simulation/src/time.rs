//! Converts between Kubernetes timestamps and milliseconds, and computes back-offs.

use api::time::Timestamp;
use serde_json::Value;

/// A duration, or a time since the Unix epoch, in milliseconds.
pub type Millis = i64;

/// Returns the retry delay after this many failures. It starts at 10 ms and doubles with each
/// failure, up to five minutes.
#[must_use]
pub fn backoff(failures: i64) -> Millis {
    (5 << failures.clamp(1, 20)).min(300_000)
}

pub(crate) fn parse(timestamp: &Value) -> Option<Millis> {
    Some(timestamp.as_str()?.parse::<Timestamp>().ok()?.unix_seconds() * 1000)
}

pub(crate) fn format(time: Millis) -> Value {
    Timestamp::from_unix_seconds(time / 1000).map(|time| time.to_string()).into()
}

/// Formats a time as a `MicroTime`.
pub(crate) fn format_micro(time: Millis) -> Value {
    let fraction = format!(".{:03}000Z", time % 1000);
    format(time).as_str().map(|seconds| seconds.replace('Z', &fraction)).into()
}

/// The time that lies `seconds` after a timestamp, if both are set.
pub(crate) fn after(timestamp: &Value, seconds: Option<i64>) -> Option<Millis> {
    Some(seconds?.saturating_mul(1000).saturating_add(parse(timestamp)?))
}
