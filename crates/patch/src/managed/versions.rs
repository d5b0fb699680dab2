//! Version conversion: each entry's field paths refer to the API version that it was written in.

use std::borrow::Cow;
use std::collections::BTreeMap;

use api::decode::decode_value;
use api::schema::TypeDef;
use serde_json::Value;

use super::metadata::copy_without_managed_fields;
use crate::fieldset::FieldSet;
use crate::typed::{Comparison, compare_objects};

/// The known versions of a kind. For a custom resource, they include the CRD's unserved versions.
pub trait Versions {
    /// The kind's type in that group and version; `None` if the version is unknown.
    fn type_def(&self, group_version: &str) -> Option<&TypeDef>;

    /// Converts a canonical object between known versions. Returns `None` on failure, which drops
    /// the entries of that version.
    fn convert(&self, object: &Value, from: &str, to: &str) -> Option<Value>;

    /// Like [`Self::convert`]. `_step` is the prefix for the error message if the conversion fails.
    fn convert_in_step(&self, _step: &str, object: &Value, from: &str, to: &str) -> Option<Value> {
        self.convert(object, from, to)
    }

    /// Whether objects are decoded into a fixed type, which drops unknown fields and `null`.
    fn is_typed(&self) -> bool {
        true
    }

    /// Whether an update that cannot be tracked keeps the stored managedFields. If not, it clears
    /// them.
    fn keeps_entries_on_failure(&self) -> bool {
        true
    }
}

/// A kind that is served in one version only.
#[derive(Debug, Clone, Copy)]
pub struct OneVersion<'a> {
    /// The group and version.
    pub group_version: &'a str,
    /// The kind's type.
    pub type_def: &'a TypeDef,
}

impl Versions for OneVersion<'_> {
    fn type_def(&self, group_version: &str) -> Option<&TypeDef> {
        (group_version == self.group_version).then_some(self.type_def)
    }

    fn convert(&self, object: &Value, from: &str, to: &str) -> Option<Value> {
        (from == to).then(|| object.clone())
    }
}

/// Converts an object to version `to`; `None` if that is unknown or the conversion fails.
/// managedFields are dropped, unless both versions are the same.
pub(super) fn converted<'v>(
    versions: &dyn Versions,
    step: &str,
    object: &'v Value,
    from: &str,
    to: &str,
) -> Option<Cow<'v, Value>> {
    if from == to {
        return Some(Cow::Borrowed(object));
    }

    let type_def = versions.type_def(to)?;
    let object = copy_without_managed_fields(object);
    if !versions.is_typed() {
        return versions.convert_in_step(step, &object, from, to).map(Cow::Owned);
    }

    let canonical = decode_value(versions.type_def(from)?, object).ok()?;
    let converted = versions.convert(&canonical, from, to)?;
    // Decode again to add the fields that Go always writes, even as `null`. An apply counts them as
    // present when it prunes.
    decode_value(type_def, converted).ok().map(Cow::Owned)
}

/// An old and a new object, with their diff cached per API version.
pub(super) struct ObjectChange<'a> {
    versions: &'a dyn Versions,
    group_version: &'a str,
    old: &'a Value,
    new: &'a Value,
    ignored: &'a FieldSet,
    seen: BTreeMap<String, Option<Comparison>>,
}

impl<'a> ObjectChange<'a> {
    /// The change from one object to another, both in the endpoint's version.
    pub(super) fn new(endpoint: &super::Endpoint<'a>, old: &'a Value, new: &'a Value) -> Self {
        Self {
            versions: endpoint.versions,
            group_version: endpoint.group_version,
            old,
            new,
            ignored: endpoint.reset_fields,
            seen: BTreeMap::new(),
        }
    }

    /// The diff in `group_version`; `None` if that is unknown or a conversion fails.
    pub(super) fn in_version(&mut self, group_version: &str) -> Option<&Comparison> {
        if !self.seen.contains_key(group_version) {
            let comparison = self.compared(group_version);
            self.seen.insert(group_version.to_owned(), comparison);
        }
        self.seen.get(group_version)?.as_ref()
    }

    /// The diff in the endpoint's version.
    pub(super) fn into_comparison(mut self) -> Comparison {
        let seen = self.seen.remove(self.group_version);
        seen.unwrap_or_else(|| self.compared(self.group_version)).unwrap_or_default()
    }

    fn compared(&self, group_version: &str) -> Option<Comparison> {
        let type_def = self.versions.type_def(group_version)?;
        let steps = [
            ("failed to convert old object: ", self.old),
            ("failed to convert new object: ", self.new),
        ];

        let [old, new] = steps.map(|(step, object)| {
            converted(self.versions, step, object, self.group_version, group_version)
        });

        let mut comparison = compare_objects(type_def, &*old?, &*new?);
        // A custom resource's endpoint knows the reset fields of its own version only.
        if self.versions.is_typed() || group_version == self.group_version {
            comparison.ignore(self.ignored);
        }
        Some(comparison)
    }
}
