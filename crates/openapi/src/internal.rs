//! Items for the other crates of the workspace. They may change in any commit.

use std::sync::Arc;

use api::schema::TypeDef;
use features::Release;

pub use crate::recorded::tags::is_tagged;
pub use crate::recorded::types::wire_paths;

/// A built-in type with the fields of all releases, for protobuf.
#[must_use]
pub fn wire_type(type_def: &Arc<TypeDef>) -> Arc<TypeDef> {
    Arc::clone(crate::recorded::type_of_any_release(&type_def.openapi_name).unwrap_or(type_def))
}

/// A built-in type with the fields and validation tags of a release.
#[must_use]
pub fn type_in(openapi_name: &str, release: Release) -> Option<&'static Arc<TypeDef>> {
    crate::recorded::type_of_release(openapi_name, release)
}
