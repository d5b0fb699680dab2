//! kube-apiserver compares atomic lists as Go values, in which a quantity keeps its spelling. So an
//! update that sends `1000m` for a stored `1` changes the list, and takes it over.

use api::schema::{Shape, TypeDef};
use serde_json::Value;

use super::node::Node;

/// The decoded `object` with the quantities in its atomic lists as they were sent; `None` if that
/// is how they are. `sent` is called only if there are any.
pub fn with_sent_quantities(
    type_def: &TypeDef,
    object: &Value,
    sent: impl FnOnce() -> Option<Value>,
) -> Option<Value> {
    let mut pointers = Vec::new();
    in_struct(type_def, object, false, &mut pointers);
    let sent = (!pointers.is_empty()).then(sent)??;
    let mut respelt = None;
    for pointer in pointers {
        let Some(given) = sent.pointer(&pointer) else { continue };
        let given = Value::from(
            given.as_str().map_or_else(|| given.to_string(), |text| text.trim().to_owned()),
        );
        if object.pointer(&pointer) != Some(&given) {
            *respelt.get_or_insert_with(|| object.clone()).pointer_mut(&pointer)? = given;
        }
    }
    respelt
}

fn in_struct(type_def: &TypeDef, value: &Value, is_atomic: bool, found: &mut Vec<String>) {
    for (name, value) in value.as_object().into_iter().flatten() {
        if let Some(field) = type_def.field(name) {
            below(name, &field.shape, value, is_atomic, found);
        }
    }
}

/// Adds the JSON pointers, which start at `key`, of the quantities in atomic lists.
fn below(
    key: &dyn ToString,
    shape: &Shape,
    value: &Value,
    is_atomic: bool,
    found: &mut Vec<String>,
) {
    let start = found.len();
    match (shape, value) {
        (Shape::Quantity, _) if is_atomic => found.push(String::new()),
        (Shape::Struct(type_def), _) => in_struct(type_def, value, is_atomic, found),
        (Shape::Map(shape), Value::Object(entries)) => {
            entries.iter().for_each(|(key, entry)| below(key, shape, entry, is_atomic, found));
        }
        (Shape::List(list), Value::Array(items)) => {
            let is_atomic = is_atomic || Node::List(list).is_atomic();
            for (index, item) in items.iter().enumerate() {
                below(&index, &list.item, item, is_atomic, found);
            }
        }
        _ => {}
    }
    for pointer in &mut found[start..] {
        *pointer = format!("/{}{pointer}", key.to_string().replace('~', "~0").replace('/', "~1"));
    }
}
