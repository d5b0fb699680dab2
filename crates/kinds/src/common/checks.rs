//! Validation helpers that many kinds share. Most append the errors that they find to `errors`.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::IpAddr;

use api::json::Fields;
use api::quantity::Quantity;
use features::Release;
use features::{Change, Gate};
use serde_json::Value;
use validation::field::{Error, ErrorList, ErrorType, Path, Shown};
use validation::format;

use super::Errors;
use super::cidr;
use crate::common::go_types;

pub(crate) use validation::value_checks::{label, subdomain};

pub(crate) const NOT_NEGATIVE: &str = "must be greater than or equal to 0";
pub(crate) const IMMUTABLE: &str = "field is immutable";
const PORT_RANGE: &str = "must be between 1 and 65535, inclusive";
const PORT_NAME_CHARACTERS_MAX: usize = 15;
const CONFIG_KEY_CHARACTERS_MAX: usize = 253;
const ANNOTATIONS_BYTES_MAX: usize = 256 * 1024;
const TOKEN_SECONDS_MIN: i64 = 600;
const TOKEN_SECONDS_MAX: i64 = 1 << 32;

pub(crate) const PROTOCOLS: [&str; 3] = ["SCTP", "TCP", "UDP"];

/// Rejects negative values in `fields`. Upstream: `ValidateNonnegativeField`.
pub(crate) fn not_negative(errors: &mut ErrorList, object: &Value, path: &Path, fields: &[&str]) {
    for field in fields {
        if let Some(number) = object.int(field).filter(|number| *number < 0) {
            errors.push(Error::invalid(&path.child(field), number, NOT_NEGATIVE));
        }
    }
}

/// Requires `field` to be set to one of the `supported` values.
pub(crate) fn one_of(
    errors: &mut ErrorList,
    object: &Value,
    path: &Path,
    field: &str,
    supported: &[&str],
) {
    if object.is_blank(field) {
        errors.push(Error::required(&path.child(field), ""));
    } else {
        one_of_if_any(errors, object, path, field, supported);
    }
}

/// Requires `field`, if it is set, to be one of the `supported` values.
pub(crate) fn one_of_if_any(
    errors: &mut ErrorList,
    object: &Value,
    path: &Path,
    field: &str,
    supported: &[&str],
) {
    if !object.has(field) {
        return;
    }
    let text = object.text(field);
    if !supported.contains(&text) {
        errors.push(Error::not_supported(&path.child(field), Shown::json(&text), supported));
    }
}

/// Requires `field` to be non-empty, and returns whether it is.
pub(crate) fn required(errors: &mut ErrorList, object: &Value, path: &Path, field: &str) -> bool {
    let is_set = !object.is_blank(field);
    if !is_set {
        errors.push(Error::required(&path.child(field), ""));
    }
    is_set
}

/// Requires `field` to be set to a DNS-1123 label.
pub(crate) fn required_label(errors: &mut ErrorList, object: &Value, path: &Path, field: &str) {
    if required(errors, object, path, field) {
        label(errors, &path.child(field), object.text(field));
    }
}

/// Validates `field` as one segment of a URL path.
pub(crate) fn path_segment(errors: &mut ErrorList, object: &Value, path: &Path, field: &str) {
    let text = object.text(field);
    errors.push_invalid(&path.child(field), text, format::path_segment(text));
}

/// Validates the requested lifetime of a service account token.
pub(crate) fn token_seconds(errors: &mut ErrorList, path: &Path, seconds: i64) {
    if seconds < TOKEN_SECONDS_MIN {
        let detail = "may not specify a duration less than 10 minutes";
        errors.push(Error::invalid(path, seconds, detail));
    } else if seconds > TOKEN_SECONDS_MAX {
        let detail = "may not specify a duration larger than 2^32 seconds";
        errors.push(Error::invalid(path, seconds, detail));
    }
}

/// Validates a name in the form of a label key. Upstream: `ValidateQualifiedName`.
pub(crate) fn qualified_name(errors: &mut ErrorList, path: &impl Display, text: &str) {
    errors.push_invalid(path, text, format::qualified_name(text));
}

/// The strings in a list, with their indexes.
pub(crate) fn strings<'a>(parent: &'a Value, list: &str) -> impl Iterator<Item = (usize, &'a str)> {
    parent.items(list).iter().map(Value::as_text).enumerate()
}

/// Requires the list or map in `field` to have at most `max` items, and returns whether it does.
pub(crate) fn at_most(
    errors: &mut ErrorList,
    parent: &Value,
    path: &Path,
    field: &str,
    max: usize,
) -> bool {
    let count = parent.items(field).len() + parent.entries(field).count();
    if count > max {
        errors.push(Error::too_many(&path.child(field), count, max));
    }
    count <= max
}

/// Formats a value for an error message with the field names of kube-apiserver's internal Go type
/// `type_name`.
pub(crate) fn shown_as(release: Release, type_name: &str, value: &Value) -> Shown {
    Shown::json(&go_types::kept(release, type_name, value))
}

/// Compares two values semantically: quantities are equal if their amounts are (`1` and `1000m`).
/// An empty list equals an absent one, because a write to a subresource keeps its empty lists until
/// it is stored.
pub(crate) fn is_same(new: &Value, old: &Value) -> bool {
    same_values(new, old, |field| {
        !field.is_null() && field.as_array().is_none_or(|it| !it.is_empty())
    })
}

/// Like [`is_same`], but an empty list differs from an absent one.
pub(crate) fn is_strictly_same(new: &Value, old: &Value) -> bool {
    same_values(new, old, |_| true)
}

/// Compares two values, and ignores the fields whose value `counts` returns false for.
fn same_values(new: &Value, old: &Value, counts: fn(&Value) -> bool) -> bool {
    if let (Value::Array(new), Value::Array(old)) = (new, old) {
        return new.len() == old.len()
            && new.iter().zip(old).all(|(new, old)| same_values(new, old, counts));
    }
    same_fields(new, old, counts, |name, new, old| match name {
        "averageValue" | "capacity" | "divisor" | "hard" | "limits" | "maximumVolumeSize"
        | "overhead" | "podFixed" | "requests" | "sizeLimit"
            if !new.is_array() =>
        {
            same_quantities(new, old)
        }
        _ => same_values(new, old, counts),
    })
}

/// Compares two quantities, or two maps of them.
pub(crate) fn same_quantities(new: &Value, old: &Value) -> bool {
    let quantity = |value: &Value| value.as_str()?.parse::<Quantity>().ok();
    same_fields(new, old, |_| true, |_, new, old| same_quantities(new, old))
        || quantity(new).zip(quantity(old)).is_some_and(|(new, old)| new.equals(old))
}

fn same_fields(
    new: &Value,
    old: &Value,
    counts: fn(&Value) -> bool,
    same: impl Fn(&str, &Value, &Value) -> bool,
) -> bool {
    let (Value::Object(new), Value::Object(old)) = (new, old) else { return new == old };
    let mut counted = new.iter().filter(|(_, field)| counts(field));
    counted.clone().count() == old.values().filter(|field| counts(field)).count()
        && counted.all(|(name, new)| old.get(name).is_some_and(|old| same(name, new, old)))
}

/// Rejects a change of `field`. Upstream: `ValidateImmutableField`.
pub(crate) fn immutable(
    errors: &mut Errors,
    object: &Value,
    old: &Value,
    path: &Path,
    field: &str,
) {
    immutable_of_type(errors, object, old, path, (field, ""));
}

/// Like [`immutable`], but shows the bad value as the internal Go type `type_name`.
pub(crate) fn immutable_of_type(
    errors: &mut Errors,
    object: &Value,
    old: &Value,
    path: &Path,
    (field, type_name): (&str, &str),
) {
    if !is_same(object.member(field), old.member(field)) {
        let shown = go_types::kept(errors.release(), type_name, object.member(field));
        let error = Error::invalid(&path.child(field), Shown::json(&shown), IMMUTABLE);
        errors.push(error.with_origin("immutable"));
    }
}

/// Rejects a change of `field` with the same error as a validation tag. In releases with
/// `Change::BetaValidationTags`, the bad value is shown as `null`.
pub(crate) fn immutable_as_declared(
    errors: &mut Errors,
    object: &Value,
    old: &Value,
    path: &Path,
    field: &str,
) {
    let both_blank = object.is_blank(field) && old.is_blank(field);
    if !both_blank && object.member(field) != old.member(field) {
        let shown = if errors.features.has(Change::BetaValidationTags) {
            &Value::Null
        } else {
            object.member(field)
        };
        errors.push(Error::invalid(&path.child(field), Shown::json(shown), IMMUTABLE));
    }
}

/// The origin of the errors of [`forbidden_whole`].
pub(crate) const FORBIDDEN_WHOLE: &str = "forbiddenWhole";

/// A Forbidden error for a field. It also suppresses the errors that validation tags would report
/// inside that field.
pub(crate) fn forbidden_whole(path: &Path, detail: &'static str) -> Error {
    Error::forbidden(path, detail).with_origin(FORBIDDEN_WHOLE)
}

pub(crate) fn not_found(path: &Path, name: &str) -> Error {
    Error { error_type: ErrorType::NotFound, ..Error::duplicate(path, name) }
}

/// Upstream: `IsValidPortNum`.
pub(crate) fn port_number(errors: &mut ErrorList, path: &impl Display, number: i64) {
    if !(1..=65535).contains(&number) {
        errors.push(Error::invalid(path, number, PORT_RANGE));
    }
}

/// Upstream: `ValidatePortNumOrName`.
pub(crate) fn port(errors: &mut ErrorList, path: &impl Display, port: &Value) {
    match port {
        Value::String(name) => errors.push_invalid(path, name, port_name(name)),
        number => port_number(errors, path, number.as_i64().unwrap_or(0)),
    }
}

/// The error messages for a port name. Upstream: `IsValidPortName`.
pub(crate) fn port_name(name: &str) -> Vec<String> {
    let known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let checks = [
        (name.len() > PORT_NAME_CHARACTERS_MAX, "must be no more than 15 characters"),
        (
            name.is_empty() || !name.bytes().all(known),
            "must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)",
        ),
        (
            !name.bytes().any(|byte| byte.is_ascii_lowercase()),
            "must contain at least one letter (a-z)",
        ),
        (name.contains("--"), "must not contain consecutive hyphens"),
        (name.starts_with('-') || name.ends_with('-'), "must not begin or end with a hyphen"),
    ];
    checks.into_iter().filter(|(wrong, _)| *wrong).map(|(_, text)| text.to_owned()).collect()
}

/// The error messages for a ConfigMap or Secret key. Upstream: `IsConfigMapKey`.
pub(crate) fn config_key(key: &str) -> Vec<String> {
    let mut messages = Vec::new();
    if key.len() > CONFIG_KEY_CHARACTERS_MAX {
        messages.push(format!("must be no more than {CONFIG_KEY_CHARACTERS_MAX} characters"));
    }
    let known = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    if key.is_empty() || !key.bytes().all(known) {
        messages.push(
            "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. \
             'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is \
             '[-._a-zA-Z0-9]+')"
                .to_owned(),
        );
    }
    match key {
        "." | ".." => messages.push(format!("must not be '{key}'")),
        _ if key.starts_with("..") => messages.push("must not start with '..'".to_owned()),
        _ => {}
    }
    messages
}

/// Validates an IP address, and returns it if it is valid.
pub(crate) fn address(errors: &mut Errors, path: &Path, text: &str) -> Option<IpAddr> {
    if !errors.features.on(Gate::StrictIPCIDRValidation)
        && let Some((address, _)) = cidr::lenient(text)
    {
        return Some(address.to_canonical());
    }
    let read = cidr::address(text);
    errors.extend(read.err().map(|detail| Error::invalid(path, text, detail)));
    read.ok()
}

/// Rejects unspecified, loopback and link-local addresses. Upstream: `ValidateEndpointIP`.
pub(crate) fn reachable(errors: &mut ErrorList, path: &Path, text: &str, address: IpAddr) {
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    let is_link_multicast = match address {
        IpAddr::V4(address) => address.octets().starts_with(&[224, 0, 0]),
        IpAddr::V6(address) => address.segments()[0] & 0xff0f == 0xff02,
    };
    let detail = if address.is_unspecified() {
        format!("may not be unspecified ({address})")
    } else if address.is_loopback() {
        "may not be in the loopback range (127.0.0.0/8, ::1/128)".to_owned()
    } else if is_link_local {
        "may not be in the link-local range (169.254.0.0/16, fe80::/10)".to_owned()
    } else if is_link_multicast {
        "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)".to_owned()
    } else {
        return;
    };
    errors.push(Error::invalid(path, text, detail));
}

/// Validates a CIDR.
pub(crate) fn network(errors: &mut Errors, path: &Path, text: &str) {
    if !errors.features.on(Gate::StrictIPCIDRValidation) && cidr::lenient_network(text).is_some() {
        return;
    }
    let read = cidr::network(text);
    errors.extend(read.err().map(|detail| Error::invalid(path, text, detail)));
}

/// Requires a non-negative integer or a percentage. Upstream: `ValidatePositiveIntOrPercent`.
pub(crate) fn int_or_percent(errors: &mut ErrorList, path: &Path, value: &Value) {
    match value {
        Value::String(text) if percent(value).is_none() => {
            let detail = "a valid percent string must be a numeric string followed by an ending \
                '%' (e.g. '1%',  or '93%', regex used for validation is '[0-9]+%')";
            errors.push(Error::invalid(path, Shown::json(text), detail));
        }
        Value::Number(number) if number.as_i64().is_some_and(|number| number < 0) => {
            errors.push(Error::invalid(path, Shown::json(number), NOT_NEGATIVE));
        }
        _ => {}
    }
}

/// Upstream: `IsNotMoreThan100Percent`.
pub(crate) fn at_most_all(errors: &mut ErrorList, path: &Path, value: &Value) {
    if percent(value).is_some_and(|percent| percent > 100) {
        errors.push(Error::invalid(path, Shown::json(value), "must not be greater than 100%"));
    }
}

/// Whether an integer or percentage is set and not zero.
pub(crate) fn is_nonzero_amount(value: &Value) -> bool {
    let number = value.as_i64().or_else(|| value.as_str()?.parse().ok());
    percent(value).or(number).unwrap_or(0) != 0
}

fn percent(value: &Value) -> Option<i64> {
    let digits = value.as_str()?.strip_suffix('%')?;
    let all_digits = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    all_digits.then(|| digits.parse().unwrap_or(i64::MAX))
}

/// Upstream: `ValidateLabels`.
pub(crate) fn labels(errors: &mut ErrorList, object: &Value, path: &Path, field: &str) {
    let path = path.child(field);
    for (key, value) in object.entries(field) {
        let value = value.as_text();
        errors.push_invalid_key(&path, (key, value), format::qualified_name(key));
        errors.push_invalid(&path, value, format::label_value(value));
    }
}

/// Validates the keys and the total size. Upstream: `ValidateAnnotations`.
pub(crate) fn annotations(errors: &mut ErrorList, object: &Value, path: &Path, field: &str) {
    let path = path.child(field);
    for (key, value) in object.entries(field) {
        let reasons = format::qualified_name(&key.to_lowercase());
        errors.push_invalid_key(&path, (key, value.as_text()), reasons);
    }
    let size = |(key, value): (&String, &Value)| key.len() + value.as_str().map_or(0, str::len);
    if object.entries(field).map(size).sum::<usize>() > ANNOTATIONS_BYTES_MAX {
        errors.push(Error::too_long(&path, ANNOTATIONS_BYTES_MAX));
    }
}

/// Parses an annotation's value, which must be JSON of type `kind` (such as `array`) or `null`. A
/// wrong type is reported in the words of Go's JSON decoder, which name `go_type`.
pub(crate) fn json_in_annotation(text: &str, kind: &str, go_type: &str) -> Result<Value, String> {
    let tree = api::decode::parse_json(text.as_bytes()).map_err(|error| error.to_string())?;
    match tree.kind() {
        found if found == kind || found == "null" => Ok(tree.into_value()),
        found => Err(format!("json: cannot unmarshal {found} into Go value of type {go_type}")),
    }
}

/// Formats a map as the bad value of an error. An empty map is shown as `null`.
pub(crate) fn shown_map(value: &Value) -> Shown {
    match value.as_object() {
        Some(fields) if !fields.is_empty() => Shown::json(value),
        _ => Shown::null(),
    }
}

/// The set of the values of `field` in a list's items, for fast lookup by name.
pub(crate) fn texts_of<'a>(parent: &'a Value, list: &str, field: &str) -> BTreeSet<&'a str> {
    parent.items(list).iter().map(|item| item.text(field)).collect()
}

/// Checks a DNS label that must start with a letter. Upstream: `IsDNS1035Label`.
pub(crate) fn dns_1035_label(text: &str) -> Vec<String> {
    let joined = expressions::format::label_problem(text);
    let messages = joined.splitn(if text.len() > 63 { 2 } else { 1 }, ',');
    messages.filter(|message| !message.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_names_are_short_and_have_a_letter() {
        assert!(port_name("http-2").is_empty());
        assert_eq!(port_name("80"), ["must contain at least one letter (a-z)"]);
        assert_eq!(port_name("a--b"), ["must not contain consecutive hyphens"]);
        assert_eq!(port_name("-a").len(), 1);
        assert_eq!(port_name("abcdefghijklmnop"), ["must be no more than 15 characters"]);
    }

    #[test]
    fn config_keys_must_not_be_paths() {
        assert!(config_key("a.b-C_1").is_empty());
        assert_eq!(config_key(".."), ["must not be '..'"]);
        assert_eq!(config_key("..a"), ["must not start with '..'"]);
        assert!(config_key("a/b")[0].starts_with("a valid config key"));
    }

    #[test]
    fn int_or_percent_values_are_validated() {
        let check = |value: Value| {
            let mut errors = Errors::default();
            int_or_percent(&mut errors, &Path::new("a"), &value);
            at_most_all(&mut errors, &Path::new("a"), &value);
            errors.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert!(check("25%".into()).is_empty() && check(3.into()).is_empty());
        assert_eq!(
            check("101%".into()),
            ["a: Invalid value: \"101%\": must not be greater than 100%"]
        );
        assert_eq!(
            check((-1).into()),
            ["a: Invalid value: -1: must be greater than or equal to 0"]
        );
        assert!(
            check("x".into())[0].starts_with("a: Invalid value: \"x\": a valid percent string")
        );
    }
}
