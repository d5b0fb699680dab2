//! Timestamp and duration functions.

use api::time::{UtcTime, parse_go_duration};
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use super::convert::unreadable;
use super::{Evaluated, mismatch};
use crate::cel::eval::EvalError;
use crate::cel::moment::Moment;
use crate::cel::value::Value;

const SECOND: i64 = 1_000_000_000;
/// The first second of the year 1.
const SECOND_MIN: i64 = -62_135_596_800;

pub(in crate::cel) fn duration<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Duration(nanos)] => Ok(Value::Duration(*nanos)),
        [Value::Text(text)] => parse_go_duration(text)
            .map(Value::Duration)
            .map_err(|_| unreadable("google.protobuf.Duration")),
        _ => mismatch(),
    }
}

pub(in crate::cel) fn timestamp<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    match args {
        [Value::Timestamp(moment)] => Ok(Value::Timestamp(*moment)),
        [Value::Text(text)] => {
            in_range(Moment::parse(text).ok_or_else(|| unreadable("google.protobuf.Timestamp"))?)
        }
        [Value::Int(seconds)] => in_range(
            UtcTime::from_unix(SignedDuration::from_secs(*seconds)).ok_or_else(overflow)?.into(),
        ),
        _ => mismatch(),
    }
}

fn overflow() -> EvalError {
    EvalError::message("timestamp overflow")
}

/// Rejects timestamps before the year 1.
fn in_range<'v>(moment: Moment) -> Evaluated<'v> {
    let is_known = moment.utc.unix_seconds() >= SECOND_MIN;
    if is_known { Ok(Value::Timestamp(moment)) } else { Err(overflow()) }
}

/// The civil time of a timestamp, in UTC or in the given time zone.
fn civil_time(args: &[Value<'_>]) -> Result<DateTime, EvalError> {
    match args {
        [Value::Timestamp(moment)] => Ok(moment.utc.civil()),
        [Value::Timestamp(moment), Value::Text(zone)] => {
            // jiff's timestamps do not reach the end of the year 9999. Beyond their range, use the
            // zone's last known offset.
            let known = Timestamp::from_second(moment.utc.unix_seconds()).unwrap_or(Timestamp::MAX);
            let offset = time_zone(zone)?.to_offset(known).seconds();
            let local = moment.utc.checked_add(SignedDuration::from_secs(offset.into()));
            local.map(UtcTime::civil).ok_or_else(overflow)
        }
        _ => Err(EvalError::NoSuchOverload),
    }
}

/// Parses a time zone name such as `Europe/Berlin`, or an offset such as `+01:00`.
fn time_zone(name: &str) -> Result<TimeZone, EvalError> {
    let unknown = || EvalError::message(format!("unknown time zone {name}"));
    let Some((hours, minutes)) = name.split_once(':') else {
        return TimeZone::get(name).map_err(|_| unknown());
    };
    let (sign, hours) = match hours.strip_prefix('-') {
        Some(hours) => (-1, hours),
        None => (1, hours.strip_prefix('+').unwrap_or(hours)),
    };
    let parsed = hours.parse::<i32>().ok().zip(minutes.parse::<i32>().ok());
    let (hours, minutes) = parsed.ok_or_else(unknown)?;
    let seconds = sign * (i64::from(hours) * 3600 + i64::from(minutes) * 60);
    let offset = i32::try_from(seconds).ok().and_then(|seconds| Offset::from_seconds(seconds).ok());
    offset.map(TimeZone::fixed).ok_or_else(unknown)
}

fn part<'v>(args: &[Value<'v>], of: fn(&DateTime) -> i64) -> Evaluated<'v> {
    civil_time(args).map(|time| Value::Int(of(&time)))
}

pub(super) fn full_year<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |time| time.year().into())
}

/// The month, zero-based.
pub(super) fn month<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |time| i64::from(time.month()) - 1)
}

/// The day of the month, one-based.
pub(super) fn date<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |time| time.day().into())
}

/// The day of the month, zero-based.
pub(super) fn day_of_month<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |time| i64::from(time.day()) - 1)
}

/// The day of the year, zero-based.
pub(super) fn day_of_year<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |time| i64::from(time.day_of_year()) - 1)
}

/// The day of the week, where Sunday is 0.
pub(super) fn day_of_week<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part(args, |time| time.weekday().to_sunday_zero_offset().into())
}

fn part_or_whole<'v>(args: &[Value<'v>], of: fn(&DateTime) -> i64, unit: i64) -> Evaluated<'v> {
    match args {
        [Value::Duration(nanos)] => Ok(Value::Int(nanos / unit)),
        _ => part(args, of),
    }
}

pub(super) fn hours<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part_or_whole(args, |time| time.hour().into(), 3600 * SECOND)
}

pub(super) fn minutes<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part_or_whole(args, |time| time.minute().into(), 60 * SECOND)
}

pub(super) fn seconds<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part_or_whole(args, |time| time.second().into(), SECOND)
}

pub(super) fn milliseconds<'v>(args: &[Value<'v>]) -> Evaluated<'v> {
    part_or_whole(args, |time| time.millisecond().into(), SECOND / 1000)
}
