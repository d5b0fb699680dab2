//! The timestamps in API objects, and the clock.

mod duration;
mod layout;
mod signed;
mod utc;

use std::fmt;
use std::str::FromStr;

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

pub use duration::{DurationError, go_duration, parse_go_duration};
pub use signed::{GoDuration, parse_duration};
pub use utc::UtcTime;

/// RFC 3339 in UTC with whole seconds: `2006-01-02T15:04:05Z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Timestamp(UtcTime);

/// RFC 3339 in UTC with six digits of microseconds: `2006-01-02T15:04:05.000000Z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct MicroTime(UtcTime);

const NANOS_PER_SECOND: i32 = 1_000_000_000;
const NANOS_PER_MICROSECOND: i32 = 1_000;

/// The string is not an RFC 3339 time.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("not a time in RFC 3339: {0:?}")]
pub struct ParseError(String);

impl Timestamp {
    /// Truncates `time` to whole seconds.
    #[must_use]
    pub fn from_system_time(time: std::time::SystemTime) -> Self {
        UtcTime::from_system_time(time).map(Self::from_utc).unwrap_or_default()
    }

    /// Converts seconds since the Unix epoch; `None` beyond the year 9999.
    #[must_use]
    pub fn from_unix_seconds(seconds: i64) -> Option<Self> {
        UtcTime::from_unix(SignedDuration::from_secs(seconds)).map(Self)
    }

    /// Seconds since the Unix epoch.
    #[must_use]
    pub fn unix_seconds(self) -> i64 {
        self.0.unix_seconds()
    }

    fn from_utc(time: UtcTime) -> Self {
        Self(time.truncated(NANOS_PER_SECOND))
    }
}

impl MicroTime {
    /// Truncates `time` to microseconds.
    #[must_use]
    pub fn from_system_time(time: std::time::SystemTime) -> Self {
        UtcTime::from_system_time(time).map(Self::from_utc).unwrap_or_default()
    }

    fn from_utc(time: UtcTime) -> Self {
        Self(time.truncated(NANOS_PER_MICROSECOND))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Display for MicroTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6}", self.0)
    }
}

impl FromStr for Timestamp {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        text.parse().map(Self::from_utc)
    }
}

impl FromStr for MicroTime {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        text.parse().map(Self::from_utc)
    }
}

macro_rules! as_text {
    ($($type:ty),*) => {$(
        impl Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    )*};
}

as_text!(Timestamp, MicroTime);

/// A source of wall time, which tests can replace.
pub trait Clock: Send + Sync + 'static {
    /// The current wall time; it may jump in either direction.
    fn now(&self) -> std::time::SystemTime;

    /// The current wall time, truncated to whole seconds.
    fn timestamp(&self) -> Timestamp {
        Timestamp::from_system_time(self.now())
    }
}

/// The operating system's wall clock.
#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the place that asks for wall time")]
    fn now(&self) -> std::time::SystemTime {
        std::time::SystemTime::now()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timestamps_are_written_with_whole_seconds() {
        let time: Timestamp = "2026-11-30T05:27:51.75+01:00".parse().unwrap();
        assert_eq!(time.to_string(), "2026-11-30T04:27:51Z");
    }

    #[test]
    fn micro_times_are_written_with_six_digits() {
        let time: MicroTime = "2026-11-30T05:27:51.5Z".parse().unwrap();
        assert_eq!(time.to_string(), "2026-11-30T05:27:51.500000Z");
    }

    #[test]
    fn times_before_1970_are_rounded_down() {
        let time: Timestamp = "1969-12-31T23:59:59.5Z".parse().unwrap();
        assert_eq!(time.to_string(), "1969-12-31T23:59:59Z");
        let time: MicroTime = "1969-12-31T23:59:59.9999995Z".parse().unwrap();
        assert_eq!(time.to_string(), "1969-12-31T23:59:59.999999Z");
    }

    #[test]
    fn times_round_trip() {
        let time: MicroTime = "2026-11-30T05:27:51.123456789Z".parse().unwrap();
        assert_eq!(time.to_string().parse(), Ok(time));
    }
}
