//! Durations in Go's notation, such as `1h30m` and `-250ms`.

use crate::quote::go_quote;

/// The magnitude of `i64::MIN`, which bounds every partial sum.
const MAGNITUDE_MAX: u64 = 1 << 63;

/// Why a string is not a duration. The messages are Go's, because clients see them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// A number is malformed, or the total exceeds about 292 years.
    #[error("time: invalid duration {}", go_quote(.0))]
    Invalid(String),
    /// A number has no unit.
    #[error("time: missing unit in duration {}", go_quote(.0))]
    MissingUnit(String),
    /// A unit is unknown. Holds the unit and the whole duration string.
    #[error("time: unknown unit {} in duration {}", go_quote(.0), go_quote(.1))]
    UnknownUnit(String, String),
}

/// Parses a duration into nanoseconds, like Go's `time.ParseDuration`.
///
/// # Errors
///
/// [`DurationError`] for the first problem in the text.
pub fn parse_go_duration(text: &str) -> Result<i64, DurationError> {
    let invalid = || DurationError::Invalid(text.to_owned());
    let mut rest = text.strip_prefix(['-', '+']).unwrap_or(text);
    if rest == "0" {
        return Ok(0);
    }

    let mut total = 0_u64;
    loop {
        let whole = take_while(&mut rest, |each| each.is_ascii_digit());
        let mut fraction = "";
        if let Some(after) = rest.strip_prefix('.') {
            rest = after;
            fraction = take_while(&mut rest, |each| each.is_ascii_digit());
        }
        if whole.is_empty() && fraction.is_empty() {
            return Err(invalid());
        }
        let whole = whole.bytes().try_fold(0, push_digit).ok_or_else(invalid)?;

        let unit: u64 = match take_while(&mut rest, |each| !each.is_ascii_digit() && each != '.') {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" => 1_000_000,
            "s" => 1_000_000_000,
            "m" => 60_000_000_000,
            "h" => 3_600_000_000_000,
            "" => return Err(DurationError::MissingUnit(text.to_owned())),
            unit => return Err(DurationError::UnknownUnit(unit.to_owned(), text.to_owned())),
        };

        let sum = whole.checked_mul(unit).and_then(|nanos| {
            nanos.checked_add(fraction_nanos(fraction, unit))?.checked_add(total)
        });
        total = sum.filter(|sum| *sum <= MAGNITUDE_MAX).ok_or_else(invalid)?;

        if rest.is_empty() {
            let sign = if text.starts_with('-') { -1 } else { 1 };
            return i64::try_from(sign * i128::from(total)).map_err(|_| invalid());
        }
    }
}

fn take_while<'t>(text: &mut &'t str, wanted: fn(char) -> bool) -> &'t str {
    let (taken, rest) = text.split_at(text.find(|each| !wanted(each)).unwrap_or(text.len()));
    *text = rest;
    taken
}

fn push_digit(number: u64, digit: u8) -> Option<u64> {
    let number = number.checked_mul(10)?.checked_add(u64::from(digit - b'0'))?;
    (number <= MAGNITUDE_MAX).then_some(number)
}

/// The digits after the point, in nanoseconds. Rounds as Go does: digits beyond 63 bits are
/// dropped, and the rest is scaled in floating point and truncated.
fn fraction_nanos(digits: &str, unit: u64) -> u64 {
    let mut number = 0;
    let mut scale = 1.0;
    for digit in digits.bytes() {
        let Some(longer) = push_digit(number, digit) else { break };
        number = longer;
        scale *= 10.0;
    }
    (number as f64 * (unit as f64 / scale)) as u64
}

/// Formats a duration like Go's `Duration.String`: `0s`, `7.142857ms` and `1m0.5s`.
#[must_use]
pub fn go_duration(duration: std::time::Duration) -> String {
    let nanos = duration.as_nanos();
    match nanos {
        0 => "0s".to_owned(),
        1..1_000 => format!("{nanos}ns"),
        1_000..1_000_000 => format!("{}µs", decimal(nanos, 3)),
        1_000_000..1_000_000_000 => format!("{}ms", decimal(nanos, 6)),
        _ => {
            let minutes = duration.as_secs() / 60;
            let rest = nanos % 60_000_000_000;
            let seconds = decimal(rest, 9);
            match (minutes / 60, minutes % 60) {
                (0, 0) => format!("{seconds}s"),
                (0, minutes) => format!("{minutes}m{seconds}s"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}s"),
            }
        }
    }
}

/// Formats `number` with its last `places` digits after the point, without trailing zeros.
fn decimal(number: u128, places: u32) -> String {
    let unit = 10_u128.pow(places);
    let digits = format!("{:0width$}", number % unit, width = places as usize);
    match digits.trim_end_matches('0') {
        "" => (number / unit).to_string(),
        digits => format!("{}.{digits}", number / unit),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_to_the_nanosecond() {
        for (text, nanos) in [
            ("-0", 0),
            ("+1h30m", 5_400_000_000_000),
            ("-1.5s", -1_500_000_000),
            (".5us1.µs1μs", 2_500),
            ("0.9ns0.9ns", 0),
            ("1.004s", 1_004_000_000),
            ("0.3333333333333333333333h", 1_200_000_000_000),
            ("9007199254740993ns", (1 << 53) + 1),
            ("2562047h47m16.854775807s", i64::MAX),
            ("-9223372036854775808ns", i64::MIN),
        ] {
            assert_eq!(parse_go_duration(text), Ok(nanos), "{text}");
        }
    }

    #[test]
    fn errors_have_the_messages_of_go() {
        let too_long = ["9223372036854775808ns", "2562048h", "99999999999999999999", "2562047h1h"];
        for text in ["", "-", "abc", ".s", "+-1s", " 1s", "1s."].into_iter().chain(too_long) {
            assert_eq!(parse_go_duration(text), Err(DurationError::Invalid(text.to_owned())));
        }
        for (text, message) in [
            ("x", r#"time: invalid duration "x""#),
            ("00", r#"time: missing unit in duration "00""#),
            ("1.2.3s", r#"time: missing unit in duration "1.2.3s""#),
            ("1h-5m", r#"time: unknown unit "h-" in duration "1h-5m""#),
        ] {
            assert_eq!(parse_go_duration(text).unwrap_err().to_string(), message);
        }
    }

    #[test]
    fn durations_are_written_as_go_does() {
        let cases: [(u64, &str); 15] = [
            (0, "0s"),
            (7, "7ns"),
            (951, "951ns"),
            (1_500, "1.5µs"),
            (1_784, "1.784µs"),
            (43_121, "43.121µs"),
            (2_000_000, "2ms"),
            (5_000_000, "5ms"),
            (7_142_857, "7.142857ms"),
            (2_000_000_000, "2s"),
            (2_034_891_463, "2.034891463s"),
            (60_500_000_000, "1m0.5s"),
            (90_500_000_000, "1m30.5s"),
            (60_000_000_000, "1m0s"),
            (3_600_000_000_000, "1h0m0s"),
        ];
        for (nanos, text) in cases {
            assert_eq!(go_duration(std::time::Duration::from_nanos(nanos)), text);
        }
    }
}
