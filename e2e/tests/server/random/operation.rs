//! The write operations, and a model of their expected results.

use e2e::case::{Body, Call};
use serde_json::{Map, Value, json};

use super::content::{Applier, Fields, fields, joined, owned_by, owned_by_others};
use super::kind::TestedKind;

/// A request that may change an object.
#[derive(Debug, Clone)]
pub(crate) enum Operation {
    Create(Value),
    /// An update of the object or its status.
    Put {
        body: Value,
        status: bool,
    },
    /// A merge patch, or a strategic one, of the object or its status.
    Merge {
        patch: Value,
        strategic: bool,
        status: bool,
    },
    /// A JSON patch whose paths address object fields, never list items.
    Steps(Value),
    Apply {
        body: Value,
        manager: &'static str,
        force: bool,
        status: bool,
    },
    Delete {
        preconditions: Value,
    },
}

impl Operation {
    /// Builds the HTTP request for this operation.
    pub(crate) fn call(&self, kind: TestedKind, name: &str, manager: &str, dry_run: bool) -> Call {
        let path =
            |status: bool| format!("{}/{name}{}", kind.path(), if status { "/status" } else { "" });
        let (method, path, media_type, body) = match self {
            Self::Create(body) => ("POST", kind.path().to_owned(), "application/json", body),
            Self::Put { body, status } => ("PUT", path(*status), "application/json", body),
            Self::Merge { patch, strategic, status } => {
                let media_type = if *strategic {
                    "application/strategic-merge-patch+json"
                } else {
                    "application/merge-patch+json"
                };
                ("PATCH", path(*status), media_type, patch)
            }
            Self::Steps(steps) => ("PATCH", path(false), "application/json-patch+json", steps),
            Self::Apply { body, status, .. } => {
                ("PATCH", path(*status), "application/apply-patch+yaml", body)
            }
            Self::Delete { preconditions } => {
                let call = Call::of("DELETE", path(false));
                let options = json!({ "preconditions": preconditions });
                return call.with_body(Body::Json(options));
            }
        };

        let force = matches!(self, Self::Apply { force: true, .. });
        let query = format!(
            "?fieldManager={}{}{}",
            if let Self::Apply { manager, .. } = self { manager } else { manager },
            if force { "&force=true" } else { "" },
            if dry_run { "&dryRun=All" } else { "" },
        );
        Call::of(method, path + &query)
            .with_header("Content-Type", media_type)
            .with_body(Body::Json(body.clone()))
    }

    /// The resourceVersion precondition, if any.
    pub(crate) fn wanted_version(&self) -> Option<&str> {
        let version = match self {
            Self::Create(_) | Self::Steps(_) => return None,
            Self::Put { body, .. } | Self::Apply { body, .. } => {
                &body["metadata"]["resourceVersion"]
            }
            Self::Merge { patch, .. } => &patch["metadata"]["resourceVersion"],
            Self::Delete { preconditions } => &preconditions["resourceVersion"],
        };
        version.as_str()
    }

    /// The object's expected fields after this operation; `None` for a delete, or if the operation
    /// must fail. The resourceVersion precondition is not checked here.
    pub(crate) fn expected(&self, before: Option<&Value>) -> Option<Fields> {
        match (self, before) {
            (Self::Create(body), None) => Some(fields(body)),
            (Self::Put { body, status }, Some(before)) => {
                Some(part(&fields(body), &fields(before), *status))
            }
            (Self::Merge { patch, strategic, status }, Some(before)) => {
                let mut after = before.clone();
                merge(&mut after, patch, *strategic);
                Some(part(&fields(&after), &fields(before), *status))
            }
            (Self::Steps(steps), Some(before)) => {
                let mut after = before.clone();
                for step in steps.as_array()? {
                    take_step(&mut after, step)?;
                }
                Some(part(&fields(&after), &fields(before), false))
            }
            (Self::Apply { body, status: false, .. }, None) => Some(fields(body)),
            (Self::Apply { body, manager, force, status }, Some(before)) => {
                let subresource = if *status { "status" } else { "" };
                applied(body, Applier { manager, subresource }, *force, before)
            }
            _ => None,
        }
    }
}

/// The result of writing either the status or the rest of an object. The other part is kept.
fn part(written: &Fields, before: &Fields, status: bool) -> Fields {
    if status { joined(before, written) } else { joined(written, before) }
}

/// Models an apply: sets its fields, and removes the omitted ones that only its manager owned.
fn applied(body: &Value, applier: Applier<'_>, force: bool, before: &Value) -> Option<Fields> {
    let wanted = fields(body);
    let others = owned_by_others(before, applier);
    let mut after = fields(before);
    let conflicts = wanted.iter().any(|(path, value)| {
        others.contains(path) && after.get(path).is_some_and(|before| before != value)
    });
    if conflicts && !force {
        return None;
    }

    for path in owned_by(before, applier) {
        if !wanted.contains_key(&path) && !others.contains(&path) {
            after.remove(&path);
        }
    }
    after.extend(wanted);
    Some(after)
}

/// Applies a JSON merge patch (RFC 7386). If `strategic`, conditions are merged by their `type`.
fn merge(target: &mut Value, patch: &Value, strategic: bool) {
    let Value::Object(entries) = patch else {
        *target = patch.clone();
        return;
    };
    if !target.is_object() {
        *target = Value::Object(Map::new());
    }
    for (name, value) in entries {
        if value.is_null() {
            if let Some(target) = target.as_object_mut() {
                target.shift_remove(name);
            }
        } else if strategic && name == "conditions" {
            merge_conditions(&mut target[name], value);
        } else {
            merge(&mut target[name], value, strategic);
        }
    }
}

fn merge_conditions(target: &mut Value, patch: &Value) {
    let mut conditions = target.as_array().cloned().unwrap_or_default();
    for condition in patch.as_array().into_iter().flatten() {
        match conditions.iter_mut().find(|existing| existing["type"] == condition["type"]) {
            Some(existing) => merge(existing, condition, true),
            None => conditions.push(condition.clone()),
        }
    }
    *target = conditions.into();
}

/// Applies one JSON patch operation. Returns `None` if it must fail.
fn take_step(object: &mut Value, step: &Value) -> Option<()> {
    let (parent, field) = step["path"].as_str()?.rsplit_once('/')?;
    let parent = object.pointer_mut(parent)?.as_object_mut()?;
    match step["op"].as_str()? {
        // As in kube-apiserver, `replace` also works on a missing field.
        "add" | "replace" => {
            parent.insert(field.to_owned(), step["value"].clone());
        }
        "remove" => {
            parent.shift_remove(field)?;
        }
        "test" if parent.get(field)? == &step["value"] => {}
        _ => return None,
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_apply_removes_omitted_fields_that_only_its_manager_owned() {
        let set = |names: &[&str]| {
            let names = names.iter().map(|name| (format!("f:{name}"), json!({})));
            json!({ "f:data": names.collect::<Map<_, _>>() })
        };
        let before = json!({
            "data": { "a": "1", "b": "2", "c": "3" },
            "metadata": { "managedFields": [
                { "manager": "one", "operation": "Apply", "fieldsV1": set(&["a", "b"]) },
                { "manager": "two", "operation": "Update", "fieldsV1": set(&["b", "c"]) },
            ] },
        });

        let apply = |data: Value, force| {
            let body = json!({ "data": data });
            let apply = Operation::Apply { body, manager: "one", force, status: false };
            apply.expected(Some(&before))
        };
        let after = |data: Value| Some(fields(&json!({ "data": data })));

        assert_eq!(
            apply(json!({ "d": "4" }), false),
            after(json!({ "b": "2", "c": "3", "d": "4" }))
        );
        assert_eq!(apply(json!({ "c": "4" }), false), None, "a conflict");
        assert_eq!(apply(json!({ "c": "4" }), true), after(json!({ "b": "2", "c": "4" })));
    }

    #[test]
    fn the_model_predicts_failing_json_patches() {
        let object = json!({ "data": { "a": "1" } });
        let steps = |steps: Value| Operation::Steps(steps).expected(Some(&object));
        let test = json!([{ "op": "test", "path": "/data/a", "value": "2" }]);
        assert_eq!(steps(test), None);
        assert_eq!(steps(json!([{ "op": "remove", "path": "/data/b" }])), None);
        let add = json!([{ "op": "add", "path": "/data/b", "value": "2" }]);
        assert_eq!(steps(add), Some(fields(&json!({ "data": { "a": "1", "b": "2" } }))));
    }
}
