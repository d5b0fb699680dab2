//! Items for the other crates of the workspace. They may change in any commit.

pub use crate::definition::json_path::syntax::filter_end;
pub use crate::definition::set_items::composite_set_items;
pub use crate::float::whole_floats_to_integers;
pub use crate::rules::timing::{RuleWork, time_rules_with};
pub use crate::schema::embedded::EMBEDDED_METADATA;
pub use crate::schema::findings::{Findings, check_object, check_status};

/// The path of the field below which a printer column reads; empty if it can read any.
#[must_use]
pub fn field_of_column(column: &crate::definition::Column) -> Vec<&str> {
    column.leading_fields()
}

/// Whether two versions of one CRD have the same schema.
#[must_use]
pub fn is_same_schema(one: &crate::schema::Schema, other: &crate::schema::Schema) -> bool {
    one.has_source_of(other)
}

/// Like [`crate::Schema::read_stored`]. Returns whether the object may have changed.
pub fn read_in_place(schema: &crate::Schema, object: &mut serde_json::Value) -> bool {
    schema.read_in_place(object)
}
