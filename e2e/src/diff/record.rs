//! Turns a difference into a recorded case that expects kube-apiserver's response.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::compare::{Class, Difference};
use super::pair::Exchange;
use super::report::Group;
use super::seeds::CRDS;
use crate::case::{Body, Call};
use crate::error::Error;
use crate::harness::write_file;
use crate::json::select;
use crate::normalise::Symbols;

pub(super) fn save(folder: &Path, name: &str, case: &Value) -> Result<PathBuf, Error> {
    std::fs::create_dir_all(folder).map_err(Error::file(folder))?;
    let path = folder.join(format!("{name}.json"));
    write_file(&path, format!("{case:#}\n"))?;
    Ok(path)
}

pub(super) fn case(name: &str, version: &str, group: &Group) -> Value {
    let trial = &group.trial;
    let mut steps = Vec::new();
    if let Some(crd) = &trial.resource.crd {
        steps.push(status_step(&Call::json("POST", CRDS, crd), 201));
        let mut served = status_step(&Call::get(trial.resource.collection()), 200);
        served["retryUntil"] = json!({"status": 200, "seconds": 20});
        steps.push(served);
    }

    if trial.operation.needs_stored_object() {
        steps.push(status_step(&trial.store(), 201));
        steps.extend(trial.store_status().map(|call| status_step(&call, 200)));
        if trial.resource.configures_server() {
            steps.push(json!({"do": "sleep", "seconds": 0.5}));
        }
        let mut read = status_step(&Call::get(trial.object_path()), 200);
        read["capture"] = json!({"uid": "/metadata/uid", "rv": "/metadata/resourceVersion"});
        steps.push(read);
    }

    steps.push(differing_step(&group.exchange, &group.difference));
    let about = format!("{}, as version {version} responds", group.heading());
    json!([{"about": about, "name": name, "rv": "any", "steps": steps}])
}

pub(super) fn status_step(call: &Call, status: u16) -> Value {
    let mut step = json!({"method": call.method, "path": call.path});
    if !call.headers.is_empty() {
        step["headers"] = call.headers.iter().cloned().collect();
    }
    if let Body::Json(body) = &call.body {
        step["body"] = body.clone();
    }
    step["compare"] = json!("status");
    step["expect"] = json!({ "status": status });
    step
}

/// Builds a step that expects only the part of the response that differs, so that an unrelated
/// difference does not fail the case.
pub(super) fn differing_step(exchange: &Exchange, difference: &Difference) -> Value {
    let reference = &exchange.outcomes[0];
    let field = difference.field.as_str();
    let mut step = status_step(&exchange.request, reference.code);
    let mut symbols = Symbols::new(false);

    let pointer = match difference.class {
        Class::Rejects | Class::Code => return step,
        Class::Warnings => {
            let warnings: Vec<_> = reference.warnings.iter().map(|w| symbols.text(w)).collect();
            let header = (!warnings.is_empty()).then(|| ("warning".to_owned(), json!(warnings)));
            step["compare"] = json!("headers");
            step["keepHeaders"] = json!(["warning"]);
            step["expect"]["headers"] = Map::from_iter(header).into();
            return step;
        }
        Class::Object if field.starts_with("/metadata/managedFields") => "/metadata/managedFields",
        Class::Object => field,
        _ if reference.body["details"]["causes"].is_array() => "/details/causes",
        Class::Accepts | Class::Causes | Class::Wording => "/message",
    };

    let selected = select(&reference.body, &[pointer.to_owned()]);
    step["compare"] = json!("body");
    step["keepHeaders"] = json!([]);
    step["select"] = json!([pointer]);
    step["expect"]["headers"] = json!({});
    step["expect"]["json"] = symbols.value(selected);
    step
}
