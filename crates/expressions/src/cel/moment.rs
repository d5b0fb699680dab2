//! A timestamp of CEL.

use std::fmt;

use api::time::UtcTime;
use jiff::SignedDuration;
use jiff::fmt::temporal::Pieces;

/// A point in time. As in Go, its UTC offset affects only how it is printed.
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// The instant, which comparisons and arithmetic use.
    pub utc: UtcTime,
    pub(super) offset_seconds: i32,
}

impl Moment {
    /// Parses an RFC 3339 timestamp.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let offset_seconds = Pieces::parse(text).ok()?.to_numeric_offset()?.seconds();
        Some(Self { utc: text.parse().ok()?, offset_seconds })
    }
}

impl From<UtcTime> for Moment {
    fn from(utc: UtcTime) -> Self {
        Self { utc, offset_seconds: 0 }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let local = self.utc.checked_add(SignedDuration::from_secs(self.offset_seconds.into()));
        let Some(local) = local.filter(|_| self.offset_seconds != 0) else {
            return self.utc.fmt(f);
        };
        let sign = if self.offset_seconds < 0 { '-' } else { '+' };
        let minutes = self.offset_seconds.abs() / 60;
        write!(f, "{}{sign}{:02}:{:02}", local.civil(), minutes / 60, minutes % 60)
    }
}
