//! Parses numbers and booleans as Go's `strconv` does, with its error messages.

use crate::quote::go_quote;

/// Parses a boolean like `strconv.ParseBool`, which also accepts forms such as `1`, `t` and `TRUE`.
///
/// # Errors
///
/// Go's error message, if the text is not a boolean.
pub fn parse_bool(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Ok(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Ok(false),
        other => Err(format!("strconv.ParseBool: parsing {}: invalid syntax", go_quote(other))),
    }
}

/// Parses a signed 64-bit integer.
///
/// # Errors
///
/// Go's error message, if the text is not an integer or is out of range.
pub fn parse_int(text: &str) -> Result<i64, String> {
    text.parse::<i64>().map_err(|error| number_error("ParseInt", text, &error))
}

/// Parses an unsigned 64-bit integer. As in Go, a leading `+` is invalid.
///
/// # Errors
///
/// Go's error message, if the text is not an unsigned integer or is out of range.
pub fn parse_uint(text: &str) -> Result<u64, String> {
    let parsed = if text.starts_with('+') { "+".parse::<u64>() } else { text.parse::<u64>() };
    parsed.map_err(|error| number_error("ParseUint", text, &error))
}

fn number_error(function: &str, text: &str, error: &std::num::ParseIntError) -> String {
    use std::num::IntErrorKind::{NegOverflow, PosOverflow};
    let what = match error.kind() {
        PosOverflow | NegOverflow => "value out of range",
        _ => "invalid syntax",
    };
    format!("strconv.{function}: parsing {}: {what}", go_quote(text))
}
