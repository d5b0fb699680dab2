//! Finds the sets in a CRD whose items are not scalars.

use std::collections::BTreeSet;

use api::json::Fields;
use serde_json::Value;

use super::nested::all_schemas;

/// Returns which of the types `array` and `object` occur as the item type of a set, in any version.
#[must_use]
pub fn composite_set_items(definition: &Value) -> BTreeSet<&str> {
    all_schemas(definition.member("spec"))
        .filter(|schema| schema.text("x-kubernetes-list-type") == "set")
        .map(|set| set.member("items").text("type"))
        .filter(|items| matches!(*items, "array" | "object"))
        .collect()
}
