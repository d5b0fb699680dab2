//! The `additionalPrinterColumns` of CRDs: `PATH \0 OBJECT`.
//!
//! What must hold: cells have their column's type.

use crds::definition::Cell;
use crds::definition::Definition;
use features::Release;
use serde_json::{Value, json};

use crate::seeds::definition;
use crate::{bounded, json, texts};

const TYPES: [&str; 5] = ["boolean", "date", "integer", "number", "string"];

pub(super) fn run(data: &[u8]) {
    let Some([path, object]) = texts(data) else { return };
    let Some(object) = json(object) else { return };
    bounded(|| {
        for column_type in TYPES {
            let Some(cell) = cell(path, column_type, &object) else { return };
            let Cell::Value(cell) = cell else {
                assert_eq!(column_type, "date");
                continue;
            };
            let fits = match column_type {
                "boolean" => cell.is_boolean(),
                "integer" => cell.is_i64(),
                "number" => cell.is_number(),
                _ => cell.is_string(),
            };
            assert!(fits || cell.is_null(), "{column_type} {cell}");
        }
    });
}

/// Computes an object's cell in a printer column. Returns `None` for an invalid JSONPath, which
/// produces no column.
fn cell(path: &str, column_type: &str, object: &Value) -> Option<Cell> {
    let mut definition = definition(&json!({"type": "object"}));
    definition["spec"]["versions"][0]["additionalPrinterColumns"] =
        json!([{"name": "x", "type": column_type, "jsonPath": path}]);
    let definition = Definition::parse(&definition, Release::default())
        .expect("columns do not keep it from being read");
    definition.versions[0].columns.first().map(|column| column.cell(object))
}
