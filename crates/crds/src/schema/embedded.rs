//! Decodes and validates `apiVersion`, `kind` and `metadata` of embedded resources.

use api::decode::{Tree, decode};
use api::loggable;
use api::meta::ObjectMeta;
use api::schema::Described;
use expressions::format::label_problem;
use features::{Change, Release};
use serde_json::{Map, Value, json};
use validation::field::{Detail, Error, ErrorList, Path, Shown};
use validation::format::{self, Unit};
use validation::object_meta::{self, Metadata, NameRule};

use super::lists::{bad_value, sorted};
use super::node::Node;

const METADATA: &str = "metadata";

/// The `origin` that marks validation errors in the metadata of an embedded resource.
pub const EMBEDDED_METADATA: &str = "embedded metadata";

/// Decodes and normalizes the metadata of the embedded resources in a value, like Kubernetes'
/// `objectmeta.Coerce`. Stops at the first error.
pub(crate) fn read(
    node: &Node,
    value: &mut Value,
    path: &Path,
    is_resource: bool,
) -> Result<(), Error> {
    match value {
        _ if !is_resource && !node.contains.embedded => {}
        Value::Object(fields) => {
            if is_resource {
                read_type_meta(fields, path)?;
                read_metadata(fields, path)?;
            }
            for (name, child) in fields.iter_mut() {
                let Some(schema) = node.field(name) else { continue };
                let path = if node.is_declared(name) { path.child(name) } else { path.key(name) };
                read(schema, child, &path, schema.embedded)?;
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

/// Calls `visit` with each embedded resource in a value.
pub(crate) fn for_each(
    node: &Node,
    value: &mut Value,
    is_resource: bool,
    visit: fn(&mut Map<String, Value>),
) {
    match (value, &node.items) {
        _ if !is_resource && !node.contains.embedded => {}
        (Value::Object(fields), _) => {
            if is_resource {
                visit(fields);
            }
            for (name, child) in fields {
                if let Some(schema) = node.field(name) {
                    for_each(schema, child, schema.embedded, visit);
                }
            }
        }
        (Value::Array(items), Some(schema)) => {
            for item in items {
                for_each(schema, item, schema.embedded, visit);
            }
        }
        _ => {}
    }
}

/// Normalizes a resource's metadata, unless it is malformed.
pub(super) fn normalize(fields: &mut Map<String, Value>) {
    drop(read_metadata(fields, &Path::nil()));
}

/// Like [`normalize`], but drops the fields that cannot be decoded.
pub(crate) fn repair(fields: &mut Map<String, Value>) {
    let read = |fields: &mut _| read_metadata(fields, &Path::nil()).is_ok();
    fields.retain(|name, value| value.is_string() || !matches!(&**name, "apiVersion" | "kind"));
    if !read(fields)
        && let Some(Value::Object(metadata)) = fields.get_mut(METADATA)
    {
        metadata.retain(|name, value| {
            read(&mut Map::from_iter([(METADATA.to_owned(), json!({ name: value }))]))
        });
        read(fields);
    }
}

/// A cheap check for unknown fields, nulls, and labels or annotations that are not strings. No API
/// write stores such metadata, but an edited export can contain it.
pub(super) fn may_be_malformed(metadata: &Value) -> bool {
    let are_strings =
        |map: &Value| map.as_object().is_some_and(|map| map.values().all(Value::is_string));
    metadata.as_object().into_iter().flatten().any(|(name, value)| match name.as_str() {
        "labels" | "annotations" => !are_strings(value),
        _ => {
            value.is_null()
                || ObjectMeta::type_def().is_some_and(|known| known.field(name).is_none())
        }
    })
}

fn read_type_meta(fields: &Map<String, Value>, path: &Path) -> Result<(), Error> {
    let invalid = ["apiVersion", "kind"]
        .into_iter()
        .find_map(|name| Some((name, fields.get(name).filter(|value| !value.is_string())?)));
    invalid.map_or(Ok(()), |(name, value)| {
        Err(Error::invalid(&path.child(name), bad_value(value), "must be a string").private())
    })
}

fn read_metadata(fields: &mut Map<String, Value>, path: &Path) -> Result<(), Error> {
    let (Some(metadata), Some(known)) = (fields.get_mut(METADATA), ObjectMeta::type_def()) else {
        return Ok(());
    };
    let decoded = decode(known, Tree::from(metadata.clone())).map_err(|mismatch| {
        let rule = loggable::shown_mismatch(known, metadata)
            .unwrap_or_else(|| loggable::expectation(&mismatch));
        let detail = Detail::with_rule(mismatch.to_string(), rule);
        Error::invalid(&path.child(METADATA), bad_value(metadata), detail).private()
    })?;
    *metadata = decoded.value;
    known.prune(metadata);
    if let Value::Object(fields) = metadata {
        fields.retain(|_, value| !value.is_null());
    }
    Ok(())
}

/// Validates the embedded resources in a value, like Kubernetes' `objectmeta.Validate`. The value
/// itself is checked only if `is_resource` is set.
pub(crate) fn validate(node: &Node, value: &Value, path: &Path, is_resource: bool) -> ErrorList {
    let mut errors = ErrorList::default();
    walk(&mut errors, node, value, path, is_resource);
    errors
}

fn walk(errors: &mut ErrorList, node: &Node, value: &Value, path: &Path, is_resource: bool) {
    match value {
        _ if !is_resource && !node.contains.embedded => {}
        Value::Object(fields) => {
            if is_resource {
                check(errors, value, path, node.release);
            }
            for (name, child) in sorted(fields) {
                if let Some(schema) = node.property(name) {
                    walk(errors, schema, child, &path.child(name), schema.embedded);
                } else if let Some(schema) = node.additional_schema() {
                    walk(errors, schema, child, &path.key(name), schema.embedded);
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

fn check(errors: &mut ErrorList, object: &Value, path: &Path, release: Release) {
    let detail = if release.has(Change::JsonErrorValues) { "" } else { "must not be empty" };
    for name in ["apiVersion", "kind"] {
        if object.get(name).is_none() {
            errors.push(Error::required(&path.child(name), detail));
        }
    }

    for name in ["apiVersion", "kind"] {
        let Some(value) = object.get(name) else { continue };
        let path = path.child(name);
        match value.as_str() {
            None => errors.push(Error::invalid(&path, bad_value(value), "must be a string")),
            Some("") => errors.push(Error::invalid(&path, "", "must not be empty")),
            Some(text) => check_name(errors, name, text, &path),
        }
    }

    if let Some(metadata) = object.get(METADATA).filter(|metadata| !metadata.is_null()) {
        let mut found = ErrorList::default();
        check_metadata(&mut found, metadata, path);
        errors.extend(found.into_iter().map(|error| error.with_origin(EMBEDDED_METADATA)));
    }
}

fn check_name(errors: &mut ErrorList, child: &str, text: &str, path: &Path) {
    if child == "apiVersion" {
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
    if child == "kind" && !problem.is_empty() {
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

    // Server-side apply ignores an error in decoding the metadata, so it is reported here.
    if let Err(error) =
        read_metadata(&mut Map::from_iter([(METADATA.to_owned(), metadata.clone())]), path)
    {
        return errors.push(error);
    }

    let namespace = metadata.get("namespace").and_then(Value::as_str).unwrap_or_default();
    if !namespace.is_empty() {
        let path = path.child(METADATA).child("namespace");
        let invalid = format::dns_label(namespace, Unit::Characters).into_iter();
        errors.extend(invalid.map(|problem| Error::invalid(&path, namespace, problem)));
    }

    let mut named = serde_json::json!({ "metadata": metadata });
    let has_name =
        metadata.get("name").and_then(Value::as_str).is_some_and(|name| !name.is_empty());
    if !has_name && let Some(fields) = named["metadata"].as_object_mut() {
        // Embedded resources need no name, but ObjectMeta validation requires one.
        fields.insert("name".to_owned(), "fakename".into());
    }

    let found = object_meta::validate(&Metadata::of(&named), NameRule::PathSegment);
    errors.extend(found.into_iter().map(|mut error| {
        let nil = Path::nil();
        let prefix = if *path == nil { String::new() } else { format!("{path}.") };
        error.field = prefix + &error.field;
        error
    }));
}
