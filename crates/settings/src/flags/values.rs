//! Parses flag values, with the syntax and error messages of kube-apiserver's flag library.

use std::net::IpAddr;

use api::quote::go_quote;
use api::strconv::parse_int;

/// Parses an integer in Go's syntax: `0x10`, `0o20`, `0b1`, `1_000`. Unlike in Go, `020` is decimal
/// and not octal, because released versions of this server read it that way.
pub fn integer(text: &str) -> Result<i64, String> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    let (digits, radix) = [("0x", 16), ("0o", 8), ("0b", 2)]
        .into_iter()
        .find_map(|(prefix, radix)| Some((unsigned.strip_prefix(prefix)?, radix)))
        .map(|(digits, radix)| (digits.strip_prefix('_').unwrap_or(digits), radix))
        .unwrap_or((&unsigned, 10));
    let is_digits = |group: &str| !group.is_empty() && group.chars().all(|it| it.is_digit(radix));
    let sign = if text.starts_with('-') { "-" } else { "" };
    let number = i64::from_str_radix(&format!("{sign}{}", digits.replace('_', "")), radix).ok();
    number.filter(|_| digits.split('_').all(is_digits)).map_or_else(|| parse_int(text), Ok)
}

/// Whether a leading zero makes Go reject an integer, or read another value than [`integer`] does.
pub(super) fn looks_octal(text: &str) -> bool {
    let unsigned = text.trim_start_matches(['+', '-']).replace('_', "");
    unsigned.starts_with('0') && unsigned.parse::<u64>().is_ok_and(|number| number > 7)
}

/// Splits a list at commas. An item in double quotes may contain commas, and loses its quotes.
///
/// A blank quoted item such as `""` keeps its quotes. Without them it would be dropped later, and
/// the resulting empty list might allow everything.
pub(super) fn items(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest?;
        let quoted = text.strip_prefix('"').and_then(|text| text.split_once('"'));
        let (item, after) = quoted
            .filter(|(_, after)| after.is_empty() || after.starts_with(','))
            .filter(|(item, _)| !item.trim().is_empty())
            .unwrap_or_else(|| text.split_at(text.find(',').unwrap_or(text.len())));
        rest = after.strip_prefix(',');
        Some(item)
    })
}

pub(super) fn float(text: &str) -> Result<f64, String> {
    let quoted = go_quote(text);
    text.parse().map_err(|_| format!("strconv.ParseFloat: parsing {quoted}: invalid syntax"))
}

pub(super) fn address(text: &str) -> Result<IpAddr, String> {
    text.trim().parse().map_err(|_| format!("failed to parse IP: {}", go_quote(text)))
}
