//! Parses the time formats of log exports. A time without a zone is taken as UTC.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::RecordError;

/// The formats of the Azure portal in American English. A time that ends in upper-case `AM` or `PM`
/// is assumed to have the month first, which is wrong for a few locales, such as en-AE.
const MONTH_FIRST: [&str; 2] = ["%m/%d/%Y, %I:%M:%S%.f %p", "%m/%d/%Y %I:%M:%S%.f %p"];
/// The format of Kibana, and that of the Azure portal in locales with an unambiguous order of day
/// and month.
const OTHER_FORMATS: [&str; 2] = ["%b %d, %Y @ %H:%M:%S%.f", "%d.%m.%Y, %H:%M:%S%.f"];

/// Parses a time into microseconds since 1970. `field` names the value in an error.
pub(super) fn micros(text: &str, field: &'static str) -> Result<i64, RecordError> {
    match text.parse().ok().or_else(|| without_zone(text)) {
        Some(time) => Ok(time.as_microsecond()),
        None if text.contains('/') => Err(RecordError::Invalid(
            "time (the order of day and month is unknown; export times as ISO 8601)",
            text.to_owned(),
        )),
        None => Err(RecordError::Invalid(field, text.to_owned())),
    }
}

fn without_zone(text: &str) -> Option<Timestamp> {
    // Browsers put a no-break space before `AM` and `PM`.
    let text = text.replace(['\u{202f}', '\u{a0}'], " ");
    let formats = if text.ends_with('M') { MONTH_FIRST } else { OTHER_FORMATS };
    let formatted = || formats.iter().find_map(|format| DateTime::strptime(format, &text).ok());
    let time = text.parse().ok().filter(|_| text.contains(':')).or_else(formatted)?;
    Offset::UTC.to_timestamp(time).ok()
}
