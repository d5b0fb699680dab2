//! Objects inside objects have a type and metadata.

use api::decode::{Tree, decode};
use api::meta::ObjectMeta;
use api::schema::Described;
use expressions::format::label_problem;
use serde_json::{Map, Value};
use validation::field::{Error, ErrorList, Path, Shown};
use validation::format::{self, Unit};
use validation::object_meta::{self, Metadata, NameRule};

use super::lists::{shown, sorted};
use super::node::Node;

const METADATA: &str = "metadata";

/// Reads the metadata of the objects inside a value. What cannot be read ends it.
pub(super) fn read(
    node: &Node,
    value: &mut Value,
    path: &Path,
    is_object: bool,
) -> Result<(), Error> {
    match value {
        Value::Object(members) => {
            if is_object {
                read_type_meta(members, path)?;
                read_metadata(members, path)?;
            }
            for (name, member) in members.iter_mut() {
                let Some(schema) = node.member(name) else { continue };
                let path = if node.is_declared(name) { path.child(name) } else { path.key(name) };
                read(schema, member, &path, schema.embedded)?;
            }
        }
        Value::Array(items) => {
            let Some(schema) = &node.items else { return Ok(()) };
            for (index, item) in items.iter_mut().enumerate() {
                read(schema, item, &path.index(index), schema.embedded)?;
            }
        }
        _ => {}
    }
    Ok(())
}

fn read_type_meta(members: &Map<String, Value>, path: &Path) -> Result<(), Error> {
    let wrong = ["apiVersion", "kind"]
        .into_iter()
        .find_map(|name| Some((name, members.get(name).filter(|value| !value.is_string())?)));
    wrong.map_or(Ok(()), |(name, value)| {
        Err(Error::invalid(&path.child(name), shown(value), "must be a string"))
    })
}

fn read_metadata(members: &mut Map<String, Value>, path: &Path) -> Result<(), Error> {
    let (Some(metadata), Some(known)) = (members.get_mut(METADATA), ObjectMeta::type_def()) else {
        return Ok(());
    };
    let decoded = decode(known, Tree::from(metadata.clone())).map_err(|mismatch| {
        Error::invalid(&path.child(METADATA), shown(metadata), mismatch.to_string())
    })?;
    *metadata = decoded.value;
    known.prune(metadata);
    if let Value::Object(members) = metadata {
        members.retain(|_, value| !value.is_null());
    }
    Ok(())
}

/// What is wrong with the objects inside a value; of the value itself only if it is asked for.
pub(crate) fn validate(node: &Node, value: &Value, path: &Path, is_object: bool) -> ErrorList {
    let mut errors = ErrorList::default();
    walk(&mut errors, node, value, path, is_object);
    errors
}

fn walk(errors: &mut ErrorList, node: &Node, value: &Value, path: &Path, is_object: bool) {
    match value {
        Value::Object(members) => {
            if is_object {
                check(errors, value, path);
            }
            for (name, member) in sorted(members) {
                if let Some(schema) = node.property(name) {
                    walk(errors, schema, member, &path.child(name), schema.embedded);
                } else if let Some(schema) = node.additional_schema() {
                    walk(errors, schema, member, &path.key(name), schema.embedded);
                }
            }
        }
        Value::Array(items) => {
            let Some(schema) = &node.items else { return };
            for (index, item) in items.iter().enumerate() {
                walk(errors, schema, item, &path.index(index), schema.embedded);
            }
        }
        _ => {}
    }
}

fn check(errors: &mut ErrorList, object: &Value, path: &Path) {
    for name in ["apiVersion", "kind"] {
        if object.get(name).is_none() {
            errors.push(Error::required(&path.child(name), ""));
        }
    }
    for name in ["apiVersion", "kind"] {
        let Some(value) = object.get(name) else { continue };
        let path = path.child(name);
        match value.as_str() {
            None => errors.push(Error::invalid(&path, shown(value), "must be a string")),
            Some("") => errors.push(Error::invalid(&path, "", "must not be empty")),
            Some(text) => check_name(errors, name, text, &path),
        }
    }
    if let Some(metadata) = object.get(METADATA).filter(|metadata| !metadata.is_null()) {
        check_metadata(errors, metadata, path);
    }
}

fn check_name(errors: &mut ErrorList, member: &str, text: &str, path: &Path) {
    if member == "apiVersion" {
        if text.matches('/').count() > 1 {
            errors.push(Error::invalid(
                path,
                text,
                format!("unexpected GroupVersion string: {text}"),
            ));
        }
        return;
    }
    let problem = label_problem(&text.to_lowercase());
    if member == "kind" && !problem.is_empty() {
        let detail = format!("may have mixed case, but should otherwise match: {problem}");
        errors.push(Error::invalid(path, text, detail));
    }
}

fn check_metadata(errors: &mut ErrorList, metadata: &Value, path: &Path) {
    if !metadata.is_object() {
        let detail = "must be an object";
        errors.push(Error::invalid(&path.child(METADATA), Shown::json(metadata), detail));
        return;
    }
    let namespace = metadata.get("namespace").and_then(Value::as_str).unwrap_or_default();
    if !namespace.is_empty() {
        let path = path.child(METADATA).child("namespace");
        let wrong = format::dns_label(namespace, Unit::Characters).into_iter();
        errors.extend(wrong.map(|problem| Error::invalid(&path, namespace, problem)));
    }
    let mut named = serde_json::json!({ "metadata": metadata });
    let has_name =
        metadata.get("name").and_then(Value::as_str).is_some_and(|name| !name.is_empty());
    if !has_name && let Some(members) = named["metadata"].as_object_mut() {
        // Objects inside others need no name, but the rules of metadata ask for one.
        members.insert("name".to_owned(), "fakename".into());
    }
    let found = object_meta::validate(&Metadata::of(&named), NameRule::PathSegment);
    errors.extend(found.into_iter().map(|mut error| {
        let nil = Path::nil();
        let around = if *path == nil { String::new() } else { format!("{path}.") };
        error.field = around + &error.field;
        error
    }));
}
