//! Makes the spelling of quantities count as a change for managedFields, as in kube-apiserver.
//!
//! kube-apiserver compares atomic lists as Go values, in which a quantity keeps its spelling. So an
//! update that sends `1000m` for a stored `1` changes the list, and takes ownership of it.
//!
//! A stored Go quantity also caches its text, unless it is in a map. Go's parser does not cache the
//! text of a binary quantity whose number is a multiple of 8. So outside maps, a quantity such as
//! `512Mi` counts as changed in every update.

use api::schema::{Shape, TypeDef};
use serde_json::Value;

use super::node::SchemaNode;

/// A quantity in an atomic list.
struct QuantityLocation {
    pointer: String,
    /// Whether it is the value of a map, or a field of such a value.
    is_in_map: bool,
}

/// A copy of the decoded `object` in which the quantities of atomic lists are respelled wherever
/// kube-apiserver would see a difference from the stored form; `None` if there is no such quantity.
/// `sent` returns the object as the client sent it, and is called only if atomic lists contain
/// quantities.
pub fn with_sent_quantities(
    type_def: &TypeDef,
    object: &Value,
    sent: impl FnOnce() -> Option<Value>,
) -> Option<Value> {
    let mut found = Vec::new();
    collect_in_struct(type_def, object, false, &mut found);
    let sent = (!found.is_empty()).then(sent)?;

    let mut respelt = None;
    for QuantityLocation { pointer, is_in_map } in found {
        let Some(decoded) = object.pointer(&pointer).and_then(Value::as_str) else { continue };
        let mut given = match sent.as_ref().map(|sent| sent.pointer(&pointer)) {
            Some(Some(Value::String(text))) => text.trim().to_owned(),
            Some(Some(Value::Number(number))) => number.to_string(),
            // An omitted quantity is stored as `0`, but differs from a parsed `0` in Go.
            Some(_) if !is_in_map && decoded == "0" => "0m".to_owned(),
            _ => decoded.to_owned(),
        };

        if !is_in_map && is_binary_multiple_of_eight(&given) {
            given.insert(0, '0');
        }

        if given != decoded {
            *respelt.get_or_insert_with(|| object.clone()).pointer_mut(&pointer)? = given.into();
        }
    }
    respelt
}

fn is_binary_multiple_of_eight(text: &str) -> bool {
    let count = text.trim_end_matches(char::is_alphabetic).parse::<u64>();
    text.ends_with('i')
        && !text.starts_with('+')
        && count.is_ok_and(|count| count.is_multiple_of(8))
}

fn collect_in_struct(
    type_def: &TypeDef,
    value: &Value,
    is_atomic: bool,
    found: &mut Vec<QuantityLocation>,
) {
    for (name, value) in value.as_object().into_iter().flatten() {
        if let Some(field) = type_def.field(name) {
            collect_quantities(name, &field.shape, value, is_atomic, found);
        }
    }
}

/// Adds the quantities in atomic lists within `value` to `found`. Their JSON pointers start with
/// `key`.
fn collect_quantities(
    key: &dyn ToString,
    shape: &Shape,
    value: &Value,
    is_atomic: bool,
    found: &mut Vec<QuantityLocation>,
) {
    let start = found.len();

    match (shape, value) {
        (Shape::Quantity, _) if is_atomic => {
            found.push(QuantityLocation { pointer: String::new(), is_in_map: false });
        }
        (Shape::Struct(type_def), _) => collect_in_struct(type_def, value, is_atomic, found),
        (Shape::Map(shape), Value::Object(entries)) => {
            for (key, entry) in entries {
                collect_quantities(key, shape, entry, is_atomic, found);
            }
            // The pointers are still relative to the map, and each `/` begins one step: `/KEY` is
            // a value of the map, and `/KEY/FIELD` is a field of that value.
            for quantity in &mut found[start..] {
                let steps_below_map = quantity.pointer.matches('/').count();
                quantity.is_in_map |= steps_below_map <= 2;
            }
        }
        (Shape::List(list), Value::Array(items)) => {
            let is_atomic = is_atomic || SchemaNode::List(list).is_atomic();
            for (index, item) in items.iter().enumerate() {
                collect_quantities(&index, &list.item, item, is_atomic, found);
            }
        }
        _ => {}
    }

    for QuantityLocation { pointer, .. } in &mut found[start..] {
        *pointer = format!("/{}{pointer}", key.to_string().replace('~', "~0").replace('/', "~1"));
    }
}
