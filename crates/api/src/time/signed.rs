//! Signed durations in Go's notation, as in flags: `1h30m`, `250ms`, `-1s`.

use std::time::Duration;

/// A duration that may be negative, unlike `std::time::Duration`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GoDuration {
    /// Whether the duration is negative.
    pub negative: bool,
    /// The absolute value.
    pub length: Duration,
}

/// Parses a duration.
///
/// # Errors
///
/// Go's error message for an invalid duration.
pub fn parse_duration(text: &str) -> Result<GoDuration, String> {
    let nanos = super::parse_go_duration(text).map_err(|error| error.to_string())?;
    Ok(GoDuration { negative: nanos < 0, length: Duration::from_nanos(nanos.unsigned_abs()) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_add_up() {
        for (text, milliseconds) in
            [("1m0s", 60_000), ("1h30m", 5_400_000), ("1.5s", 1500), ("0", 0)]
        {
            let parsed = parse_duration(text).unwrap();
            assert_eq!(
                (parsed.negative, parsed.length.as_millis()),
                (false, milliseconds),
                "{text}"
            );
        }
        assert!(parse_duration("-1s").unwrap().negative);
    }

    #[test]
    fn invalid_durations_are_quoted_in_errors() {
        assert_eq!(parse_duration("abc").unwrap_err(), "time: invalid duration \"abc\"");
        assert_eq!(parse_duration("").unwrap_err(), "time: invalid duration \"\"");
        assert_eq!(parse_duration("5").unwrap_err(), "time: missing unit in duration \"5\"");
        assert_eq!(
            parse_duration("5x").unwrap_err(),
            "time: unknown unit \"x\" in duration \"5x\""
        );
    }
}
