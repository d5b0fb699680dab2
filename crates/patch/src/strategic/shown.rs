//! Reproduces the parts of a strategic merge patch and its result that appear in kube-apiserver's
//! errors and warnings.

use api::schema::{Shape, TypeDef};
use serde_json::{Map, Value};

use super::directive::{
    DELETE_FROM_PRIMITIVE_LIST, PATCH, RETAIN_KEYS, SET_ELEMENT_ORDER, discard_nulls, list_name,
    without_directives,
};
use super::lookup::{ListLookup, SchemaLookup};
use super::places::ItemIndex;

/// The patch as kube-apiserver leaves it after merging it into `target`: without the directives
/// that were applied, and without the lists that had a `$setElementOrder`.
#[must_use]
pub fn remainder_after_merge(type_def: &TypeDef, target: &Value, mut patch: Value) -> Value {
    if let Value::Object(fields) = &mut patch {
        remove_applied_directives(target, fields, SchemaLookup::Struct(type_def));
    }
    patch
}

fn remove_applied_directives(
    target: &Value,
    patch: &mut Map<String, Value>,
    lookup: SchemaLookup<'_>,
) {
    if let Some(directive) = patch.get(PATCH) {
        if directive == "replace" {
            patch.swap_remove(PATCH);
        }
        return;
    }

    let orders = patch
        .keys()
        .filter_map(|key| Some([key.as_str(), list_name(key, SET_ELEMENT_ORDER).ok()?]));
    let spent: Vec<_> = orders.flatten().chain([RETAIN_KEYS]).map(str::to_owned).collect();
    for name in spent {
        patch.swap_remove(&name);
    }

    for (name, value) in patch {
        match (&target[name], value) {
            _ if name.starts_with(DELETE_FROM_PRIMITIVE_LIST) => {}
            (before @ Value::Object(_), Value::Object(fields)) => {
                if let (false, Ok(inner)) = (lookup.replaces(name), lookup.map_member(name)) {
                    remove_applied_directives(before, fields, inner);
                }
            }
            (Value::Array(before), Value::Array(items)) => {
                if let Ok(list) = lookup.list_member(name) {
                    remove_applied_item_directives(before, items, list);
                }
            }
            (_, new) => {
                discard_nulls(new);
                if let Some(kept @ Value::Object(_)) = without_directives(new.clone()) {
                    *new = kept;
                }
            }
        }
    }
}

fn remove_applied_item_directives(target: &[Value], patch: &mut [Value], lookup: ListLookup<'_>) {
    let Some(key) = lookup.merge_key() else { return };
    let places = ItemIndex::of(target, Some(key));
    for item in patch.iter_mut().filter(|item| item.get(PATCH).is_none()) {
        if let (Some(place), Value::Object(fields)) = (places.find(item), item) {
            remove_applied_directives(&target[place], fields, lookup.item);
        }
    }
}

/// The sorted paths of the first `max` unknown fields of a patched object. Unlike the paths that
/// decoding reports, these paths omit map keys.
#[must_use]
pub fn unknown_fields(type_def: &TypeDef, object: &Value, max: usize) -> Vec<String> {
    let mut search = UnknownFieldSearch { path: String::new(), found: Vec::new(), max };
    search.fields(type_def, object);
    search.found.sort();
    search.found
}

struct UnknownFieldSearch {
    path: String,
    found: Vec<String>,
    max: usize,
}

impl UnknownFieldSearch {
    fn fields(&mut self, type_def: &TypeDef, value: &Value) {
        let length = self.path.len();
        for (name, member) in value.as_object().into_iter().flatten() {
            self.path.extend([if length == 0 { "" } else { "." }, name]);
            match type_def.field(name) {
                Some(field) => self.value(&field.shape, member),
                None if type_def.open || self.found.len() == self.max => {}
                None => self.found.push(self.path.clone()),
            }
            self.path.truncate(length);
        }
    }

    fn value(&mut self, shape: &Shape, value: &Value) {
        match (shape, value) {
            (Shape::Struct(type_def), _) => self.fields(type_def, value),
            (Shape::List(list), Value::Array(items)) => {
                let length = self.path.len();
                for (index, item) in items.iter().enumerate() {
                    self.path.push_str(&format!("[{index}]"));
                    self.value(&list.item, item);
                    self.path.truncate(length);
                }
            }
            (Shape::Map(shape), Value::Object(members)) => {
                for member in members.values() {
                    self.value(shape, member);
                }
            }
            _ => {}
        }
    }
}
