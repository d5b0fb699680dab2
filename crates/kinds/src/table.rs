//! Tables, which `kubectl get` prints.
//!
//! Cells are computed from canonical JSON, in which any field may be absent or null. The cell then
//! shows what kube-apiserver shows for the zero value of the field's type.

use features::Release;
use serde_json::Value;

pub use crate::common::cells::{GENERIC, NONE, PLAIN, age_of, cell};
pub use crate::common::fields::age;
#[expect(deprecated, reason = "released paths")]
pub use crate::compat::table_of as of;
#[doc(hidden)]
pub use crate::groups::core::pod::table::row_conditions as pod_row_conditions;
use crate::groups::{self, core::pod};
pub use crate::kind::{Cells, Column, Table};

/// The Table of a built-in resource, such as `apps` and `deployments`; [`GENERIC`] if it has none.
#[must_use]
pub fn in_release(group: &str, plural: &str, release: Release) -> &'static Table {
    let Some(kind) = groups::find_resource(group, plural) else { return &GENERIC };
    let earlier = kind.table_before.filter(|(change, _)| !release.has(*change));
    earlier.map(|(_, table)| table).or(kind.table).unwrap_or(&GENERIC)
}

/// The conditions of an object's row; only that of a finished pod has any.
#[must_use]
pub fn row_conditions(table: &Table, object: &Value) -> Option<Value> {
    std::ptr::eq(table, &pod::table::POD).then(|| pod::table::row_conditions(object))?
}
