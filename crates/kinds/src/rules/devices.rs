//! Claims of devices, classes of them, and taints on them.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format::{self, Unit};

use super::{checks, volume_source};

const ALLOCATION_MODES: [&str; 2] = ["All", "ExactCount"];
const EFFECTS: [&str; 3] = ["NoExecute", "NoSchedule", "None"];
const DRIVER_CHARACTERS_MAX: usize = 63;
const NO_REQUEST: &str = "must be the name of a request in the claim or the name of a request and a \
    subrequest separated by '/'";

/// What is wrong, and what declared rules find, which kube-apiserver looks at last.
#[derive(Default)]
struct Found {
    first: ErrorList,
    last: ErrorList,
}

impl Found {
    fn into_errors(self, errors: &mut ErrorList) {
        errors.extend(self.first);
        errors.extend(self.last);
    }
}

/// The rules of a claim.
pub(crate) fn create_claim(claim: &Value, errors: &mut ErrorList) {
    let mut found = Found::default();
    let path = Path::new("spec").child("devices");
    validate_claim(&mut found, claim.member("spec").member("devices"), &path);
    found.into_errors(errors);
}

/// The rules of a template of claims.
pub(crate) fn create_template(template: &Value, errors: &mut ErrorList) {
    let (spec, path) = (template.member("spec"), Path::new("spec"));
    volume_source::validate_template_metadata(
        errors,
        spec.member("metadata"),
        &path.child("metadata"),
    );
    let mut found = Found::default();
    let devices = spec.member("spec").member("devices");
    validate_claim(&mut found, devices, &path.child("spec").child("devices"));
    found.into_errors(errors);
}

fn validate_claim(found: &mut Found, claim: &Value, path: &Path) {
    let mut names = BTreeSet::new();
    for (index, request) in claim.items("requests").iter().enumerate() {
        let name = request.text("name");
        names.insert(name.to_owned());
        let sub = request.items("firstAvailable").iter();
        names.extend(sub.map(|each| format!("{name}/{}", each.text("name"))));
        validate_request(found, request, &path.child("requests").index(index));
    }
    for (index, constraint) in claim.items("constraints").iter().enumerate() {
        let path = path.child("constraints").index(index);
        validate_references(found, constraint, &names, &path);
        if !constraint.has("matchAttribute") && !constraint.has("distinctAttribute") {
            let detail = "exactly one of \"matchAttribute\" or \"distinctAttribute\" is required, but \
                multiple fields are set";
            found.first.push(Error::required(&path, detail));
        }
        for member in ["matchAttribute", "distinctAttribute"] {
            let name = constraint.text(member);
            if constraint.has(member) && !name.contains('/') {
                let detail =
                    "a fully qualified name must be a domain and a name separated by a slash";
                found.last.push(Error::invalid(&path.child(member), name, detail));
            }
        }
    }
    for (index, config) in claim.items("config").iter().enumerate() {
        let path = path.child("config").index(index);
        validate_references(found, config, &names, &path);
        validate_config(found, config, &path);
    }
}

fn validate_references(found: &mut Found, holder: &Value, names: &BTreeSet<String>, path: &Path) {
    for (index, name) in holder.items("requests").iter().filter_map(Value::as_str).enumerate() {
        if !names.contains(name) {
            let path = path.child("requests").index(index);
            found.first.push(Error::invalid(&path, name, NO_REQUEST));
        }
    }
}

fn validate_request(found: &mut Found, request: &Value, path: &Path) {
    let name = request.text("name");
    let wrong = format::dns_label(name, Unit::Characters);
    checks::each_message(&mut found.first, &path.child("name"), name, wrong);
    let (exactly, several) = (request.member("exactly"), request.items("firstAvailable"));
    match (exactly.is_null(), several.is_empty()) {
        (true, true) => {
            let detail = "exactly one of `exactly` or `firstAvailable` is required";
            found.first.push(Error::required(path, detail));
        }
        (false, false) => {
            let detail = "exactly one of `exactly` or `firstAvailable` is required, but multiple \
                fields are set";
            found.first.push(Error::invalid(path, Shown::null(), detail));
            // What declared rules find is told all the same.
            for (index, request) in several.iter().enumerate() {
                let path = path.child("firstAvailable").index(index);
                validate_class(&mut found.last, request, &path);
            }
        }
        (false, true) => {
            let path = path.child("exactly");
            validate_class(&mut found.first, exactly, &path);
            validate_details(found, exactly, &path);
        }
        (true, false) => {
            for (index, request) in several.iter().enumerate() {
                let (path, name) =
                    (path.child("firstAvailable").index(index), request.text("name"));
                let wrong = format::dns_label(name, Unit::Characters);
                checks::each_message(&mut found.first, &path.child("name"), name, wrong);
                validate_class(&mut found.last, request, &path);
                validate_details(found, request, &path);
            }
        }
    }
}

fn validate_class(errors: &mut ErrorList, request: &Value, path: &Path) {
    if checks::required(errors, request, path, "deviceClassName") {
        let path = path.child("deviceClassName");
        checks::subdomain(errors, &path, request.text("deviceClassName"));
    }
}

fn validate_details(found: &mut Found, request: &Value, path: &Path) {
    validate_selectors(found, request, path);
    let (mode, count) = (request.text("allocationMode"), request.int("count").unwrap_or(0));
    let count_path = path.child("count");
    match mode {
        "All" if count != 0 => {
            let detail = "must not be specified when allocationMode is 'All'";
            found.first.push(Error::invalid(&count_path, count, detail));
        }
        "ExactCount" if count <= 0 => {
            found.first.push(Error::invalid(&count_path, count, "must be greater than zero"));
        }
        "All" | "ExactCount" => {}
        _ => {
            let path = path.child("allocationMode");
            let shown = Shown::json(&mode);
            found.last.push(Error::not_supported(&path, shown, &ALLOCATION_MODES));
        }
    }
    for (index, toleration) in request.items("tolerations").iter().enumerate() {
        validate_toleration(found, toleration, &path.child("tolerations").index(index));
    }
}

fn validate_selectors(found: &mut Found, holder: &Value, path: &Path) {
    for (index, selector) in holder.items("selectors").iter().enumerate() {
        if !selector.has("cel") {
            let path = path.child("selectors").index(index).child("cel");
            found.first.push(Error::required(&path, ""));
        }
    }
}

fn validate_toleration(found: &mut Found, toleration: &Value, path: &Path) {
    let (key, value) = (toleration.text("key"), toleration.text("value"));
    match toleration.text("operator") {
        "Exists" if !value.is_empty() => {
            let detail = "must be empty for operator `Exists`";
            found.first.push(Error::invalid(&path.child("value"), value, detail));
        }
        "Equal" => {
            let wrong = format::label_value(value);
            checks::each_message(&mut found.first, &path.child("value"), value, wrong);
        }
        _ => {}
    }
    if !key.is_empty() {
        let wrong = format::qualified_name(key);
        checks::each_message(&mut found.last, &path.child("key"), key, wrong);
    }
    checks::one_of(&mut found.last, toleration, path, "operator", &["Equal", "Exists"]);
    if !toleration.is_blank("effect") {
        checks::one_of_if_any(&mut found.last, toleration, path, "effect", &EFFECTS);
    }
}

fn validate_config(found: &mut Found, config: &Value, path: &Path) {
    let (opaque, path) = (config.member("opaque"), path.child("opaque"));
    if opaque.is_null() {
        found.first.push(Error::required(&path, ""));
        return;
    }
    let (parameters, parameters_path) = (opaque.member("parameters"), path.child("parameters"));
    if parameters.is_null() {
        found.first.push(Error::required(&parameters_path, ""));
    } else if !parameters.is_object() {
        let detail = "must be a valid JSON object";
        found.first.push(Error::invalid(&parameters_path, "<value omitted>", detail));
    }
    if checks::required(&mut found.last, opaque, &path, "driver") {
        let (name, path) = (opaque.text("driver"), path.child("driver"));
        let wrong = format::dns_subdomain_caseless(name);
        checks::each_message(&mut found.last, &path, name, wrong);
        if name.chars().count() > DRIVER_CHARACTERS_MAX {
            found.last.push(Error::too_many_characters(&path, DRIVER_CHARACTERS_MAX));
        }
    }
}

/// The rules of a class of devices.
pub(crate) fn create_class(class: &Value, errors: &mut ErrorList) {
    let (spec, path) = (class.member("spec"), Path::new("spec"));
    let mut found = Found::default();
    validate_selectors(&mut found, spec, &path);
    for (index, config) in spec.items("config").iter().enumerate() {
        validate_config(&mut found, config, &path.child("config").index(index));
    }
    found.into_errors(errors);
}

/// The rules of a taint on devices.
pub(crate) fn create_taint_rule(rule: &Value, errors: &mut ErrorList) {
    let (spec, path) = (rule.member("spec"), Path::new("spec"));
    let (chosen, chosen_path) = (spec.member("deviceSelector"), path.child("deviceSelector"));
    if chosen.has("driver") {
        volume_source::driver_name(errors, chosen, &chosen_path, "driver");
    }
    if chosen.has("device") {
        let name = chosen.text("device");
        let wrong = format::dns_label(name, Unit::Characters);
        checks::each_message(errors, &chosen_path.child("device"), name, wrong);
    }
    let (taint, path) = (spec.member("taint"), path.child("taint"));
    let (key, value) = (taint.text("key"), taint.text("value"));
    checks::each_message(errors, &path.child("key"), key, format::qualified_name(key));
    checks::each_message(errors, &path.child("value"), value, format::label_value(value));
    checks::one_of(errors, taint, &path, "effect", &EFFECTS);
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::rules::checks::texts;

    #[test]
    fn a_claim_asks_for_devices_of_a_class_in_one_way() {
        let claim = json!({"spec": {"devices": {"requests": [{"name": "a"}, {"name": "b",
            "firstAvailable": [{"name": "c", "allocationMode": "All", "count": 1}]}],
            "constraints": [{"requests": ["b/c", "x"]}], "config": [{}]}}});
        assert_eq!(
            texts(create_claim, &claim),
            [
                "spec.devices.requests[0]: Required value: exactly one of `exactly` or \
                 `firstAvailable` is required",
                "spec.devices.requests[1].firstAvailable[0].count: Invalid value: 1: must not be \
                 specified when allocationMode is 'All'",
                "spec.devices.constraints[0].requests[1]: Invalid value: \"x\": must be the name of a \
                 request in the claim or the name of a request and a subrequest separated by '/'",
                "spec.devices.constraints[0]: Required value: exactly one of \"matchAttribute\" or \
                 \"distinctAttribute\" is required, but multiple fields are set",
                "spec.devices.config[0].opaque: Required value",
                "spec.devices.requests[1].firstAvailable[0].deviceClassName: Required value",
            ]
        );
    }
}
