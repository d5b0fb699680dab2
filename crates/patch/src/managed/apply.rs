//! Server-side apply.
//!
//! Upstream: `FieldManager.Apply` and `Updater.Apply`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use api::decode::decode_in_place;
use api::json::Fields as _;
use api::schema::TypeDef;
use serde_json::Value;

use super::conflict::Conflicts;
use super::entries::{Entries, EntryIdentity, Operation, OwnedFields};
use super::last_applied::{KUBECTL, fields_of_last_applied, update_last_applied};
use super::metadata::{copy_without_managed_fields, managed_fields, with_managed_fields};
use super::ownership::NEVER_OWNED;
use super::versions::{ObjectChange, converted};
use super::{BEFORE_FIRST_APPLY, Endpoint, Writer};
use crate::fieldset::{FieldSet, equal};
use crate::strategic::restore;
use crate::typed::{Duplicates, field_set, merge, remove, validate, with_named_fields};

/// Why an apply failed. The variant determines the HTTP status.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// 400 with this message.
    #[error("{0}")]
    BadRequest(String),
    /// 409 with the conflicts as message and causes.
    #[error(transparent)]
    Conflict(Conflicts),
    /// 500 with this message and no reason.
    #[error("{0}")]
    Internal(String),
}

/// The result of an apply.
#[derive(Debug)]
pub struct Merged {
    /// The new object.
    pub object: Value,
    /// Whether the merge result equalled the live object. This is checked before decoding and
    /// defaulting, so `object` can equal the live object even if this is false.
    pub is_same: bool,
}

/// Performs a server-side apply. Returns the new object with its `managedFields`, decoded and
/// defaulted if its kind is typed.
///
/// `live` is the stored object, if any; `applied` is the request body. The manager ends up owning
/// the body's fields, except the endpoint's `reset_fields` and fields that never have an owner,
/// such as `metadata.name`. Fields that it no longer applies are removed, unless another manager
/// owns them. Changing another manager's field is a conflict unless `force` is set. The entry's
/// time is set only if the merge changes the object.
///
/// # Errors
///
/// See [`ApplyError`].
pub fn apply(
    endpoint: &Endpoint<'_>,
    live: Option<&Value>,
    applied: &Value,
    writer: Writer<'_>,
    force: bool,
) -> Result<Merged, ApplyError> {
    check_body(endpoint, applied)?;

    let type_def = endpoint
        .versions
        .type_def(endpoint.group_version)
        .ok_or_else(|| ApplyError::Internal(format!("{} is not served", endpoint.group_version)))?;

    let entries =
        Entries::decode(live.map(managed_fields).unwrap_or_default()).map_err(|error| {
            ApplyError::Internal(format!("failed to decode managed fields: {error}"))
        })?;
    let live = live.map_or_else(|| type_def.zero(), copy_without_managed_fields);

    if entries.0.is_empty() {
        check_untracked(endpoint, type_def, &live)?;
    }
    check_types(endpoint, type_def, &live, applied)?;

    let application = ValidatedApply { endpoint, type_def, live: &live, applied, writer };
    let entries = application.with_untracked_fields(entries);
    match application.run(&entries, force) {
        Err(ApplyError::Conflict(conflicts)) if writer.manager == KUBECTL => {
            application.migrate_from_client_side_apply(&entries, conflicts)
        }
        result => result,
    }
}

fn check_body(endpoint: &Endpoint<'_>, applied: &Value) -> Result<(), ApplyError> {
    let bad_request = |text: String| Err(ApplyError::BadRequest(text));
    if !applied.is_object() && !applied.is_null() {
        return bad_request(format!(
            "error decoding YAML: error unmarshaling JSON: while decoding JSON: json: cannot \
             unmarshal {} into Go value of type map[string]interface {{}}",
            api::decode::Tree::from(applied.clone()).kind()
        ));
    }

    let member = |name: &str| applied.get(name).and_then(Value::as_str).unwrap_or_default();
    let group_version = member("apiVersion");
    let kind = member("kind");
    if group_version != endpoint.group_version || kind != endpoint.kind {
        let is_other_version =
            kind == endpoint.kind && endpoint.versions.type_def(group_version).is_some();
        return bad_request(if is_other_version {
            format!(
                "Incorrect version specified in apply patch. Specified patch version: \
                 {group_version}, expected: {}",
                endpoint.group_version
            )
        } else {
            format!("invalid object type: {}", group_version_kind(group_version, kind))
        });
    }

    if applied
        .get("metadata")
        .and_then(|metadata| metadata.get("managedFields"))
        .is_some_and(Value::is_array)
    {
        return bad_request("metadata.managedFields must be nil".to_owned());
    }
    Ok(())
}

/// Formats `<group>/<version>, Kind=<kind>`. All three are empty if `group_version` is malformed.
fn group_version_kind(group_version: &str, kind: &str) -> String {
    let (group, version, kind) = match group_version.split_once('/') {
        Some((_, version)) if version.contains('/') => ("", "", ""),
        Some((group, version)) => (group, version, kind),
        None => ("", group_version, kind),
    };
    format!("{group}/{version}, Kind={kind}")
}

/// Validates a live object that has no managedFields, before `before-first-apply` gets its fields.
fn check_untracked(
    endpoint: &Endpoint<'_>,
    type_def: &TypeDef,
    live: &Value,
) -> Result<(), ApplyError> {
    validate(type_def, live, Duplicates::Allowed).map_err(|error| {
        ApplyError::Internal(format!(
            "failed to create manager for existing fields: failed to convert new object ({}) to \
             smd typed: {error}",
            object_text(endpoint, live)
        ))
    })
}

fn check_types(
    endpoint: &Endpoint<'_>,
    type_def: &TypeDef,
    live: &Value,
    applied: &Value,
) -> Result<(), ApplyError> {
    let internal = |what: &str, object: &Value, error: &dyn std::fmt::Display| {
        let shown = object_text(endpoint, object);
        ApplyError::Internal(format!("failed to create typed {what} object ({shown}): {error}"))
    };
    validate(type_def, applied, Duplicates::Refused)
        .map_err(|error| internal("patch", applied, &error))?;
    validate(type_def, live, Duplicates::Allowed).map_err(|error| internal("live", live, &error))
}

/// Names an object in errors: `<namespace>/<name>; <group>/<version>, Kind=<kind>`.
fn object_text(endpoint: &Endpoint<'_>, object: &Value) -> String {
    let namespace = object.member("metadata").text("namespace");
    let name = object.member("metadata").text("name");
    let kind = group_version_kind(endpoint.group_version, endpoint.kind);
    format!("{namespace}/{name}; {kind}")
}

/// An apply whose body has been validated. `live` has its managedFields removed.
struct ValidatedApply<'a> {
    endpoint: &'a Endpoint<'a>,
    type_def: &'a TypeDef,
    live: &'a Value,
    applied: &'a Value,
    writer: Writer<'a>,
}

impl ValidatedApply<'_> {
    /// If there are no entries, assigns all existing fields to `before-first-apply`.
    fn with_untracked_fields(&self, mut entries: Entries) -> Entries {
        if entries.0.is_empty() {
            let writer = Writer { manager: BEFORE_FIRST_APPLY, now: self.writer.now };
            entries.track_update(self.endpoint, &self.type_def.zero(), self.live, writer);
        }
        entries
    }

    fn run(&self, former: &Entries, force: bool) -> Result<Merged, ApplyError> {
        let identity = EntryIdentity::new(
            self.writer.name(),
            Operation::Apply,
            self.endpoint.group_version,
            self.endpoint.subresource,
        );
        let mut entries = former.clone();
        entries.reconcile_with_schema(self.endpoint, self.live);
        let last = entries.0.remove(&identity);
        entries.0.insert(identity.clone(), self.owned(last.as_ref()));

        let merged = merge(self.type_def, self.live, self.applied);
        let last = last.filter(|last| !last.fields.is_empty()).filter(|last| {
            let may_prune = self.may_prune(last, &entries, &identity);
            debug_assert!(
                may_prune || self.pruned(&merged, &entries, last) == Some(merged.clone())
            );
            may_prune
        });
        let pruned = last.and_then(|last| self.pruned(&merged, &entries, &last)).unwrap_or(merged);

        let mut change = ObjectChange::new(self.endpoint, self.live, &pruned);
        entries.take_over(&mut change, Some(&identity), force).map_err(ApplyError::Conflict)?;
        // Reordering a list counts as a change here. So does changing a reset field, because the
        // caller resets these fields only later.
        let is_same = equal(self.live, &pruned);

        Self::strip_never_owned(&mut entries, &identity);
        if !is_same && let Some(owned) = entries.0.get_mut(&identity) {
            owned.time = Some(self.writer.now);
        }

        let mut object = if is_same { self.live.clone() } else { self.decode_and_default(pruned)? };
        if self.writer.manager == KUBECTL {
            update_last_applied(&mut object, self.applied);
        }
        Ok(Merged { object: with_managed_fields(object, entries.encode()), is_same })
    }

    /// The manager's new entry: the fields of the body, except the endpoint's `reset_fields`.
    fn owned(&self, last: Option<&OwnedFields>) -> OwnedFields {
        let mut fields = field_set(self.type_def, self.applied);
        fields.remove_recursively(self.endpoint.reset_fields);
        OwnedFields {
            fields,
            group_version: self.endpoint.group_version.to_owned(),
            time: last.and_then(|last| last.time),
        }
    }

    fn strip_never_owned(entries: &mut Entries, identity: &EntryIdentity) {
        if let Some(owned) = entries.0.get_mut(identity) {
            owned.fields.remove(&NEVER_OWNED);
            if owned.fields.is_empty() {
                entries.0.remove(identity);
            }
        }
    }

    /// Decodes and defaults the merged object. A custom resource is returned unchanged.
    fn decode_and_default(&self, mut object: Value) -> Result<Value, ApplyError> {
        if !self.endpoint.versions.is_typed() {
            return Ok(object);
        }
        let failed = |why: String| {
            let shown = object_text(self.endpoint, self.applied);
            let kind = group_version_kind(self.endpoint.group_version, self.endpoint.kind);
            ApplyError::Internal(format!(
                "failed to convert new object ({shown}) to proper version: unable to convert \
                 unstructured object to {kind}: {why}"
            ))
        };
        restore(self.type_def, &mut object).map_err(failed)?;
        // This decoding keeps empty lists, because validation must see them.
        let decoded = decode_in_place(self.type_def, object);
        let mut object = decoded.map_err(|error| failed(error.to_string()))?.value;
        self.type_def.apply_defaults(&mut object);
        Ok(object)
    }

    /// Forces the apply if all conflicts are on fields from a client-side `kubectl apply`.
    fn migrate_from_client_side_apply(
        &self,
        entries: &Entries,
        conflicts: Conflicts,
    ) -> Result<Merged, ApplyError> {
        let Some(allowed) = fields_of_last_applied(self.endpoint, self.live) else {
            return Err(ApplyError::Conflict(conflicts));
        };
        match conflicts.outside(&allowed) {
            Some(conflicts) => Err(ApplyError::Conflict(conflicts)),
            None => self.run(entries, true),
        }
    }

    /// Whether pruning could remove a field: one is no longer applied, or an entry is in another
    /// API version, and the conversion may lose a field.
    fn may_prune(&self, last: &OwnedFields, entries: &Entries, writer: &EntryIdentity) -> bool {
        let is_converted = |owned: &OwnedFields| owned.group_version != self.endpoint.group_version;
        entries.0.values().chain([last]).any(is_converted)
            || entries.0.get(writer).is_none_or(|now| !last.fields.is_subset(&now.fields))
    }

    /// Removes the fields that the manager no longer applies and no other manager owns. Returns
    /// `None` if the version of `last` is unknown, or a conversion to or from it fails.
    fn pruned(&self, merged: &Value, entries: &Entries, last: &OwnedFields) -> Option<Value> {
        let own = self.endpoint.group_version;
        let version = last.group_version.as_str();
        let type_def = self.endpoint.versions.type_def(version)?;
        let merged = self.converted(
            "failed to convert merged object to last applied version: ",
            merged,
            own,
            version,
        )?;
        let removed = remove(type_def, &merged, &with_named_fields(type_def, &last.fields));
        let kept = self.with_owned(&merged, removed, version, entries);
        let kept = with_unowned_fields(type_def, &merged, &kept, &last.fields);
        Some(self.converted("", &kept, version, own)?.into_owned())
    }

    /// Restores the fields that any manager owns, one API version at a time, `version` first.
    fn with_owned(&self, merged: &Value, pruned: Value, version: &str, entries: &Entries) -> Value {
        let mut by_version: BTreeMap<&str, FieldSet> = BTreeMap::new();
        for owned in entries.0.values() {
            by_version.entry(&owned.group_version).or_default().add(owned.fields.clone());
        }
        let first = by_version.remove_entry(version);

        let mut kept = pruned;
        for (other, fields) in first.into_iter().chain(by_version) {
            let with_owned = || {
                let type_def = self.endpoint.versions.type_def(other)?;
                let step = |which| {
                    format!(
                        "failed add back owned items: failed to convert {which} object at version {other}: "
                    )
                };

                let merged = self.converted(&step("merged"), merged, version, other)?;
                let kept = self.converted(&step("pruned"), &kept, version, other)?;
                let kept = with_fields(type_def, &merged, &kept, &fields);
                Some(self.converted("", &kept, other, version)?.into_owned())
            };

            if let Some(with_owned) = with_owned() {
                kept = with_owned;
            }
        }
        kept
    }

    /// Converts an object between API versions for pruning. `step` becomes part of the error.
    fn converted<'v>(
        &self,
        step: &str,
        object: &'v Value,
        from: &str,
        to: &str,
    ) -> Option<Cow<'v, Value>> {
        converted(
            self.endpoint.versions,
            &format!("failed to prune fields: {step}"),
            object,
            from,
            to,
        )
    }
}

/// Reduces `merged` to the fields of `pruned` plus `fields`.
fn with_fields(type_def: &TypeDef, merged: &Value, pruned: &Value, fields: &FieldSet) -> Value {
    let named = |fields: &FieldSet| with_named_fields(type_def, fields);
    let kept = named(&field_set(type_def, pruned)).union(&named(fields));
    remove(type_def, merged, &named(&field_set(type_def, merged)).difference(&kept))
}

/// Removes from `merged` the fields that `pruned` lacks and that the manager applied last time
/// (`last`). Fields that never had an owner thus stay.
fn with_unowned_fields(
    type_def: &TypeDef,
    merged: &Value,
    pruned: &Value,
    last: &FieldSet,
) -> Value {
    let named = |fields: &FieldSet| with_named_fields(type_def, fields);
    let gone = named(&field_set(type_def, merged)).difference(&named(&field_set(type_def, pruned)));
    remove(type_def, merged, &gone.intersection(&named(last)))
}
