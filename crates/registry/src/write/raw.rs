//! Handles `RawExtension` fields ("raw JSON") in writes. They are compared byte for byte (see
//! [`kinds::raw`]).
//!
//! Parsing loses their exact text, so it is passed to the store separately, as `RawTexts`.

use std::borrow::Cow;
use std::sync::Arc;

use api::raw::{EACH, RawMember};
use api::status::Status;
use kinds::defaults;
use patch::managed::copy_without_managed_fields;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};

use super::WriteContext;
use crate::objects::{Object, metadata};
use crate::{Subresource, errors};
use codec::raw::RawTexts;

pub(super) const IMMUTABLE: &str = "field is immutable";
const SET_ONCE: &str = "field cannot be modified once set";

/// How a write encodes raw JSON fields.
#[derive(Debug, Clone, Default)]
pub enum RawJson {
    /// Keep the text that is already stored.
    #[default]
    Stored,
    /// Use the exact text that the client sent.
    Sent(Arc<RawTexts>),
    /// Use the stored text, compacted as in a response. JSON patches and merge patches are applied
    /// to that form.
    Compact,
    /// Encode the parsed value again. Strategic merge patches and applies merge parsed maps, so
    /// they lose the original text.
    Maps,
}

impl RawJson {
    /// Uses the exact texts that the client sent.
    pub fn sent(texts: RawTexts) -> Self {
        Self::Sent(Arc::new(texts))
    }
}

impl WriteContext<'_> {
    /// Sets how raw JSON fields are encoded.
    pub fn with_raw_json(mut self, raw_json: RawJson) -> Self {
        self.options.raw_json = raw_json;
        self
    }

    /// Returns the text to store for each `RawExtension` field of the new object. Fields that this
    /// request cannot write keep their stored text.
    pub(super) fn raw_texts(&self, object: &mut Value, live: Option<&Object>) -> RawTexts {
        let fields = self.resource.raw;
        if fields.is_empty() {
            return RawTexts::default();
        }
        let stored = live.map(Object::raw).unwrap_or_default();
        let texts = match &self.options.raw_json {
            RawJson::Stored => return stored,
            RawJson::Sent(texts) => RawTexts::clone(texts),
            RawJson::Compact => stored.compacted(),
            RawJson::Maps => RawTexts::canonical(fields, object),
        };
        if self.subresource.is_none() && self.resource.has_status {
            return stored.below(Subresource::STATUS.path(), &texts);
        }
        texts.below(self.subresource.path(), &stored)
    }

    /// Whether the kind has `RawExtension` fields and the apply changed nothing but managedFields.
    /// Those fields then keep their stored text.
    pub(super) fn keeps_raw_texts(&self, object: &Value, live: &Value) -> bool {
        let content = copy_without_managed_fields;
        !self.resource.raw.is_empty() && content(object) == content(live)
    }

    /// Fails if re-encoding a `RawExtension` would change the text of an immutable field. An apply
    /// re-encodes these fields even if defaulting has undone all of its changes.
    pub(super) fn check_reencoding(&self, live: &Value) -> Result<(), Status> {
        let group = &self.resource.kind.group;
        let plural = &self.resource.described.plural;
        let stored = self.registry.served().stores.peek(group, plural, self.namespace, self.name);
        let Some(stored) = stored else { return Ok(()) };
        let mut object = live.clone();
        let mut found = ErrorList::default();
        let raw = self.raw_texts(&mut object, Some(&stored.object));
        let changed = self.changed_raw_fields((&object, &raw), (live, &stored.object.raw()));
        check_immutable_fields(&changed, (&object, &raw), live, &mut found);
        errors::invalid(self.resource, self.name, &found)
    }

    /// Increments the generation if a `RawExtension` in `spec` changed only in its text, for
    /// example in key order. Comparing the parsed values does not detect that.
    pub(super) fn bump_generation_for_raw_change(
        &self,
        changed: &[&RawMember],
        object: &mut Value,
        live: &Value,
    ) {
        let kind = &self.resource.kind;
        let is_in_spec = changed.iter().any(|field| field.path.first() == Some(&"spec"));
        let generation = |object: &Value| object["metadata"]["generation"].as_i64();
        let counts = defaults::has_generation(&kind.group, &kind.kind);
        if is_in_spec && counts && generation(object) == generation(live) {
            let next = generation(live).unwrap_or(0).saturating_add(1);
            metadata::set(object, "generation", next.into());
        }
    }

    /// Returns the `RawExtension` fields that this update changes.
    pub(super) fn changed_raw_fields(
        &self,
        (object, raw): (&Value, &RawTexts),
        (live, live_raw): (&Value, &RawTexts),
    ) -> Vec<&'static RawMember> {
        let fields = self.resource.raw.iter();
        let changed =
            fields.filter(|field| raw.of_member(field, object) != live_raw.of_member(field, live));
        changed.collect()
    }
}

/// Rejects changes to immutable raw JSON fields.
pub(super) fn check_immutable_fields(
    changed: &[&'static RawMember],
    (object, raw): (&Value, &RawTexts),
    live: &Value,
    errors: &mut ErrorList,
) {
    for field in changed {
        // `name` is the path of the immutable field that holds this raw JSON. It gets at most one
        // error.
        let Some(name) = field.immutable else { continue };
        if errors.iter().any(|error| error.field == name) {
            continue;
        }

        // An immutable field in the status may be set or cleared, but not changed to another value.
        if let Some(part) = name.strip_prefix("status.") {
            if [object, live].iter().all(|each| !each["status"][part].is_null()) {
                errors.push(Error::invalid(&Path::new(name), Shown::null(), SET_ONCE));
            }
            continue;
        }

        // The error shows the text only if the raw JSON is itself a top-level field.
        let bad_value = match (field.path, &*raw.compacted().of_member(field, object)) {
            ([_], [(_, text)]) => Shown::plain(text.clone()),
            _ => Shown::null(),
        };
        errors.push(Error::invalid(&Path::new(name), bad_value, IMMUTABLE));
    }
}

/// Returns `live` with a placeholder for each changed `RawExtension` field inside a list, in every
/// item of that list. The managedFields code and validation compare parsed values, so this makes
/// them notice a change in the text alone. The placeholder must pass validation, because some rules
/// are relaxed if the old object is invalid.
pub(super) fn mask_changed_raw_json<'a>(live: &'a Value, changed: &[&RawMember]) -> Cow<'a, Value> {
    fn mask(value: &mut Value, path: &[&str]) {
        match (path, value) {
            ([], value) => *value = serde_json::json!({"\0": "changed"}),
            ([EACH, rest @ ..], Value::Array(items)) => {
                items.iter_mut().for_each(|item| mask(item, rest));
            }
            ([name, rest @ ..], value) => {
                value.get_mut(name).into_iter().for_each(|field| mask(field, rest));
            }
        }
    }
    let mut live = Cow::Borrowed(live);
    for field in changed.iter().filter(|field| field.path.contains(&EACH)) {
        mask(live.to_mut(), field.path);
    }
    live
}
