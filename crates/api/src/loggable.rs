//! Says which field of an object is at fault, in words that a log may show.
//!
//! A slip in YAML turns a part of a value into a key: `{value: a,b}` has the key `b`. So a path
//! shows only keys that look like names. The keys are judged in the object itself, because a joined
//! path does not tell where they begin and end.
//!
//! `validate` and `--load` print this wording in place of a message that may quote too much. They
//! check a Secret's keys beforehand, so `shown_path` and `shown_problem` treat it like any object.

use serde_json::Value;

use crate::decode::{Mismatch, check};
use crate::schema::TypeDef;
use crate::status::{Cause, GroupResource};

/// Stands for a key or a name that may be a value.
pub const HIDDEN: &str = "<hidden>";
/// Stands for a message that [`may_hold_password`], and has no wording for the log.
pub const HIDDEN_MESSAGE: &str = "the message is not shown, as it may quote a password";
const HIDDEN_FIELD: &str = "unknown or duplicate field (not shown, as it may be part of a value)";

const FIELD_OF_LARGE_BODY: &str = "unknown or duplicate field (not named in a body above 1 MiB)";
/// A description needs another parsed copy of the body, which can take 30 times its size.
const DESCRIBED_BYTES_MAX: usize = 1 << 20;
const NAME_CHARACTERS_MAX: usize = 63;
/// Validation cuts long keys in its paths, so only this many bytes of a key are compared.
const COMPARED_BYTES_MAX: usize = 256;
/// How many fields the cause of a refusal names.
const LISTED_FIELDS_MAX: usize = 5;
/// A rule can be long, such as a list of supported values, and must leave room for other fields.
const RULE_CHARACTERS_MAX: usize = 400;
/// How many fields are looked up for one request. Each look-up can read all keys of the object.
const LOOK_UPS_MAX: usize = 20;

/// The warning about an unknown or duplicate field.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldWarning {
    /// The text for the client.
    pub text: String,
    /// The text for the log.
    pub loggable: String,
}

/// Whether a request's body is small enough to be parsed or copied again for the log.
#[must_use]
pub fn is_described(body_bytes: usize) -> bool {
    body_bytes <= DESCRIBED_BYTES_MAX
}

/// Pairs each strict decoding problem with its text for the log. `object` returns the document that
/// has the problems, and is called only if there are any.
pub fn field_warnings(
    type_def: &TypeDef,
    problems: Vec<String>,
    body_bytes: usize,
    object: impl FnOnce() -> Value,
) -> Vec<FieldWarning> {
    if problems.is_empty() || !is_described(body_bytes) {
        let unnamed = |text| FieldWarning { text, loggable: FIELD_OF_LARGE_BODY.to_owned() };
        return problems.into_iter().map(unnamed).collect();
    }

    let object = object();
    let warnings = problems.into_iter().enumerate().map(|(index, text)| {
        // A wrongly indented line of a Secret's value becomes a field.
        let may_be_named = index < LOOK_UPS_MAX && !is_secret(type_def);
        let loggable = may_be_named.then(|| reworded_problem(&text, &object)).flatten();
        FieldWarning { text, loggable: loggable.unwrap_or_else(|| HIDDEN_FIELD.to_owned()) }
    });
    warnings.collect()
}

/// The cause of a refusal under `fieldValidation=Strict`.
#[must_use]
pub fn strict_failure(warnings: Vec<FieldWarning>) -> String {
    list(warnings.into_iter().map(|warning| warning.loggable))
}

/// The cause of a refusal of `object`, which did not decode.
pub fn decoding_failure(
    type_def: &TypeDef,
    body_bytes: usize,
    object: impl FnOnce() -> Value,
) -> String {
    if !is_described(body_bytes) {
        return "the body does not decode (no field is named in a body above 1 MiB)".to_owned();
    }
    shown_mismatch(type_def, &object()).unwrap_or_else(|| "the body does not decode".to_owned())
}

/// The field of `object` that does not fit its type, and what was expected.
#[must_use]
pub fn shown_mismatch(type_def: &TypeDef, object: &Value) -> Option<String> {
    problems_or_mismatch(type_def, object).err()
}

/// A strict decoding problem of `object`, without the keys that may be values.
#[must_use]
pub fn shown_problem(problem: &str, object: &Value) -> String {
    reworded_problem(problem, object).unwrap_or_else(|| HIDDEN_FIELD.to_owned())
}

/// What a field needs in place of the value that did not decode.
#[must_use]
pub fn expectation(mismatch: &Mismatch) -> String {
    let expected = match mismatch {
        Mismatch::Type { plainly, .. } => plainly,
        Mismatch::Bytes(_) => "base64",
        Mismatch::Quantity(_) => "a quantity, such as 500m or 2Gi",
        Mismatch::Time(_) => "a time in RFC 3339",
    };
    format!("expected {expected}")
}

/// Whether `text` has a part of a URL, whose user may have a password. No more is tried, because a
/// password need not be escaped properly, and YAML can split it at a comma.
#[must_use]
pub fn may_hold_password(text: &str) -> bool {
    text.contains('@') || text.contains("://")
}

/// Whether `path` ends in a map's key that may be a part of a value, as in `data[pa!ss]`.
#[must_use]
pub fn ends_in_hidden_key(path: &str) -> bool {
    let key = path.strip_suffix(']').and_then(|rest| rest.rsplit_once('['));
    key.is_some_and(|(_, key)| shown_name(key) != key)
}

/// The cause of a failed apply, if `applied` has an unknown field or one of the wrong type.
#[must_use]
pub fn apply_failure(type_def: &TypeDef, body_bytes: usize, applied: &Value) -> Option<String> {
    if !is_described(body_bytes) {
        return Some("the apply has failed (no field is named in a body above 1 MiB)".to_owned());
    }
    match problems_or_mismatch(type_def, applied) {
        Ok(problems) if problems.is_empty() => None,
        Ok(problems) => {
            Some(strict_failure(field_warnings(type_def, problems, body_bytes, || applied.clone())))
        }
        Err(mismatch) => Some(mismatch),
    }
}

/// Lists the fields, reasons and broken rules of an invalid object. `object` is null if it is not at hand.
pub(crate) fn invalid_fields(kind: GroupResource<'_>, causes: &[Cause], object: &Value) -> String {
    let is_secret = kind.group.is_empty() && matches!(kind.resource, "Secret" | "secrets");
    let described = |Cause { field, reason, rule, .. }: &Cause| {
        let field = logged_path(field, object, is_secret);
        format!("{field}: {}", reason_and_rule(reason, &format!("{rule:.RULE_CHARACTERS_MAX$}")))
    };
    list(causes.iter().take(LOOK_UPS_MAX).map(described))
}

/// The wording of a validation error after its field. `rule` may be empty.
#[must_use]
pub fn reason_and_rule(reason: &str, rule: &str) -> String {
    if rule.is_empty() { reason.to_owned() } else { format!("{reason}: {rule}") }
}

/// `name` itself, unless it looks like a value that was given in place of a name, as a password
/// can be given for the name of its Secret.
#[must_use]
pub fn shown_name(name: &str) -> &str {
    let is_name = name.chars().all(|character| character == ' ' || is_name_character(character));
    if is_name { name } else { HIDDEN }
}

/// Joins the first distinct items.
fn list(items: impl Iterator<Item = String>) -> String {
    let mut listed = Vec::new();
    for item in items {
        if listed.contains(&item) {
            continue;
        }
        if listed.len() == LISTED_FIELDS_MAX {
            listed.push("and more".to_owned());
            break;
        }
        listed.push(item);
    }
    listed.join(", ")
}

fn is_secret(type_def: &TypeDef) -> bool {
    type_def.openapi_name == "io.k8s.api.core.v1.Secret"
}

fn is_plain_name(name: &str) -> bool {
    name.chars().nth(NAME_CHARACTERS_MAX).is_none() && name.chars().all(is_name_character)
}

fn is_name_character(character: char) -> bool {
    character.is_alphanumeric() || "-_./".contains(character)
}

/// Whether the key `name` may be what a comma has left of a value: it has no value of its own, or
/// stands beside a `value`.
fn may_continue_value(owner: &Value, name: &str) -> bool {
    name != "value" && (owner.get(name).is_none_or(Value::is_null) || owner.get("value").is_some())
}

/// The strict decoding problems of `object`, or else the field that does not fit and what it needs.
fn problems_or_mismatch(type_def: &TypeDef, object: &Value) -> Result<Vec<String>, String> {
    check(type_def, object.clone().into()).map_err(|(path, mismatch)| {
        match logged_path(&path, object, is_secret(type_def)).as_str() {
            "" => expectation(&mismatch),
            path => format!("{path}: {}", expectation(&mismatch)),
        }
    })
}

/// Reads `unknown field "a.b"`, `duplicate field "a.b"` or `line 3: key "b" already set in map`,
/// and hides the names that may be values. `None` for any other text.
fn reworded_problem(problem: &str, object: &Value) -> Option<String> {
    if let Some(repeated) = problem.strip_suffix("\" already set in map") {
        let (line, key) = repeated.split_once(": key \"")?;
        let is_name = is_plain_name(key) && !may_continue_any_value(object, key);
        let key = if is_name { key } else { HIDDEN };
        return Some(format!("{line}: key \"{key}\" already set in map"));
    }

    let (kind, path) = problem.strip_suffix('"')?.split_once(" field \"")?;
    let path = match follow(path, object) {
        (start, PathEnd::Found(owner)) if !may_continue_value(owner, &path[start..]) => {
            path.to_owned()
        }
        (start, _) => hide_from(path, start),
    };
    Some(format!("{kind} field \"{path}\""))
}

fn may_continue_any_value(node: &Value, key: &str) -> bool {
    match node {
        Value::Object(members) => {
            (members.contains_key(key) && may_continue_value(node, key))
                || members.values().any(|member| may_continue_any_value(member, key))
        }
        Value::Array(items) => items.iter().any(|item| may_continue_any_value(item, key)),
        _ => false,
    }
}

/// Like [`shown_path`], but any key of a Secret's data may be a value.
fn logged_path(path: &str, object: &Value, is_secret: bool) -> String {
    match path.split(['.', '[']).next() {
        Some(first @ ("data" | "stringData")) if is_secret => first.to_owned(),
        _ => shown_path(path, object),
    }
}

/// `path` up to its first key that may be a value.
#[must_use]
pub fn shown_path(path: &str, object: &Value) -> String {
    if path == "<nil>" {
        return path.to_owned();
    }

    let hidden = match follow(path, object) {
        (_, PathEnd::Found(_)) => None,
        (start, PathEnd::NoName) => Some(start),
        (start, PathEnd::Missing) => first_odd_part(&path[start..]).map(|offset| start + offset),
    };
    hidden.map_or_else(|| path.to_owned(), |start| hide_from(path, start))
}

/// Judges a path that the object does not have, such as that of a required field. Returns where the
/// first part that is not a plain name begins.
fn first_odd_part(path: &str) -> Option<usize> {
    let mut start = 0;
    for part in path.split('[') {
        let (key, names) = part.split_once(']').unwrap_or(("", part));
        if !is_plain_name(key) || !names.split('.').all(is_plain_name) {
            return Some(start);
        }
        start += part.len() + 1;
    }
    None
}

fn hide_from(path: &str, start: usize) -> String {
    let shown = &path[..start];
    let bracket = if shown.ends_with('[') { "]" } else { "" };
    format!("{shown}{HIDDEN}{bracket}")
}

/// How following a path through an object ends.
enum PathEnd<'v> {
    /// All keys are plain names. Holds the owner of the last key.
    Found(&'v Value),
    /// At a key that is not a plain name, or that may be a part of a password.
    NoName,
    /// At a step that the object does not have.
    Missing,
}

/// Follows `path`, in which a key follows a dot or stands in brackets. Also returns the offset of
/// the step at which it ends.
fn follow<'v>(path: &str, object: &'v Value) -> (usize, PathEnd<'v>) {
    let mut node = object;
    let mut start = 0;
    loop {
        let rest = &path[start..];
        let step = match node {
            Value::Object(members) => {
                let matching = members.iter().filter(|(key, _)| begins_with_key(rest, key));
                matching.max_by_key(|(key, _)| key.len()).map(|(key, child)| (key.as_str(), child))
            }
            Value::Array(items) => rest
                .split_once(']')
                .and_then(|(index, _)| Some((index, items.get(index.parse::<usize>().ok()?)?))),
            _ => None,
        };
        let Some((key, child)) = step else { return (start, PathEnd::Missing) };
        if !is_plain_name(key) {
            return (start, PathEnd::NoName);
        }

        let after = &rest[key.len()..];
        let after = after.strip_prefix(']').unwrap_or(after);
        if after.is_empty() {
            // Commas can split a URL's password into several keys, of which the last has the `@`.
            let is_split =
                node.as_object().is_some_and(|map| map.keys().any(|it| it.contains('@')));
            return (start, if is_split { PathEnd::NoName } else { PathEnd::Found(node) });
        }
        start = path.len() - after.strip_prefix(['.', '[']).unwrap_or(after).len();
        node = child;
    }
}

fn begins_with_key(path: &str, key: &str) -> bool {
    if key.len() > COMPARED_BYTES_MAX {
        return path.starts_with(&key[..key.floor_char_boundary(COMPARED_BYTES_MAX)]);
    }
    path.strip_prefix(key)
        .is_some_and(|after| after.is_empty() || after.starts_with(['.', '[', ']']))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::schema::Described as _;

    #[test]
    fn a_key_is_judged_whole_although_it_has_dots_and_brackets() {
        let long = ["é"; 33].join(".");
        let object = json!({ "m": { "a": { "b": 1 }, "a.b@c": 1, "x].y[z": 1, "é.io/b": [{}],
            long.clone(): 1 } });
        for (path, shown) in [
            ("m.a.b", "m.a.b"),
            ("m[é.io/b][0].required", "m[é.io/b][0].required"),
            ("m.a.b@c", "m.<hidden>"),
            ("m[x].y[z]", "m[<hidden>]"),
            (&format!("m.{long}"), "m.<hidden>"),
            ("other[0].name[a.b@c].d", "other[0].name[<hidden>]"),
            ("<nil>", "<nil>"),
        ] {
            assert_eq!(shown_path(path, &object), shown);
        }
    }

    #[test]
    fn a_large_body_is_not_copied_and_none_of_its_keys_is_shown() {
        let type_def = crate::meta::DeleteOptions::type_def().unwrap();
        let problems = || vec![r#"line 2: key "a" already set in map"#.to_owned()];
        let object = json!({ "dryRun": 1 });

        let size = DESCRIBED_BYTES_MAX;
        let warnings = field_warnings(type_def, problems(), size, || object.clone());
        assert_eq!(strict_failure(warnings), problems()[0]);
        assert!(decoding_failure(type_def, size, || object.clone()).starts_with("dryRun"));
        assert!(apply_failure(type_def, size, &object).unwrap().starts_with("dryRun"));

        let size = DESCRIBED_BYTES_MAX + 1;
        let copy = || panic!("the body is copied");
        let warnings = field_warnings(type_def, problems(), size, copy);
        assert_eq!(warnings[0].text, problems()[0]);
        assert_eq!(strict_failure(warnings), FIELD_OF_LARGE_BODY);
        assert!(decoding_failure(type_def, size, copy).contains("above 1 MiB"));
        assert!(apply_failure(type_def, size, &object).unwrap().contains("above 1 MiB"));
    }

    #[test]
    fn a_problem_names_no_field_that_may_continue_a_value() {
        let object = json!({ "env": [{ "value": "a", "rest": 1 }], "typo": 1, "a\"b": 1,
            "bäre": null });
        for (problem, shown) in [
            (r#"unknown field "bäre""#, r#"unknown field "<hidden>""#),
            (r#"unknown field "typo""#, r#"unknown field "typo""#),
            (r#"unknown field "env[0].rest""#, r#"unknown field "env[0].<hidden>""#),
            (r#"duplicate field "a\"b""#, r#"duplicate field "<hidden>""#),
            (
                r#"line 2: key "typo" already set in map"#,
                r#"line 2: key "typo" already set in map"#,
            ),
            (
                r#"line 2: key "rest" already set in map"#,
                r#"line 2: key "<hidden>" already set in map"#,
            ),
        ] {
            assert_eq!(reworded_problem(problem, &object).unwrap(), shown);
        }
        assert_eq!(reworded_problem("line 2: key 1234 already set in map", &object), None);
    }
}
