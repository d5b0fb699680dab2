//! Computes the scheduled times of a CronJob.
//!
//! The `croner` crate finds the times, but its cron syntax differs from Kubernetes'. So schedules
//! are parsed by the parser that validates them, and passed to `croner` as plain lists of numbers.

use api::json::Fields;
use croner::Cron;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use kinds::groups::{CronField, Schedule};
use serde_json::Value;

use crate::Millis;

const MONTH_DAYS: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

pub(crate) enum CronSchedule {
    Every(Millis),
    Calendar(Box<Cron>, TimeZone),
}

impl CronSchedule {
    /// Parses a CronJob's schedule and time zone. Returns `None` if they are invalid or never
    /// match.
    pub(crate) fn of(spec: &Value) -> Option<Self> {
        let zone = zone_of(spec)?;
        Some(match Schedule::parse(spec.text("schedule")).ok()? {
            Schedule::Every(nanos) => Self::Every((nanos / 1_000_000_000).max(1) * 1000),
            Schedule::Fields(fields) => {
                Self::Calendar(Box::new(croner_pattern(fields)?.parse().ok()?), zone)
            }
        })
    }

    /// The last scheduled time up to `now`, and the next one. Intervals count from `since`. The
    /// cost does not depend on how many times were missed.
    pub(crate) fn previous_and_next(&self, since: Millis, now: Millis) -> Option<(Millis, Millis)> {
        match self {
            Self::Every(interval) => {
                let last = since + (now - since).max(0) / interval * interval;
                Some((last, last + interval))
            }
            Self::Calendar(cron, zone) => {
                let now = Timestamp::from_second(now / 1000).ok()?;
                let now = jiff::ZonedDateTime::new(now, zone.clone());
                let last = cron.find_previous_occurrence(&now, true).ok()?;
                let next = cron.find_next_occurrence(&now, false).ok()?;
                Some((last.timestamp().as_millisecond(), next.timestamp().as_millisecond()))
            }
        }
    }
}

fn zone_of(spec: &Value) -> Option<TimeZone> {
    spec["timeZone"].as_str().map_or(Ok(TimeZone::UTC), TimeZone::get).ok()
}

/// Formats a time as RFC 3339 in the CronJob's `spec.timeZone`.
pub(crate) fn local_time(spec: &Value, time: Millis) -> Option<String> {
    let time = Timestamp::from_second(time / 1000).ok()?;
    let offset = zone_of(spec)?.to_offset(time);
    Some(time.display_with_offset(offset).to_string().replace("+00:00", "Z"))
}

/// The schedule in `croner`'s syntax. `None` for a date such as 30 February, for which `croner`
/// would search thousands of years.
fn croner_pattern([minutes, hours, days, months, weekdays]: [CronField; 5]) -> Option<String> {
    let list = |field: CronField| {
        let values: Vec<_> = field.values().map(|value| value.to_string()).collect();
        (!values.is_empty()).then(|| values.join(","))
    };
    let longest = months.values().map(|month| MONTH_DAYS[month as usize - 1]).max()?;
    let by_date = list(days).filter(|_| !days.is_star && days.values().any(|day| day <= longest));
    let by_weekday = list(weekdays).filter(|_| !weekdays.is_star);
    if by_date.is_none() && by_weekday.is_none() && !(days.is_star && weekdays.is_star) {
        return None;
    }
    let [days, weekdays] = [by_date, by_weekday].map(|it| it.unwrap_or_else(|| "*".to_owned()));
    // Write the seconds as `*/60` instead of `0`. `croner` then handles daylight saving time as
    // Kubernetes does: a job does not run in a skipped hour, and runs twice in a repeated hour.
    Some(format!("*/60 {} {} {days} {} {weekdays}", list(minutes)?, list(hours)?, list(months)?))
}
