//! ResourceSlices: the devices of a node, or of many, as their driver tells of them.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::{Value, json};
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format::{self, Unit};

use super::checks;

/// Where devices can be, of which a slice says one.
const PLACES: [&str; 4] = ["nodeName", "nodeSelector", "allNodes", "perDeviceNodeSelection"];
/// What an attribute is, of which it says one.
const VALUES: [&str; 8] =
    ["bool", "bools", "int", "ints", "string", "strings", "version", "versions"];
const ONE_VALUE: &str = "exactly one value must be specified";

/// The rules of a ResourceSlice.
pub(crate) fn create(slice: &Value, errors: &mut ErrorList) {
    let (spec, path) = (slice.member("spec"), Path::new("spec"));
    checks::required(errors, spec, &path, "driver");
    checks::subdomain(errors, &path.child("driver"), spec.text("driver"));
    validate_pool(errors, spec.member("pool"), &path.child("pool"));
    validate_place(errors, spec, &path);
    let mut names = BTreeSet::new();
    for (index, device) in spec.items("devices").iter().enumerate() {
        let (name, path) = (device.text("name"), path.child("devices").index(index));
        checks::label(errors, &path.child("name"), name);
        if !name.is_empty() && !names.insert(name) {
            errors.push(Error::duplicate(&path.child("name"), name));
        }
        for (name, attribute) in device.entries("attributes") {
            validate_attribute(errors, name, attribute, &path.child("attributes").key(name));
        }
        for (name, _) in device.entries("capacity") {
            qualified(errors, name, &path.child("capacity").key(name));
        }
    }
}

fn validate_pool(errors: &mut ErrorList, pool: &Value, path: &Path) {
    if checks::required(errors, pool, path, "name") {
        for part in pool.text("name").split('/') {
            checks::subdomain(errors, &path.child("name"), part);
        }
    }
    for (member, least, detail) in [
        ("resourceSliceCount", 1, "must be greater than zero"),
        ("generation", 0, "must be greater than or equal to zero"),
    ] {
        let number = pool.int(member).unwrap_or(0);
        if number < least {
            errors.push(Error::invalid(&path.child(member), number, detail));
        }
    }
}

fn validate_place(errors: &mut ErrorList, spec: &Value, path: &Path) {
    let node = spec.text("nodeName");
    if !node.is_empty() {
        checks::subdomain(errors, &path.child("nodeName"), node);
    }
    let said = PLACES.into_iter().filter(|place| !spec.is_blank(place) && !is_false(spec, place));
    let said: Vec<String> = said.map(|place| format!("`{place}`")).collect();
    let detail = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is \
        required";
    match said.len() {
        0 => errors.push(Error::required(path, detail)),
        1 => {}
        _ => {
            let shown = format!("{{{}}}", said.join(", "));
            errors.push(Error::invalid(path, Shown::json(&shown), detail));
        }
    }
}

fn is_false(object: &Value, member: &str) -> bool {
    object.member(member) == &Value::Bool(false)
}

fn validate_attribute(errors: &mut ErrorList, name: &str, attribute: &Value, path: &Path) {
    qualified(errors, name, path);
    if attribute.has("version") && !is_semantic_version(attribute.text("version")) {
        let detail = "must be a string compatible with semver.org spec 2.0.0";
        errors.push(Error::invalid(&path.child("version"), attribute.text("version"), detail));
    }
    match VALUES.into_iter().filter(|value| attribute.has(value)).count() {
        0 => errors.push(Error::required(path, ONE_VALUE)),
        1 => {}
        _ => {
            let shown = json!({
                "IntValue": attribute.member("int"), "BoolValue": attribute.member("bool"),
                "StringValue": attribute.member("string"), "VersionValue": attribute.member("version"),
            });
            errors.push(Error::invalid(path, Shown::json(&shown), ONE_VALUE));
        }
    }
}

/// A name that may say whose it is: `driver.example.com/name`.
fn qualified(errors: &mut ErrorList, name: &str, path: &Path) {
    let own = match name.split_once('/') {
        None => name,
        Some((domain, own)) => {
            let wrong = format::dns_subdomain(domain, Unit::Characters);
            checks::each_message(errors, path, domain, wrong);
            own
        }
    };
    checks::each_message(errors, path, own, format::c_identifier(own));
}

/// `1.2.3`, with what may follow behind `-` and `+`.
fn is_semantic_version(text: &str) -> bool {
    let (text, build) =
        text.split_once('+').map_or((text, None), |(text, build)| (text, Some(build)));
    let (core, before) = text.split_once('-').map_or((text, None), |(core, pre)| (core, Some(pre)));
    let is_number = |part: &str| {
        !part.is_empty()
            && part.bytes().all(|byte| byte.is_ascii_digit())
            && (part == "0" || !part.starts_with('0'))
    };
    let is_word = |part: &str| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_label = |part: &str| {
        is_word(part) && (is_number(part) || !part.bytes().all(|byte| byte.is_ascii_digit()))
    };
    core.split('.').count() == 3
        && core.split('.').all(is_number)
        && before.is_none_or(|before| before.split('.').all(is_label))
        && build.is_none_or(|build| build.split('.').all(is_word))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(spec: &Value) -> Vec<String> {
        let mut errors = ErrorList::default();
        create(&json!({ "spec": spec }), &mut errors);
        errors.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_slice_says_where_its_devices_are() {
        let mut spec = json!({
            "driver": "d.example.com", "nodeName": "n",
            "pool": { "name": "p", "generation": 1, "resourceSliceCount": 1 },
            "devices": [{ "name": "d", "attributes": { "d.example.com/v": { "version": "1.0.0-a+b" } } }],
        });
        assert!(said(&spec).is_empty());
        spec["allNodes"] = true.into();
        assert_eq!(
            said(&spec),
            ["spec: Invalid value: \"{`nodeName`, `allNodes`}\": exactly one of `nodeName`, \
              `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"]
        );
    }

    #[test]
    fn an_attribute_has_one_value() {
        let spec = json!({
            "driver": "d", "nodeName": "n", "pool": { "name": "p", "resourceSliceCount": 1 },
            "devices": [
                { "name": "d", "attributes": { "a": {}, "b": { "version": "1.02.3" } } },
                { "name": "d" },
            ],
        });
        assert_eq!(
            said(&spec),
            [
                "spec.devices[0].attributes[a]: Required value: exactly one value must be specified",
                "spec.devices[0].attributes[b].version: Invalid value: \"1.02.3\": must be a string \
              compatible with semver.org spec 2.0.0",
                "spec.devices[1].name: Duplicate value: \"d\"",
            ]
        );
    }
}
