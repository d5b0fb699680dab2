//! Checks whether a path of field names exists in the type tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use api::schema::{Described, Shape, TypeRef};
use openapi::recorded;
use serde_json::Value;

use super::sources::workspace;

/// The standard resource names that look like field names. They are keys of a `ResourceList`.
const RESOURCE_NAMES: [&str; 4] = ["cpu", "memory", "pods", "storage"];

/// Whether a name is a map key by its form. Field names are in camel case, except for the `x-`
/// extensions of a schema; nearly all keys that Kubernetes defines have a dot, slash or dash.
fn is_map_key(name: &str) -> bool {
    (name.contains(['.', '/', '-']) && !name.starts_with("x-")) || RESOURCE_NAMES.contains(&name)
}

/// The shapes of all fields of all types, by field name.
#[derive(Default)]
pub(super) struct Tables {
    types: BTreeSet<String>,
    fields: BTreeMap<String, Vec<Shape>>,
}

impl Tables {
    pub(super) fn load() -> Self {
        let mut tables = Self::default();
        let lines =
            fs::read_to_string(workspace().join("crates/openapi/data/types.jsonl")).unwrap();
        for line in lines.lines() {
            let line: Value = serde_json::from_str(line).unwrap();
            let type_def =
                recorded::type_in(line["name"].as_str().unwrap(), features::Release::default())
                    .unwrap();
            tables.add(&Shape::Struct(TypeRef::Owned(type_def.clone())));
        }
        tables.types.clear();
        let versions = recorded::group_versions().iter();
        for resource in versions.flat_map(|each| each.resources(features::Release::LATEST)) {
            let of_all_releases = recorded::wire_type(&resource.type_def);
            tables.add(&Shape::Struct(TypeRef::Owned(of_all_releases)));
        }
        tables.add(&api::meta::DeleteOptions::shape());
        tables.add(&api::meta::status::Status::shape());
        tables
    }

    fn add(&mut self, shape: &Shape) {
        match item(shape) {
            Shape::Map(value) => self.add(value),
            Shape::Struct(type_def) if self.types.insert(type_def.openapi_name.clone()) => {
                for field in &type_def.fields {
                    self.fields.entry(field.name.clone()).or_default().push(field.shape.clone());
                    self.add(&field.shape);
                }
            }
            _ => {}
        }
    }

    /// Whether some type has this path.
    fn has(&self, path: &[String]) -> bool {
        let Some((first, rest)) = path.split_first() else { return true };
        let Some(shapes) = self.fields.get(first) else {
            // The value that the name is looked up in is unknown, so it may also be a set of plugin
            // names or enum values.
            let is_constant = first.starts_with(char::is_uppercase);
            return rest.is_empty() && (is_map_key(first) || is_constant);
        };
        let mut shapes: Vec<&Shape> = shapes.iter().collect();
        for name in rest {
            // `selector` is a map in a Service and a struct elsewhere. The map must not excuse a
            // misspelt field of the struct.
            let is_key = is_map_key(name)
                || !shapes.iter().any(|shape| matches!(item(shape), Shape::Struct(_)));
            let children = shapes.into_iter().filter_map(|shape| match item(shape) {
                Shape::Struct(type_def) => type_def.field(name).map(|field| &field.shape),
                Shape::Map(value) => is_key.then_some(&**value),
                any @ Shape::Json(_) => (is_key || self.fields.contains_key(name)).then_some(any),
                _ => None,
            });
            shapes = children.collect();
        }
        !shapes.is_empty()
    }

    /// Returns the path to report if `name` is not a field of any of its `parents`.
    ///
    /// One matching parent is enough, because code that serves several types, such as all volume
    /// sources, reads fields that only some of them have. A parent of unknown origin counts only if
    /// no parent is known.
    pub(super) fn missing(&self, parents: &BTreeSet<Vec<String>>, name: &str) -> Option<String> {
        let mut paths = Vec::new();
        for parent in parents {
            let has_table = parent.first().is_some_and(|first| self.fields.contains_key(first));
            if has_table && self.has(parent) {
                paths.push([parent.clone(), vec![name.to_owned()]].concat());
            }
        }
        // A map or free-form JSON among the parents would accept any name, so the name is also
        // checked without a parent.
        let is_known = self.has(&[name.to_owned()]);
        let fits_a_parent = paths.is_empty() || paths.iter().any(|path| self.has(path));
        if is_known && fits_a_parent {
            return None;
        }
        Some(paths.first().map_or(name.to_owned(), |path| path.join(".")))
    }
}

/// The shape of a list's innermost items. Any other shape is returned unchanged.
fn item(shape: &Shape) -> &Shape {
    if let Shape::List(list) = shape { item(&list.item) } else { shape }
}
