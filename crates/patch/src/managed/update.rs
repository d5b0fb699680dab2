//! Writes that are not applies.

use serde_json::Value;

use super::metadata::{managed_fields, with_managed_fields, without_managed_fields};
use super::ownership::{base_of_update, is_new, stripped};
use super::{Endpoint, Writer};

/// Updates the managedFields of a create, update or patch: gives back the new object with its
/// `managedFields`.
///
/// `live` is the stored object, `None` on create; `new` is what the request makes of it, decoded
/// and defaulted, with the `managedFields` the request sends. The writer owns what it added or
/// changed; nobody owns any longer what is gone. Objects that are stored without `managedFields`
/// stay without them. Where no set can be made of an object's fields, because an item of a list lacks
/// its key, the entries stay as they are stored.
#[must_use]
pub fn update(
    endpoint: &Endpoint<'_>,
    live: Option<&Value>,
    new: Value,
    writer: Writer<'_>,
) -> Value {
    let Some(type_def) = endpoint.versions.type_def(endpoint.group_version) else {
        return without_managed_fields(new);
    };
    let stored = live.map(managed_fields).unwrap_or_default();
    let live = live.cloned().unwrap_or_else(|| type_def.zero());
    let mut entries = base_of_update(endpoint, &live, &new);
    let (live, new) = stripped(&live, new);
    let tracks = !entries.0.is_empty() || is_new(&live);
    if tracks && !entries.track_update(endpoint, &live, &new, writer) {
        return with_managed_fields(new, stored.to_vec());
    }
    with_managed_fields(new, entries.encode())
}
