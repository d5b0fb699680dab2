//! Tables, which `kubectl get` prints.
//!
//! Cells are computed from canonical JSON, in which any field may be absent or null. The cell then
//! shows what kube-apiserver shows for the zero value of the field's type.

use features::Release;

pub use crate::common::cells::{GENERIC, NONE, PLAIN, age_of, cell};
pub use crate::common::fields::age;
#[expect(deprecated, reason = "released paths")]
pub use crate::compat::{row_conditions, table_of as of};
#[doc(hidden)]
pub use crate::groups::core::pod::table::row_conditions as pod_row_conditions;
pub use crate::kind::{Cells, Column, Table};
use crate::table_choice::TableChoice;

/// The Table of a built-in resource, such as `apps` and `deployments`; [`GENERIC`] if it has none.
#[must_use]
pub fn in_release(group: &str, plural: &str, release: Release) -> &'static Table {
    TableChoice::in_release(group, plural, release).table()
}
