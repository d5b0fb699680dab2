//! Compares two responses, and reports only the fields in which they differ.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;
use similar::{ChangeTag, TextDiff};

use crate::normalise::compile;

/// The fields of `/version` in which two builds of one minor version differ.
const BUILD_FIELDS: [&str; 6] =
    ["gitCommit", "gitTreeState", "gitVersion", "goVersion", "platform", "/platform"];

static PRINTED_VERSION: LazyLock<Regex> =
    LazyLock::new(|| compile(r"(Server Version: v1\.\d+)\S*"));

/// The expected and the actual values of the fields that differ, one per line with its JSON
/// pointer. `None` if the responses agree. Details of the server's build are not compared.
pub(super) fn differing_values(expected: &Value, actual: &Value) -> Option<(String, String)> {
    let mut sides = Sides::default();
    sides.compare("", Some(&without_build_details(expected)), Some(&without_build_details(actual)));
    (!sides.expected.is_empty()).then(|| (sides.expected.join("\n"), sides.actual.join("\n")))
}

/// Masks Go pointers. Up to 1.33 some error messages print them, and they differ in every process.
pub(super) fn without_pointers(response: &Value) -> Value {
    static POINTER: LazyLock<Regex> = LazyLock::new(|| compile(r"\)\(0x[0-9a-f]{6,}\)"));
    let text = response.to_string();
    serde_json::from_str(&POINTER.replace_all(&text, ")(<pointer>)")).unwrap_or_default()
}

fn without_build_details(response: &Value) -> Value {
    let mut response = without_pointers(response);
    if let Some(Value::Object(body)) = response.get_mut("json") {
        for (name, value) in body {
            if BUILD_FIELDS.contains(&name.as_str()) && value.is_string() {
                *value = "<build>".into();
            }
        }
    }
    if let Some(Value::String(printed)) = response.get_mut("stdout") {
        *printed = PRINTED_VERSION.replace(printed, "$1").into_owned();
    }
    response
}

#[derive(Default)]
struct Sides {
    expected: Vec<String>,
    actual: Vec<String>,
}

impl Sides {
    fn compare(&mut self, at: &str, expected: Option<&Value>, actual: Option<&Value>) {
        match (expected, actual) {
            _ if expected == actual => {}
            (Some(Value::Object(expected)), Some(Value::Object(actual))) => {
                let added = actual.keys().filter(|name| !expected.contains_key(*name));
                for name in expected.keys().chain(added) {
                    // If the step has a `select`, the keys are JSON pointers, with a leading slash.
                    let at = format!("{at}/{}", name.trim_start_matches('/'));
                    self.compare(&at, expected.get(name), actual.get(name));
                }
            }
            (Some(Value::Array(expected)), Some(Value::Array(actual))) => {
                for index in 0..expected.len().max(actual.len()) {
                    self.compare(&format!("{at}/{index}"), expected.get(index), actual.get(index));
                }
            }
            (Some(Value::String(expected)), Some(Value::String(actual)))
                if expected.contains('\n') || actual.contains('\n') =>
            {
                self.compare_lines(at, expected, actual);
            }
            _ => {
                let show = |value: Option<&Value>| match value {
                    Some(value) => format!("{at} = {value}"),
                    None => format!("{at} is absent"),
                };
                self.expected.push(show(expected));
                self.actual.push(show(actual));
            }
        }
    }

    fn compare_lines(&mut self, at: &str, expected: &str, actual: &str) {
        let diff = TextDiff::from_lines(expected, actual);
        let sides =
            [(ChangeTag::Delete, &mut self.expected), (ChangeTag::Insert, &mut self.actual)];
        for (tag, side) in sides {
            let before = side.len();
            let own = diff.iter_all_changes().filter(|change| change.tag() == tag);
            side.extend(own.map(|change| format!("{at} has the line {:?}", change.value())));
            if side.len() == before {
                side.push(format!("{at} has no such line"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_places_that_differ_are_shown() {
        let expected = json!({"status": 429, "json": {"same": 1, "items": [1, 2]}});
        let actual = json!({"status": 200, "json": {"same": 1, "items": [1], "/new": null}});
        let (expected, actual) = differing_values(&expected, &actual).unwrap();
        assert_eq!(expected, "/status = 429\n/json/items/1 = 2\n/json/new is absent");
        assert_eq!(actual, "/status = 200\n/json/items/1 is absent\n/json/new = null");
    }

    #[test]
    fn builds_of_one_minor_version_agree() {
        let response = |version: &str| json!({"json": {"gitVersion": version}, "stdout": format!("Server Version: {version}")});
        assert_eq!(differing_values(&response("v1.34.3"), &response("v1.34.9+own")), None);
        assert!(differing_values(&response("v1.34.3"), &response("v1.35.3")).is_some());
    }

    #[test]
    fn a_text_is_compared_by_line() {
        let (expected, actual) =
            differing_values(&json!({"text": "a\nb\n"}), &json!({"text": "a\n"})).unwrap();
        assert_eq!(expected, "/text has the line \"b\\n\"");
        assert_eq!(actual, "/text has no such line");
    }
}
