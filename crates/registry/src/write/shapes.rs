//! Reuses the managedFields of new objects that have the same *shape*, meaning the same fields and
//! list items, such as the pods of one template.
//!
//! Their `fieldsV1` is as large as the rest of the object, so it is kept as JSON text. The object
//! has an empty `fieldsV1` until it is encoded for storage.

use std::sync::Arc;

use codec::json::{levels, to_vec};
use patch::fieldset::fields_v1_text;
use serde_json::{Value, json};
use tuning::Tunable;

use super::{LEVELS_MAX, WriteContext};
use crate::admission::Phase;
use crate::objects::{FieldsText, metadata};

const SHAPE_BYTES_MAX: Tunable = Tunable::new(16 << 10);

impl WriteContext<'_> {
    /// Sets the managedFields of a new object. If they can be cached, `fieldsV1` is left empty in
    /// the object and is returned as serialized JSON, to be inserted when the object is stored.
    pub(super) fn set_initial_managed_fields(&self, object: &mut Value) -> Option<FieldsText> {
        let Some((mut entries, text)) = self.cached_managed_fields(object) else {
            let entries = self.managed_fields(None, object);
            metadata::set(object, "managedFields", entries);
            return None;
        };
        debug_assert_eq!(*text, to_vec(&self.managed_fields(None, object)[0]["fieldsV1"]));
        entries[0]["time"] = self.registry.clock.timestamp().to_string().into();
        metadata::set(object, "managedFields", entries);
        Some(text)
    }

    /// The object's managedFields entries with an empty `fieldsV1`, and the encoded `fieldsV1`.
    fn cached_managed_fields(&self, object: &Value) -> Option<(Value, FieldsText)> {
        let shape = self.managed_fields_cache_key(object)?;
        if let Some(known) = self.store.shapes.get(&shape) {
            return Some(known);
        }
        // Skip the cache for a deeply nested object. Its `fieldsV1` is nested about as deeply, and
        // would bypass the nesting limit if it were kept as text.
        if levels(object) >= LEVELS_MAX / 2 {
            return None;
        }
        let mut entries = self.managed_fields_with(None, object, |set| fields_v1_text(set).into());
        let text = std::mem::replace(&mut entries.get_mut(0)?["fieldsV1"], json!({}));
        let text = FieldsText::from(text.as_str()?.as_bytes());
        self.store.shapes.insert(shape, entries.clone(), Arc::clone(&text));
        Some((entries, text))
    }

    /// Returns the cache key for the object's managedFields. Returns `None` if the cache cannot be
    /// used, for example because a webhook, a conversion or a dry run needs the complete
    /// managedFields.
    fn managed_fields_cache_key(&self, object: &Value) -> Option<Vec<u8>> {
        let request = self.attributes(metadata::text(object, "name"), None);
        let is_shown = |phase| self.registry.admission.shows_object(phase, &request);
        let is_plain = self.resource.is_typed()
            && self.resource.is_stored_as_served()
            && self.subresource.is_none()
            && !self.options.dry_run
            && object["metadata"]["managedFields"].is_null()
            && !is_shown(Phase::Mutate)
            && !is_shown(Phase::Validate);
        if !is_plain {
            return None;
        }
        let mut shape = Vec::with_capacity(4096);
        push_text(&mut shape, &self.options.manager)?;
        push_text(&mut shape, self.resource.api_version())?;
        append_shape(&mut shape, object, false).map(|()| shape)
    }
}

/// Appends the parts of `value` that managedFields depend on to the cache key `shape`; `None` if
/// that gets too long. Inside a list, strings are appended whole, because any of them may identify
/// an item. Elsewhere it only matters whether a string is a zero value: `""` or the quantity `"0"`.
fn append_shape(shape: &mut Vec<u8>, value: &Value, in_list: bool) -> Option<()> {
    match value {
        Value::Object(fields) => {
            shape.push(b'{');
            for (name, field) in fields {
                push_text(shape, name)?;
                append_shape(shape, field, in_list)?;
            }
        }
        Value::Array(items) => {
            shape.push(b'[');
            items.iter().try_for_each(|item| append_shape(shape, item, true))?;
        }
        Value::String(text) if in_list || text.len() <= 1 => push_text(shape, text)?,
        Value::String(_) => shape.push(b's'),
        scalar => serde_json::to_writer(&mut *shape, scalar).ok()?,
    }
    shape.push(b';');
    (shape.len() <= SHAPE_BYTES_MAX.get()).then_some(())
}

/// Appends `text` between two bytes 0xff, which no UTF-8 text contains; `None` if it is too long.
fn push_text(shape: &mut Vec<u8>, text: &str) -> Option<()> {
    if text.len() > SHAPE_BYTES_MAX.get() {
        return None;
    }
    shape.push(0xff);
    shape.extend_from_slice(text.as_bytes());
    shape.push(0xff);
    Some(())
}
