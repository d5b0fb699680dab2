//! Field ownership: `metadata.managedFields` and server-side apply.
//!
//! [`apply()`] is server-side apply, and [`update`] tracks ownership for all other writes. Objects
//! include `apiVersion` and `kind`. Neither function resets fields: the caller must copy the
//! fields that the endpoint cannot change from the live object.
//!
//! Upstream: `FieldManager` in `k8s.io/apimachinery/pkg/util/managedfields`.

pub(crate) mod apply;
mod conflict;
pub(crate) mod entries;
mod last_applied;
mod metadata;
mod ownership;
mod scale;
mod times;
pub(crate) mod update;
mod versions;

use api::quote::is_printable;
use api::time::Timestamp;

pub use apply::{ApplyError, Merged, apply};
pub use conflict::{Cause, Conflicts};
pub use entries::decoding_error;
pub use entries::join_updates;
pub use metadata::copy_without_managed_fields;
pub use scale::ScaleParent;
pub use times::keep_times_if_unchanged;
pub use update::{update, updated_entries};
pub use versions::{OneVersion, Versions};

use crate::fieldset::{FieldSet, Path};

/// The manager that gets the existing fields in an apply to an object without managedFields.
const BEFORE_FIRST_APPLY: &str = "before-first-apply";
/// The manager into which the oldest `Update` entries are merged.
const ANCIENT_CHANGES: &str = "ancient-changes";
/// The number of `Update` entries per object above which the oldest ones are merged.
const UPDATE_ENTRIES_MAX: usize = 10;
/// The maximum length of a manager name derived from `User-Agent`.
const MANAGER_BYTES_MAX: usize = 128;

/// The resource or subresource that a write targets.
#[derive(Clone, Copy)]
pub struct Endpoint<'a> {
    /// The group and version of the URL, such as `flowcontrol.apiserver.k8s.io/v1`; objects come in
    /// and go out in this version.
    pub group_version: &'a str,
    /// The kind, such as `FlowSchema`.
    pub kind: &'a str,
    /// The subresource, such as `status`; empty for the object itself.
    pub subresource: &'a str,
    /// The fields of which writes to this endpoint never gain ownership. These are usually fields
    /// that it cannot change, such as `status` for the object itself.
    pub reset_fields: &'a FieldSet,
    /// The versions of the kind.
    pub versions: &'a dyn Versions,
}

impl std::fmt::Debug for Endpoint<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoint")
            .field("group_version", &self.group_version)
            .field("kind", &self.kind)
            .field("subresource", &self.subresource)
            .field("reset_fields", &self.reset_fields)
            .finish_non_exhaustive()
    }
}

/// The field manager and time of a write.
#[derive(Debug, Clone, Copy)]
pub struct Writer<'a> {
    /// The manager's name; empty counts as `unknown`.
    pub manager: &'a str,
    /// The time of the write.
    pub now: Timestamp,
}

impl<'a> Writer<'a> {
    fn name(self) -> &'a str {
        if self.manager.is_empty() { "unknown" } else { self.manager }
    }
}

/// The `reset_fields` for a write to the object itself, for kinds with a status subresource.
#[must_use]
pub fn reset_on_main() -> FieldSet {
    [Path::of_fields(&["status"])].into_iter().collect()
}

/// The `reset_fields` for a write to `/status`, for kinds where it can change only the status.
#[must_use]
pub fn reset_on_status() -> FieldSet {
    [Path::of_fields(&["metadata"]), Path::of_fields(&["spec"])].into_iter().collect()
}

/// The default manager name: the printable characters of `User-Agent` before the first slash, at
/// most 128 bytes.
#[must_use]
pub fn manager_from_user_agent(user_agent: &str) -> String {
    let product = user_agent.split('/').next().unwrap_or_default();
    let mut name = String::new();
    for character in product.chars().filter(|character| is_printable(*character)) {
        if name.len() + character.len_utf8() > MANAGER_BYTES_MAX {
            break;
        }
        name.push(character);
    }
    name
}

#[cfg(test)]
mod tests;
