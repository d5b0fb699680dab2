//! Field ownership for all writes other than server-side apply.
//!
//! Upstream: `FieldManager.Update` and `Updater.Update`.

use std::borrow::Cow;

use serde_json::Value;

use super::metadata::{managed_fields, with_managed_fields};
use super::ownership::{base_of_update, is_new};
use super::{Endpoint, Writer};
use crate::fieldset::FieldSet;

/// Tracks field ownership for a create, update or patch. Returns `new` with its `managedFields`.
///
/// `live` is the stored object, `None` on create. `new` is decoded and defaulted, with the
/// request's `managedFields`. The writer owns the fields that it added or changed, and removed
/// fields lose their owners. Objects stored without `managedFields` stay without them, unless the
/// request sets some. If an object does not fit the schema, as when a list item lacks its key,
/// `Versions::keeps_entries_on_failure` decides whether the stored entries are kept or cleared.
#[must_use]
pub fn update(
    endpoint: &Endpoint<'_>,
    live: Option<&Value>,
    new: Value,
    writer: Writer<'_>,
) -> Value {
    let entries = updated_entries(endpoint, live, &new, writer, FieldSet::to_fields_v1);
    with_managed_fields(new, entries)
}

/// The managedFields that [`update`] gives the new object, with the result of `encode` as the
/// `fieldsV1` of each tracked entry.
#[must_use]
pub fn updated_entries(
    endpoint: &Endpoint<'_>,
    live: Option<&Value>,
    new: &Value,
    writer: Writer<'_>,
    encode: fn(&FieldSet) -> Value,
) -> Vec<Value> {
    let Some(type_def) = endpoint.versions.type_def(endpoint.group_version) else {
        return Vec::new();
    };

    let live = live.map_or_else(|| Cow::Owned(type_def.zero()), Cow::Borrowed);
    let mut entries = base_of_update(endpoint, &live, new);
    let tracks = !entries.0.is_empty() || is_new(&live);
    if tracks && !entries.track_update(endpoint, &live, new, writer) {
        let keeps = endpoint.versions.keeps_entries_on_failure();
        return if keeps { managed_fields(&live).to_vec() } else { Vec::new() };
    }

    entries.encode_with(encode)
}
