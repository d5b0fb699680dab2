//! Decodes and prunes a CRD's subschemas under `items`, `additionalProperties` and
//! `additionalItems`. `JSONSchemaProps` types these keywords as arbitrary JSON, so the regular
//! decoder skips them.

use api::decode::decode_in_place;
use api::json::Fields;
use api::schema::TypeDef;
use serde_json::Value;

/// Keywords whose subschemas the regular decoder skips.
const UNTYPED: [&str; 3] = ["items", "additionalProperties", "additionalItems"];
/// Keywords that hold a subschema or a list of subschemas.
const JUNCTORS: [&str; 4] = ["allOf", "oneOf", "anyOf", "not"];
/// Keywords that hold a map of subschemas.
const MAPS: [&str; 3] = ["properties", "patternProperties", "definitions"];

/// Decodes in place the subschemas of a CRD that the regular decoder left as arbitrary JSON.
/// `props` is the type `JSONSchemaProps`. Unknown keywords are dropped without a warning, as in
/// kube-apiserver.
///
/// # Errors
///
/// The decoder's message for a keyword of the wrong type.
pub fn decode_nested_schemas(crd: &mut Value, props: &TypeDef) -> Result<(), String> {
    roots(crd).try_for_each(|schema| walk(schema, props, true))
}

/// Drops empty keywords from the subschemas that are typed as arbitrary JSON, which the regular
/// pruning of a CRD skips.
pub fn prune_nested_schemas(crd: &mut Value, props: &TypeDef) {
    for schema in roots(crd) {
        prune(schema, props);
    }
}

/// Whether [`prune_nested_schemas`] would change the CRD.
#[must_use]
pub fn nested_schemas_need_pruning(crd: &Value, props: &TypeDef) -> bool {
    let mut versions = crd.member("spec").items("versions").iter();
    versions.any(|version| needs_pruning(&version["schema"]["openAPIV3Schema"], props))
}

/// The schemas in a CRD's `spec` at any depth, except those under `dependencies`.
pub(super) fn all_schemas(spec: &Value) -> impl Iterator<Item = &Value> {
    let versions = spec.items("versions").iter();
    let mut pending: Vec<_> =
        versions.map(|version| &version["schema"]["openAPIV3Schema"]).collect();
    std::iter::from_fn(move || {
        let schema = pending.pop()?;
        for (keyword, value) in schema.as_object().into_iter().flatten() {
            match value {
                Value::Object(schemas) if MAPS.contains(&&**keyword) => {
                    pending.extend(schemas.values());
                }
                _ if !UNTYPED.contains(&&**keyword) && !JUNCTORS.contains(&&**keyword) => {}
                Value::Array(schemas) => pending.extend(schemas),
                nested => pending.push(nested),
            }
        }
        Some(schema)
    })
}

fn roots(crd: &mut Value) -> impl Iterator<Item = &mut Value> {
    let versions = crd.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
    versions
        .into_iter()
        .flatten()
        .filter_map(|version| version.pointer_mut("/schema/openAPIV3Schema"))
}

fn prune(schema: &mut Value, props: &TypeDef) {
    for (keyword, value) in schema.as_object_mut().into_iter().flatten() {
        for nested in subschemas(keyword, value) {
            if UNTYPED.contains(&&**keyword) {
                props.prune(nested);
            }
            prune(nested, props);
        }
    }
}

fn needs_pruning(schema: &Value, props: &TypeDef) -> bool {
    schema.as_object().into_iter().flatten().any(|(keyword, value)| {
        let is_untyped = UNTYPED.contains(&&**keyword);
        let check =
            |nested| (is_untyped && props.needs_pruning(nested)) || needs_pruning(nested, props);
        match value {
            Value::Object(schemas) if MAPS.contains(&&**keyword) => schemas.values().any(check),
            _ if !is_untyped && !JUNCTORS.contains(&&**keyword) => false,
            Value::Array(schemas) => schemas.iter().any(check),
            nested => check(nested),
        }
    })
}

fn walk(schema: &mut Value, props: &TypeDef, is_decoded: bool) -> Result<(), String> {
    if !is_decoded && schema.is_object() {
        let decoded = decode_in_place(props, schema.take());
        *schema = decoded.map_err(|mismatch| mismatch.to_string())?.value;
    }
    let Value::Object(keywords) = schema else { return Ok(()) };

    if keywords.get("items").is_some_and(|items| !items.is_object() && !items.is_array()) {
        keywords.shift_remove("items");
    }
    for (keyword, value) in keywords {
        if matches!(&**keyword, "additionalProperties" | "additionalItems")
            && !matches!(value, Value::Null | Value::Bool(_) | Value::Object(_))
        {
            return Err("boolean or JSON schema expected".to_owned());
        }
        let is_decoded = !UNTYPED.contains(&&**keyword);
        for nested in subschemas(keyword, value) {
            walk(nested, props, is_decoded)?;
        }
    }
    Ok(())
}

/// Returns the subschemas in a keyword's value.
fn subschemas<'v>(keyword: &str, value: &'v mut Value) -> Vec<&'v mut Value> {
    let is_map = MAPS.contains(&keyword);
    if !is_map && !UNTYPED.contains(&keyword) && !JUNCTORS.contains(&keyword) {
        return Vec::new();
    }
    match (value, is_map) {
        (Value::Object(schemas), true) => schemas.values_mut().collect(),
        (Value::Array(schemas), _) => schemas.iter_mut().collect(),
        (schema, _) => vec![schema],
    }
}
