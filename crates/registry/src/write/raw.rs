//! What becomes of raw JSON, of which every byte counts ([`kinds::raw`]).

use std::sync::Arc;

use kinds::defaults;
use kinds::raw::RawMember;
use serde_json::Value;
use validation::field::{Error, ErrorList, Path, Shown};

use super::WriteContext;
use crate::objects::{Object, metadata};
use codec::raw::RawTexts;

const IMMUTABLE: &str = "field is immutable";

/// How a write spells raw JSON.
#[derive(Debug, Clone, Default)]
pub enum RawJson {
    /// As it is stored.
    #[default]
    Stored,
    /// As the client sent it.
    Sent(Arc<RawTexts>),
    /// As it stands in an answer: what patches change is such a document.
    Compact,
    /// As maps are written: strategic patches and applies are merged as maps.
    Maps,
}

impl RawJson {
    /// As the client sent it.
    pub fn sent(texts: RawTexts) -> Self {
        Self::Sent(Arc::new(texts))
    }
}

impl WriteContext<'_> {
    /// The same, with raw JSON spelled so.
    pub fn with_raw_json(mut self, raw_json: RawJson) -> Self {
        self.options.raw_json = raw_json;
        self
    }

    /// The raw JSON of an object that was just made from the live one or from a body.
    pub(super) fn raw_texts(&self, object: &mut Value, live: Option<&Object>) -> RawTexts {
        let members = self.resource.raw;
        if members.is_empty() {
            return RawTexts::default();
        }
        let stored = live.map(Object::raw).unwrap_or_default();
        let spelled = match &self.options.raw_json {
            RawJson::Stored => return stored,
            RawJson::Sent(texts) => RawTexts::clone(texts),
            RawJson::Compact => stored.compacted(),
            RawJson::Maps => RawTexts::canonical(members, object),
        };
        spelled.below(self.subresource.names(), &stored)
    }

    /// Counts a change of nothing but the spelling of what is asked for, which nobody else sees.
    pub(super) fn count_raw_change(
        &self,
        changed: &[&RawMember],
        object: &mut Value,
        live: &Value,
    ) {
        let kind = &self.resource.kind;
        let is_asked_for = changed.iter().any(|member| member.path.first() == Some(&"spec"));
        let generation = |object: &Value| object["metadata"]["generation"].as_i64();
        let counts = defaults::has_generation(&kind.group, &kind.kind);
        if is_asked_for && counts && generation(object) == generation(live) {
            let next = generation(live).unwrap_or(0).saturating_add(1);
            metadata::set(object, "generation", next.into());
        }
    }

    /// The members of the object whose raw JSON changes.
    pub(super) fn changed_raw(
        &self,
        (object, raw): (&Value, &RawTexts),
        (live, live_raw): (&Value, &RawTexts),
    ) -> Vec<&'static RawMember> {
        let members = self.resource.raw.iter();
        let changed = members
            .filter(|member| raw.of_member(member, object) != live_raw.of_member(member, live));
        changed.collect()
    }
}

/// Refuses changes of raw JSON that must not change.
pub(super) fn check(
    changed: &[&'static RawMember],
    object: &Value,
    raw: &RawTexts,
    errors: &mut ErrorList,
) {
    for member in changed {
        let Some(name) = member.immutable else { continue };
        if errors.iter().any(|error| error.field == name) {
            continue;
        }
        let shown = match (member.path, &*raw.compacted().of_member(member, object)) {
            ([_], [(_, text)]) => Shown::plain(text.clone()),
            _ => Shown::null(),
        };
        errors.push(Error::invalid(&Path::new(name), shown, IMMUTABLE));
    }
}
