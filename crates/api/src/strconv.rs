//! Parses numbers and booleans as Go's `strconv` does, with its error messages.

use crate::quote::go_quote;

/// `true`, `false` and their short forms.
///
/// # Errors
///
/// Go's message.
pub fn parse_bool(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Ok(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Ok(false),
        other => Err(format!("strconv.ParseBool: parsing {}: invalid syntax", go_quote(other))),
    }
}

/// Parses a signed number of 64 bits.
///
/// # Errors
///
/// Go's message.
pub fn parse_int(text: &str) -> Result<i64, String> {
    text.parse::<i64>().map_err(|error| number_error("ParseInt", text, &error))
}

/// Parses an unsigned number of 64 bits.
///
/// # Errors
///
/// Go's message.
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
