//! The Go names of fields and types, as kube-apiserver's decode errors show them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

use crate::schema::{Shape, TypeDef};

/// The Go type names that a struct's `TypeDef` lacks. One line of `go-names.jsonl`.
#[derive(Deserialize, Default)]
struct GoNames {
    name: &'static str,
    /// The Go type of each field whose shape does not determine it, such as a named string type.
    #[serde(default)]
    types: BTreeMap<&'static str, &'static str>,
    /// For each field that comes from an embedded struct, the path of embedded structs to it.
    #[serde(default)]
    within: BTreeMap<&'static str, &'static str>,
}

/// The Go names of a struct. The data file is parsed on first use.
fn names(owner: &TypeDef) -> Option<&'static GoNames> {
    static NAMES: LazyLock<BTreeMap<&'static str, GoNames>> = LazyLock::new(|| {
        let lines = include_str!("../../data/go-names.jsonl").lines();
        let names = lines.filter_map(|line| serde_json::from_str::<GoNames>(line).ok());
        names.map(|names| (names.name, names)).collect()
    });
    NAMES.get(owner.openapi_name.as_str())
}

/// The embedded structs that a field comes from, such as `RuleWithOperations.Rule`, if any. Go's
/// errors include them in the field's path.
pub(super) fn within(owner: &TypeDef, field: &str) -> Option<&'static str> {
    names(owner)?.within.get(field).copied()
}

/// The Go type of a field, if its shape does not determine it.
pub fn declared_name(owner: &TypeDef, field: &str) -> Option<&'static str> {
    names(owner)?.types.get(field).copied()
}

/// The type of the items of a list, or of the values of a map.
pub(super) fn item(declared: &'static str) -> Option<&'static str> {
    match declared.strip_prefix("map[") {
        Some(rest) => rest.split_once(']').map(|(_, value)| value),
        None => declared.strip_prefix("[]"),
    }
}

/// The Go type that a decode error names for a shape, if the field declares no named type.
pub(super) fn of_shape(shape: &Shape) -> String {
    match shape {
        // Times and int-or-strings are named by the type that they are decoded from.
        Shape::String(_) | Shape::Time | Shape::MicroTime => "string".to_owned(),
        Shape::Bool => "bool".to_owned(),
        Shape::Int32 | Shape::IntOrString => "int32".to_owned(),
        Shape::Int64 => "int64".to_owned(),
        Shape::Double => "float64".to_owned(),
        Shape::Bytes => "[]uint8".to_owned(),
        Shape::Quantity => "resource.Quantity".to_owned(),
        Shape::Json(_) => "interface {}".to_owned(),
        Shape::Struct(type_def) => type_def.qualified_name(),
        Shape::List(list) => format!("[]{}", inner(&list.item)),
        Shape::Map(shape) => format!("map[string]{}", inner(shape)),
    }
}

fn inner(shape: &Shape) -> String {
    match shape {
        Shape::Time => "v1.Time".to_owned(),
        Shape::MicroTime => "v1.MicroTime".to_owned(),
        Shape::IntOrString => "intstr.IntOrString".to_owned(),
        other => of_shape(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_of_names_is_read() {
        for line in include_str!("../../data/go-names.jsonl").lines() {
            let names: GoNames = serde_json::from_str(line).expect(line);
            assert!(!names.types.is_empty() || !names.within.is_empty(), "{line}");
        }
    }

    #[test]
    fn a_named_list_type_gives_no_item_type() {
        assert_eq!(item("[]v1.OperationType"), Some("v1.OperationType"));
        assert_eq!(item("map[string]v1.ExtraValue"), Some("v1.ExtraValue"));
        assert_eq!(item("v1.ResourceList"), None);
    }
}
