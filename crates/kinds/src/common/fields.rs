//! Reads values by JSON pointer, for Table cells. A value that is absent, null or of another type
//! reads as the zero value, as it does in kube-apiserver's decoded objects.

use api::time::Timestamp;
use serde_json::{Map, Value};

/// Formats a duration like `3m47s` or `8d`. Upstream: `HumanDuration`.
#[must_use]
pub fn age(seconds: i64) -> String {
    let minutes = seconds / 60;
    let hours = seconds / 3600;
    let days = seconds / 86400;
    match seconds {
        ..=-2 => "<invalid>".to_owned(),
        -1 => "0s".to_owned(),
        0..120 => format!("{seconds}s"),
        120..600 => two_units(minutes, "m", seconds % 60, "s"),
        600..10_800 => format!("{minutes}m"),
        10_800..28_800 => two_units(hours, "h", minutes % 60, "m"),
        28_800..172_800 => format!("{hours}h"),
        172_800..691_200 => two_units(days, "d", hours % 24, "h"),
        691_200..63_072_000 => format!("{days}d"),
        63_072_000..252_288_000 => two_units(days / 365, "y", days % 365, "d"),
        // Go's `time.Duration` saturates at about 292 years.
        _ => format!("{}y", (days / 365).min(292)),
    }
}

fn two_units(large: i64, large_unit: &str, small: i64, small_unit: &str) -> String {
    if small == 0 {
        format!("{large}{large_unit}")
    } else {
        format!("{large}{large_unit}{small}{small_unit}")
    }
}

/// Like [`Value::pointer`], but without its allocation for each segment. The `~` escapes of JSON
/// pointers are not supported.
fn at<'a>(object: &'a Value, pointer: &str) -> Option<&'a Value> {
    debug_assert!(!pointer.contains('~'));
    pointer.split('/').skip(1).try_fold(object, |parent, step| match parent {
        Value::Object(fields) => api::json::find(fields, step),
        Value::Array(items) => items.get(step.parse::<usize>().ok()?),
        _ => None,
    })
}

/// The value at `pointer`, unless it is absent or null.
pub(crate) fn present<'a>(object: &'a Value, pointer: &str) -> Option<&'a Value> {
    at(object, pointer).filter(|value| !value.is_null())
}

/// The string at `pointer`, which may be empty.
pub(crate) fn optional<'a>(object: &'a Value, pointer: &str) -> Option<&'a str> {
    at(object, pointer)?.as_str()
}

pub(crate) fn string<'a>(object: &'a Value, pointer: &str) -> &'a str {
    optional(object, pointer).unwrap_or_default()
}

/// The string at `pointer`, or `other` if it is absent or empty.
pub(crate) fn string_or<'a>(object: &'a Value, pointer: &str, other: &'a str) -> &'a str {
    Some(string(object, pointer)).filter(|text| !text.is_empty()).unwrap_or(other)
}

pub(crate) fn integer(object: &Value, pointer: &str) -> i64 {
    at(object, pointer).and_then(Value::as_i64).unwrap_or(0)
}

pub(crate) fn boolean(object: &Value, pointer: &str) -> bool {
    at(object, pointer).and_then(Value::as_bool).unwrap_or(false)
}

pub(crate) fn list<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    at(object, pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

pub(crate) fn strings<'a>(object: &'a Value, pointer: &str) -> Vec<&'a str> {
    list(object, pointer).iter().filter_map(Value::as_str).collect()
}

pub(crate) fn map<'a>(object: &'a Value, pointer: &str) -> Option<&'a Map<String, Value>> {
    at(object, pointer)?.as_object()
}

/// The length of the list or map at `pointer`.
pub(crate) fn count(object: &Value, pointer: &str) -> usize {
    match at(object, pointer) {
        Some(Value::Array(elements)) => elements.len(),
        Some(Value::Object(fields)) => fields.len(),
        _ => 0,
    }
}

/// Looks up an annotation. A JSON pointer cannot be used, because keys may contain slashes.
pub(crate) fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    map(object, "/metadata/annotations")?.get(name)?.as_str()
}

pub(crate) fn is_terminating(object: &Value) -> bool {
    present(object, "/metadata/deletionTimestamp").is_some()
}

/// The first condition of a type in the list at `pointer`.
pub(crate) fn condition<'a>(
    object: &'a Value,
    pointer: &str,
    condition_type: &str,
) -> Option<&'a Value> {
    list(object, pointer).iter().find(|condition| string(condition, "/type") == condition_type)
}

/// Whether the first condition of a type in `status.conditions` is `True`.
pub(crate) fn holds(object: &Value, condition_type: &str) -> bool {
    condition(object, "/status/conditions", condition_type)
        .is_some_and(|condition| string(condition, "/status") == "True")
}

/// Formats an `IntOrString` or a quantity without quotes.
pub(crate) fn scalar(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// A quantity from a resource list; `0` if it is missing.
pub(crate) fn quantity(resources: Option<&Map<String, Value>>, name: &str) -> String {
    resources
        .and_then(|resources| resources.get(name))
        .filter(|value| !value.is_null())
        .map_or_else(|| "0".to_owned(), scalar)
}

pub(crate) fn time(object: &Value, pointer: &str) -> Option<Timestamp> {
    optional(object, pointer)?.parse().ok()
}

/// The age of a timestamp, or `<unknown>`. Upstream: `translateTimestampSince`.
#[must_use]
pub fn elapsed(time: Option<Timestamp>, now: Timestamp) -> String {
    time.map_or_else(
        || "<unknown>".to_owned(),
        |time| age(now.unix_seconds().saturating_sub(time.unix_seconds())),
    )
}

/// The age of the timestamp at `pointer`.
pub(crate) fn since(object: &Value, pointer: &str, now: Timestamp) -> String {
    elapsed(time(object, pointer), now)
}

/// The Name cell.
pub(crate) fn name(object: &Value) -> Value {
    text(object, "/metadata/name")
}

/// [`string`] as a cell.
pub(crate) fn text(object: &Value, pointer: &str) -> Value {
    string(object, pointer).into()
}

/// [`string_or`] as a cell.
pub(crate) fn text_or(object: &Value, pointer: &str, other: &str) -> Value {
    string_or(object, pointer, other).into()
}

/// The string at `pointer` as a cell, even if it is empty; `other` if it is absent.
pub(crate) fn optional_or(object: &Value, pointer: &str, other: &str) -> Value {
    optional(object, pointer).unwrap_or(other).into()
}

/// [`integer`] as a cell.
pub(crate) fn number(object: &Value, pointer: &str) -> Value {
    integer(object, pointer).into()
}

/// [`boolean`] as a cell.
pub(crate) fn flag(object: &Value, pointer: &str) -> Value {
    boolean(object, pointer).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_are_written_in_at_most_two_units() {
        for (seconds, text) in [
            (-5, "<invalid>"),
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (227, "3m47s"),
            (600, "10m"),
            (10_800, "3h"),
            (10_860, "3h1m"),
            (172_799, "47h"),
            (172_800, "2d"),
            (176_400, "2d1h"),
            (700_000, "8d"),
            (63_158_400, "2y1d"),
            (315_360_000, "10y"),
        ] {
            assert_eq!(age(seconds), text, "{seconds}");
        }
    }
}
