//! Decodes the schemas below `items` and its like, which the type of a CRD declares as any JSON.

use api::decode::{Tree, decode};
use api::schema::TypeDef;
use serde_json::{Map, Value};

/// Keywords that hold a schema or a list of them, and are typed as any JSON.
const UNTYPED: [&str; 3] = ["items", "additionalProperties", "additionalItems"];
/// Keywords that hold a schema or a list of them, and those that hold a map of them.
const JUNCTORS: [&str; 4] = ["allOf", "oneOf", "anyOf", "not"];
const MAPS: [&str; 3] = ["properties", "patternProperties", "definitions"];

/// Brings these schemas of a decoded CRD into the form of the others; `props` is `JSONSchemaProps`.
/// Unknown keywords are dropped without a warning, as in kube-apiserver.
///
/// # Errors
///
/// The decoder's message for a keyword of the wrong type.
pub fn decode_nested_schemas(crd: &mut Value, props: &TypeDef) -> Result<(), String> {
    let versions = crd.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
    let versions = versions.into_iter().flatten();
    let mut schemas = versions.filter_map(|version| version.pointer_mut("/schema/openAPIV3Schema"));
    schemas.try_for_each(|schema| walk(schema, props, true))
}

fn walk(schema: &mut Value, props: &TypeDef, is_decoded: bool) -> Result<(), String> {
    let Value::Object(keywords) = schema else { return Ok(()) };
    if !is_decoded {
        decode_keywords(keywords, props)?;
    }
    for (keyword, value) in keywords {
        let is_decoded = is_decoded && !UNTYPED.contains(&&**keyword);
        for nested in nested(keyword, value) {
            walk(nested, props, is_decoded)?;
        }
    }
    Ok(())
}

/// The schemas that a keyword holds.
fn nested<'v>(keyword: &str, value: &'v mut Value) -> Vec<&'v mut Value> {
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

/// Decodes one schema. Those in it are set aside meanwhile, so that each is decoded once.
fn decode_keywords(keywords: &mut Map<String, Value>, props: &TypeDef) -> Result<(), String> {
    let mut set_aside = Vec::new();
    for (keyword, value) in keywords.iter_mut() {
        if let (true, Value::Object(schemas)) = (MAPS.contains(&&**keyword), &mut *value) {
            // The order in which they come out of decoding.
            schemas.sort_keys();
        }
        let schemas = nested(keyword, value)
            .into_iter()
            .map(|schema| schema.as_object_mut().map(std::mem::take));
        let schemas: Vec<_> = schemas.collect();
        if !schemas.is_empty() {
            set_aside.push((keyword.clone(), schemas));
        }
    }
    let tree = Tree::from(Value::Object(std::mem::take(keywords)));
    let mut decoded = decode(props, tree).map_err(|mismatch| mismatch.to_string())?.value;
    props.prune(&mut decoded);
    for (keyword, schemas) in set_aside {
        let Some(value) = decoded.get_mut(&keyword) else { continue };
        for (place, schema) in nested(&keyword, value).into_iter().zip(schemas) {
            if let Some(schema) = schema {
                *place = Value::Object(schema);
            }
        }
    }
    if let Value::Object(decoded) = decoded {
        *keywords = decoded;
    }
    Ok(())
}
