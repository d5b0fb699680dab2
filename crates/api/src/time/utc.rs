//! Points in time up to the end of the year 9999.

use std::fmt;
use std::str::FromStr;

use jiff::SignedDuration;
use jiff::civil::{DateTime, date};
use jiff::fmt::temporal::Pieces;

use super::ParseError;

const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);

/// A point in time with nanoseconds.
///
/// `jiff::Timestamp` ends a day before `9999-12-31T23:59:59Z`, which is the usual way to write
/// "never", so this holds the date and time in UTC instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UtcTime(DateTime);

impl Default for UtcTime {
    fn default() -> Self {
        Self(EPOCH)
    }
}

impl UtcTime {
    /// Converts a local time at an offset east of UTC; `None` beyond the year 9999.
    #[must_use]
    pub fn from_civil(time: DateTime, offset_seconds: i32) -> Option<Self> {
        Self(time).checked_add(-SignedDuration::from_secs(offset_seconds.into()))
    }

    /// The time at `since` after the Unix epoch; `None` beyond the year 9999.
    #[must_use]
    pub fn from_unix(since: SignedDuration) -> Option<Self> {
        Self(EPOCH).checked_add(since)
    }

    pub(super) fn from_system_time(time: std::time::SystemTime) -> Option<Self> {
        Self::from_unix(jiff::Timestamp::try_from(time).ok()?.as_duration())
    }

    /// Adds a duration, which may be negative; `None` beyond the year 9999.
    #[must_use]
    pub fn checked_add(self, duration: SignedDuration) -> Option<Self> {
        self.0.checked_add(duration).ok().map(Self)
    }

    /// The time from `other` to `self`; negative if `other` is later.
    #[must_use]
    pub fn duration_since(self, other: Self) -> SignedDuration {
        self.0.duration_since(other.0)
    }

    /// Seconds since the Unix epoch, rounded down.
    #[must_use]
    pub fn unix_seconds(self) -> i64 {
        self.truncated(1_000_000_000).0.duration_since(EPOCH).as_secs()
    }

    /// The date and time in UTC.
    #[must_use]
    pub fn civil(self) -> DateTime {
        self.0
    }

    /// Rounds down to a multiple of the unit, which is at most a second.
    pub(super) fn truncated(self, unit_nanos: i32) -> Self {
        let nanos = self.0.subsec_nanosecond();
        let time = self.0.time();
        Self(self.0.date().at(
            time.hour(),
            time.minute(),
            time.second(),
            nanos - nanos % unit_nanos,
        ))
    }
}

/// Formats as RFC 3339. A precision, as in `{:.6}`, sets the number of fractional digits.
impl fmt::Display for UtcTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)?;
        f.write_str("Z")
    }
}

impl FromStr for UtcTime {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let time = Pieces::parse(text).ok().and_then(|pieces| {
            let civil = pieces.date().to_datetime(pieces.time()?);
            Self::from_civil(civil, pieces.to_numeric_offset()?.seconds())
        });
        time.ok_or_else(|| ParseError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use crate::time::{MicroTime, Timestamp};

    #[test]
    fn the_last_second_of_the_year_9999_is_a_time() {
        let never = "9999-12-31T23:59:59Z";
        let time = Timestamp::from_object(never).unwrap();
        assert_eq!((time.to_string().as_str(), time.unix_seconds()), (never, 253_402_300_799));
        assert_eq!(never.parse(), Ok(time));
        assert_eq!(Timestamp::from_unix_seconds(253_402_300_799), Some(time));
        assert_eq!(Timestamp::from_unix_seconds(253_402_300_800), None);
        let micros = "9999-12-31T23:59:59.999999Z";
        assert_eq!(MicroTime::from_object(micros).unwrap().to_string(), micros);
    }
}
