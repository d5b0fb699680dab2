//! Strategic merge patches: merge patches with directives, and with list merge keys from the
//! schema.
//!
//! Upstream: `StrategicMergeMapPatch` in `k8s.io/apimachinery/pkg/util/strategicpatch`.

mod directive;
mod list;
mod lookup;
mod map;
mod order;
mod places;
mod restore;
pub(crate) mod shown;

use api::decode::Tree;
use api::schema::TypeDef;
use serde_json::{Map, Value};

pub use restore::restore;
pub use shown::{remainder_after_merge, unknown_fields};

use crate::duplicates::note_duplicates;
use crate::{PatchError, Patched};

/// Applies a strategic merge patch to an object of that type.
///
/// # Errors
///
/// [`PatchError::BadRequest`] for a patch that is not an object, a malformed directive name or an
/// invalid `$retainKeys`, [`PatchError::Unprocessable`] for lists of lists, and, as in
/// kube-apiserver, [`PatchError::Internal`] for other errors, such as an unknown `$patch` value, a
/// missing merge key or a mixed list.
pub fn strategic(type_def: &TypeDef, target: Value, patch: Tree) -> Result<Patched, PatchError> {
    let mut problems = Vec::new();
    note_duplicates(&patch, "", &mut problems);

    let target = match target {
        Value::Object(members) => members,
        _ => Map::new(),
    };

    let patch = match patch.into_value() {
        Value::Object(members) => members,
        Value::Null => Map::new(),
        other => {
            return Err(PatchError::BadRequest(format!(
                "json: cannot unmarshal {} into Go value of type map[string]interface {{}}",
                Tree::from(other).kind()
            )));
        }
    };

    let merged = map::merge(target, patch, lookup::SchemaLookup::Struct(type_def))?;
    Ok(Patched { value: Value::Object(merged), problems })
}

#[cfg(test)]
mod tests;
