//! Formats a spec like kube-apiserver's internal Go struct, with Go field names and no field
//! omitted. This format appears in the error message when a client tries to change a mandatory
//! FlowSchema or priority level.

use api::schema::{Field, Presence, Shape, TypeDef};
use serde_json::{Map, Value};

use crate::field::Shown;

/// Formats `value` as the internal Go type of `shape`.
pub(super) fn format_as_go_type(shape: &Shape, value: &Value) -> Shown {
    Shown::json(&to_go_value(shape, value))
}

/// Renames the fields to their Go names and fills in absent ones with `null` or the zero value.
fn to_go_struct(type_def: &TypeDef, value: &Value) -> Value {
    let field_value = |field: &Field| match value.get(&field.name) {
        Some(present) if !present.is_null() => to_go_value(&field.shape, present),
        _ if field.presence == Presence::OmitZero => field.shape.zero(),
        _ => Value::Null,
    };
    let fields: Map<String, Value> = type_def
        .fields
        .iter()
        .map(|field| (go_field_name(&field.name), field_value(field)))
        .collect();
    Value::Object(fields)
}

fn to_go_value(shape: &Shape, value: &Value) -> Value {
    match (shape, value) {
        (Shape::Struct(type_def), value) => to_go_struct(type_def, value),
        (Shape::List(list), Value::Array(items)) => {
            items.iter().map(|item| to_go_value(&list.item, item)).collect()
        }
        (_, scalar) => scalar.clone(),
    }
}

/// The Go name of a JSON field: `apiGroups` becomes `APIGroups`; others are just capitalized.
fn go_field_name(name: &str) -> String {
    if let Some(rest) = name.strip_prefix("api") {
        return format!("API{rest}");
    }
    let mut letters = name.chars();
    let first = letters.next().map(|letter| letter.to_ascii_uppercase());
    first.into_iter().chain(letters).collect()
}
