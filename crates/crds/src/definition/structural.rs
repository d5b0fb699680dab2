//! Checks that a schema is structural. Every field and item needs a type, unless it is
//! int-or-string or preserves unknown fields. The root's `allOf`, `anyOf`, `oneOf` and `not` may
//! only constrain fields that are declared outside of them.

use api::json::Fields;
use expressions::pattern::Pattern;
use serde_json::Value;
use validation::field::{Detail, Error, ErrorList, Path};

/// The position of a schema in its parent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SchemaPosition {
    Root,
    Item,
    Field,
}

/// Returns the violations sorted by message, like Kubernetes' `ValidateStructural`.
pub(super) fn validate(schema: &Value, path: &Path) -> ErrorList {
    let mut errors = ErrorList::default();
    walk(&mut errors, schema, SchemaPosition::Root, path);
    check_completeness(&mut errors, schema, Some(schema), path, path);
    let mut errors: Vec<Error> = errors.into_iter().collect();
    errors.sort_by_cached_key(ToString::to_string);
    errors.into_iter().collect()
}

/// Returns the error that Kubernetes' `NewStructural` gives for a keyword it cannot represent. The
/// structural checks are skipped for such a schema.
pub(super) fn unconvertible(schema: &Value) -> Option<String> {
    let keywords = schema.as_object()?;
    keywords.iter().find_map(|(keyword, value)| match (keyword.as_str(), value) {
        ("id" | "$schema" | "$ref" | "patternProperties" | "dependencies" | "definitions", _) => {
            let name = if keyword == "$schema" { "schema" } else { keyword };
            (!schema.is_blank(keyword))
                .then(|| format!("OpenAPIV3Schema '{name}' is not supported"))
        }
        ("additionalItems", Value::Bool(_) | Value::Object(_)) => {
            Some("OpenAPIV3Schema 'additionalItems' is not supported".to_owned())
        }
        ("items", Value::Array(_)) => {
            Some("OpenAPIV3Schema 'items' must be a schema, but is an array".to_owned())
        }
        ("x-kubernetes-preserve-unknown-fields", Value::Bool(false)) => {
            Some(format!("internal error: '{keyword}' must be true or undefined"))
        }
        ("items" | "additionalProperties" | "not", _) => unconvertible(value),
        ("allOf" | "anyOf" | "oneOf", Value::Array(all)) => all.iter().find_map(unconvertible),
        ("properties", Value::Object(all)) => all.values().find_map(unconvertible),
        _ => None,
    })
}

fn walk(errors: &mut ErrorList, schema: &Value, level: SchemaPosition, path: &Path) {
    if !schema.is_object() {
        return;
    }

    if schema.has("items") {
        walk(errors, schema.member("items"), SchemaPosition::Item, &path.child("items"));
    } else if schema.text("type") == "array" {
        errors.push(Error::required(&path.child("items"), "must be specified"));
    }
    for (name, property) in schema.sorted("properties") {
        walk(errors, property, SchemaPosition::Field, &path.child("properties").key(name));
    }
    if schema.has("additionalProperties") {
        let path = path.child("additionalProperties");
        if level == SchemaPosition::Root {
            errors.push(Error::forbidden(&path, "must not be used at the root"));
        }
        walk(errors, schema.member("additionalProperties"), SchemaPosition::Field, &path);
    }

    check_extensions(errors, schema, path);
    check_values(errors, schema, path);
    check_types(errors, schema, level, path);
    check_metadata(errors, schema, level, path);

    if schema.flag("x-kubernetes-embedded-resource")
        && !schema.flag("x-kubernetes-preserve-unknown-fields")
        && schema.sorted("properties").is_empty()
    {
        let detail = "must not be empty if x-kubernetes-embedded-resource is true without \
                      x-kubernetes-preserve-unknown-fields";
        errors.push(Error::required(&path.child("properties"), detail));
    }
}

fn check_extensions(errors: &mut ErrorList, schema: &Value, path: &Path) {
    if !schema.flag("x-kubernetes-int-or-string") {
        return;
    }
    for name in ["x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource"] {
        if schema.flag(name) {
            let detail = "must be false if x-kubernetes-int-or-string is true";
            errors.push(Error::invalid(&path.child(name), true, detail));
        }
    }
}

fn check_types(errors: &mut ErrorList, schema: &Value, level: SchemaPosition, path: &Path) {
    let kind = schema.text("type");
    let type_path = || path.child("type");
    let open = ["x-kubernetes-int-or-string", "x-kubernetes-preserve-unknown-fields"];
    let embedded = schema.flag("x-kubernetes-embedded-resource");
    if embedded && kind != "object" {
        let detail = "must be object if x-kubernetes-embedded-resource is true";
        errors.push(if kind.is_empty() {
            Error::required(&type_path(), detail)
        } else {
            Error::invalid(&type_path(), kind, detail)
        });
    } else if kind.is_empty() && !open.iter().any(|mark| schema.flag(mark)) {
        let detail = match level {
            SchemaPosition::Root => "must not be empty at the root",
            SchemaPosition::Item => "must not be empty for specified array items",
            SchemaPosition::Field => "must not be empty for specified object fields",
        };
        errors.push(Error::required(&type_path(), detail));
    }

    if embedded && schema.has("additionalProperties") {
        let detail = "must not be used if x-kubernetes-embedded-resource is set";
        errors.push(Error::forbidden(&path.child("additionalProperties"), detail));
    }
    if level == SchemaPosition::Root && !kind.is_empty() && kind != "object" {
        errors.push(Error::invalid(&type_path(), kind, "must be object at the root"));
    }
}

/// Checks the schemas of a resource's `kind`, `apiVersion` and `metadata`. At the root, `metadata`
/// may constrain only `name` and `generateName`.
fn check_metadata(errors: &mut ErrorList, schema: &Value, level: SchemaPosition, path: &Path) {
    if level != SchemaPosition::Root && !schema.flag("x-kubernetes-embedded-resource") {
        return;
    }

    let properties = path.child("properties");
    for name in ["kind", "apiVersion"] {
        let property = schema.member("properties").member(name);
        if property.is_object() && property.text("type") != "string" {
            let path = properties.key(name).child("type");
            errors.push(Error::invalid(&path, property.text("type"), "must be string"));
        }
    }

    let metadata = schema.member("properties").member("metadata");
    if !metadata.is_object() {
        return;
    }
    let path = properties.key("metadata");
    if metadata.text("type") != "object" {
        errors.push(Error::invalid(&path.child("type"), metadata.text("type"), "must be object"));
    }
    if level == SchemaPosition::Root && !constrains_only_names(metadata) {
        let detail = "must not specify anything other than name and generateName, but metadata is \
                      implicitly specified";
        errors.push(Error::forbidden(&path, detail));
    }
}

/// The keywords that a schema sets. As in kube-apiserver, some keywords count as unset if their
/// value is empty.
fn keywords(schema: &Value) -> impl Iterator<Item = &str> {
    const UNSET_IF_EMPTY: [&str; 7] =
        ["allOf", "anyOf", "definitions", "dependencies", "enum", "oneOf", "patternProperties"];
    let names = schema.as_object().into_iter().flatten().map(|(name, _)| name.as_str());
    names.filter(|name| !(UNSET_IF_EMPTY.contains(name) && schema.is_blank(name)))
}

fn is_int_or_string(schema: &Value) -> bool {
    let is_only = |each: &Value, name| each.text("type") == name && keywords(each).count() == 1;
    matches!(schema.items("anyOf"), [first, second] if is_only(first, "integer") && is_only(second, "string"))
}

fn constrains_only_names(metadata: &Value) -> bool {
    let names = ["name", "generateName"];
    let properties = metadata.sorted("properties");
    properties.iter().all(|(name, _)| names.contains(&name.as_str()))
        && keywords(metadata).all(|name| matches!(name, "type" | "properties" | "default"))
}

/// Checks a schema's `pattern` and its junctors (`allOf`, `anyOf`, `oneOf` and `not`). Junctors
/// must not set `type`, except in the int-or-string form
/// `anyOf: [{type: integer}, {type: string}]`.
fn check_values(errors: &mut ErrorList, schema: &Value, path: &Path) {
    let skips_first = schema.items("allOf").first().is_some_and(is_int_or_string);
    check_value_validation(errors, schema, path, is_int_or_string(schema), skips_first);
}

fn check_value_validation(
    errors: &mut ErrorList,
    schema: &Value,
    path: &Path,
    skips_any: bool,
    skips_first: bool,
) {
    if !skips_any {
        for (index, each) in schema.items("anyOf").iter().enumerate() {
            check_nested(errors, each, &path.child("anyOf").index(index), false);
        }
    }
    for (index, each) in schema.items("allOf").iter().enumerate() {
        check_nested(errors, each, &path.child("allOf").index(index), skips_first && index == 0);
    }
    for (index, each) in schema.items("oneOf").iter().enumerate() {
        check_nested(errors, each, &path.child("oneOf").index(index), false);
    }
    if schema.has("not") {
        check_nested(errors, schema.member("not"), &path.child("not"), false);
    }

    let pattern = schema.text("pattern");
    if !pattern.is_empty()
        && let Err(error) = Pattern::compile(pattern)
    {
        let text = format!("must be a valid regular expression, but isn't: {error}");
        let detail = Detail::of_compile_error(pattern, text);
        errors.push(Error::invalid(&path.child("pattern"), pattern, detail));
    }
}

/// Keywords that are forbidden inside `allOf`, `anyOf`, `oneOf` and `not`, with their messages.
const FORBIDDEN: [(&str, &str); 12] = [
    ("type", "must be empty to be structural"),
    ("additionalProperties", "must be undefined to be structural"),
    ("default", "must be undefined to be structural"),
    ("title", "must be empty to be structural"),
    ("description", "must be empty to be structural"),
    ("nullable", "must be false to be structural"),
    ("x-kubernetes-preserve-unknown-fields", "must be false to be structural"),
    ("x-kubernetes-embedded-resource", "must be false to be structural"),
    ("x-kubernetes-int-or-string", "must be false to be structural"),
    ("x-kubernetes-list-map-keys", "must be empty to be structural"),
    ("x-kubernetes-list-type", "must be undefined to be structural"),
    ("x-kubernetes-map-type", "must be undefined to be structural"),
];

fn check_nested(errors: &mut ErrorList, schema: &Value, path: &Path, skips_any: bool) {
    if !schema.is_object() {
        return;
    }

    check_value_validation(errors, schema, path, skips_any, false);
    check_nested(errors, schema.member("items"), &path.child("items"), false);
    for (name, property) in schema.sorted("properties") {
        check_nested(errors, property, &path.child("properties").key(name), false);
    }

    for (name, detail) in FORBIDDEN {
        let is_set = match schema.member(name) {
            Value::Null | Value::Bool(false) => false,
            Value::String(text) => !text.is_empty(),
            Value::Array(items) => !items.is_empty(),
            _ => true,
        };
        if is_set {
            errors.push(Error::forbidden(&path.child(name), detail));
        }
    }

    if !schema.items("x-kubernetes-validations").is_empty() {
        let detail = "must be empty to be structural";
        errors.push(Error::forbidden(&path.child("x-kubernetes-validations"), detail));
    }
    if schema.member("properties").has("metadata") {
        let path = path.child("properties").key("metadata");
        errors.push(Error::forbidden(&path, "must not be specified in a nested context"));
    }
}

/// Checks that `schema` declares every field or item that a junctor of `constraint` mentions.
fn check_completeness(
    errors: &mut ErrorList,
    constraint: &Value,
    schema: Option<&Value>,
    path: &Path,
    constraint_path: &Path,
) {
    let each = |errors: &mut ErrorList, constraint: &Value, constraint_path: Path| {
        check_nested_completeness(errors, constraint, schema, path, &constraint_path);
    };
    each(errors, constraint.member("not"), constraint_path.child("not"));
    for junctor in ["allOf", "anyOf", "oneOf"] {
        for (index, constraint) in constraint.items(junctor).iter().enumerate() {
            each(errors, constraint, constraint_path.child(junctor).index(index));
        }
    }
}

fn check_nested_completeness(
    errors: &mut ErrorList,
    constraint: &Value,
    schema: Option<&Value>,
    path: &Path,
    constraint_path: &Path,
) {
    if !constraint.is_object() {
        return;
    }
    let Some(schema) = schema else {
        let detail = format!("because it is defined in {constraint_path}");
        errors.push(Error::required(path, detail));
        return;
    };

    check_completeness(errors, constraint, Some(schema), path, constraint_path);
    let items = Some(schema.member("items")).filter(|items| items.is_object());
    let items_path = path.child("items");
    let constraint_items = constraint_path.child("items");
    check_nested_completeness(
        errors,
        constraint.member("items"),
        items,
        &items_path,
        &constraint_items,
    );

    for (name, constraint) in constraint.sorted("properties") {
        let property = Some(schema.member("properties").member(name));
        let property = property.filter(|property| property.is_object());
        let path = path.child("properties").key(name);
        let constraint_path = constraint_path.child("properties").key(name);
        check_nested_completeness(errors, constraint, property, &path, &constraint_path);
    }
}
