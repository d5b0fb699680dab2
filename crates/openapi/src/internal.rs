//! Items for the other crates of the workspace. They may change in any commit.

use std::sync::Arc;

use api::schema::TypeDef;

pub use crate::recorded::tags::is_tagged;
pub use crate::recorded::type_in;
pub use crate::recorded::types::wire_paths;

/// A built-in type with the fields of all releases, for protobuf.
#[must_use]
pub fn wire_type(type_def: &Arc<TypeDef>) -> Arc<TypeDef> {
    Arc::clone(crate::recorded::type_of_any_release(&type_def.openapi_name).unwrap_or(type_def))
}
