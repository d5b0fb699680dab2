//! Updates `metadata.managedFields` in a write.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::Arc;

use api::meta::GroupVersionKind;
use api::schema::TypeDef;
use features::Change;
use patch::fieldset::FieldSet;
use patch::managed::{Endpoint, OneVersion, Versions, Writer};
use patch::typed::{Duplicates, copy_atomics, validate};
use serde_json::{Value, json};

use super::{Conversions, WriteContext};
use crate::objects::metadata;
use crate::resources::{Resource, Resources};
use codec::protobuf::known;

impl WriteContext<'_> {
    /// Returns the object with its managedFields updated for this write.
    pub fn track_fields(&self, live: Option<&Value>, mut object: Value) -> Value {
        let managed_fields = self.managed_fields(live, &object);
        self.resource.drop_empty(&mut object);
        metadata::set(&mut object, "managedFields", managed_fields);
        object
    }

    /// The managedFields of the object after this write; `null` if it has none.
    pub(super) fn managed_fields(&self, live: Option<&Value>, object: &Value) -> Value {
        self.managed_fields_with(live, object, FieldSet::to_fields_v1)
    }

    /// Like [`Self::managed_fields`], but encodes each `fieldsV1` with `encode`.
    pub(super) fn managed_fields_with(
        &self,
        live: Option<&Value>,
        object: &Value,
        encode: fn(&FieldSet) -> Value,
    ) -> Value {
        let object = &*self.round_tripped(object);
        // kube-apiserver treats `managedFields: []` as unset in custom resources.
        let resets = self.resource.is_typed()
            && object["metadata"]["managedFields"].as_array().is_some_and(Vec::is_empty);

        let sent = object;
        let mut object = self.resource.without_empty_fields(sent);
        // Restore the empty lists that kube-apiserver treats as different from missing lists when
        // it compares Go values. That is the case inside an atomic list, and in fields where Go
        // serializes a missing list as `null`.
        if let Cow::Owned(pruned) = &mut object
            && self.resource.is_typed()
        {
            copy_atomics(self.resource.type_def(), sent, pruned);
        }
        if resets {
            metadata::set(object.to_mut(), "managedFields", json!([]));
        }

        let (entries, failure) = self.with_endpoint(|endpoint, writer| {
            patch::managed::updated_entries(endpoint, live, &object, writer, encode)
        });

        // If the object cannot be converted to some manager's version, the update still succeeds.
        // Newer Kubernetes versions then keep the old managedFields, and older ones drop them.
        if failure.is_some() {
            let keeps_old = self.registry.catalog.features().has(Change::KeptManagedFields);
            return match live {
                Some(live) if keeps_old => live["metadata"]["managedFields"].clone(),
                _ => Value::Null,
            };
        }

        if entries.is_empty() { Value::Null } else { entries.into() }
    }

    /// Calls `f` with the `Endpoint` and `Writer` that describe this write to the managedFields
    /// code. Also returns the error, if the object could not be converted to some field manager's
    /// version.
    pub(crate) fn with_endpoint<T>(
        &self,
        f: impl FnOnce(&Endpoint<'_>, Writer<'_>) -> T,
    ) -> (T, Option<String>) {
        let served = self.registry.catalog.peek();
        let versions = ResourceVersions {
            resources: &served.resources,
            written: self.resource,
            conversions: &self.options.conversions,
            failure: OnceCell::new(),
        };

        let reset_fields =
            self.subresource.reset_fields(self.resource, served.resources.features());
        let endpoint = Endpoint {
            group_version: self.resource.api_version(),
            kind: &self.resource.kind.kind,
            subresource: self.subresource.name,
            reset_fields: &reset_fields,
            versions: &versions,
        };

        let now = self.registry.clock.timestamp();
        (
            f(&endpoint, Writer { manager: &self.options.manager, now }),
            versions.failure.into_inner(),
        )
    }
}

/// Sets managedFields on an object that is returned but never stored.
pub fn track_fields_of_unstored(
    release: features::Release,
    kind: &GroupVersionKind,
    subresource: &str,
    object: Value,
    writer: Writer<'_>,
) -> Value {
    let Some(type_def) = known::type_of(release, kind) else { return object };
    let group_version = kind.group_version();
    let versions = OneVersion { group_version: &group_version, type_def: &type_def };
    let endpoint = Endpoint {
        group_version: &group_version,
        kind: &kind.kind,
        subresource,
        reset_fields: &FieldSet::default(),
        versions: &versions,
    };
    patch::managed::update(&endpoint, None, object, writer)
}

/// Gives the managedFields code the types of a resource's API versions, and converts between them.
struct ResourceVersions<'a> {
    resources: &'a Resources,
    written: &'a Resource,
    conversions: &'a Conversions,
    failure: OnceCell<String>,
}

impl ResourceVersions<'_> {
    fn record_failure(&self, why: &dyn ToString) {
        self.failure.get_or_init(|| why.to_string());
    }

    fn find(&self, group_version: &str) -> Option<&Arc<Resource>> {
        self.resources.versions_of(self.written).find(|other| other.api_version() == group_version)
    }
}

impl Versions for ResourceVersions<'_> {
    fn type_def(&self, group_version: &str) -> Option<&TypeDef> {
        if self.written.crd_versions.is_empty() {
            return self.find(group_version).map(|resource| &**resource.type_def());
        }
        self.written
            .crd_versions
            .type_def(group_version)
            .map_err(|why| self.record_failure(&why))
            .ok()
    }

    fn convert(&self, object: &Value, from: &str, to: &str) -> Option<Value> {
        self.convert_in_step("", object, from, to)
    }

    /// Converts an object to the version of another field manager. If a custom resource does not
    /// fit that version's schema, the error is saved in `self.failure`, prefixed with `step`.
    fn convert_in_step(&self, step: &str, object: &Value, from: &str, to: &str) -> Option<Value> {
        if self.written.crd_versions.is_empty() {
            return Some(self.find(to)?.to_served(self.find(from)?.to_stored(object.clone())));
        }
        // This conversion does not prune, so a field that is not in the target version's schema
        // causes an error.
        let converted = match self.written.reviewed {
            Some(_) => self.conversions.get(object, &self.written.kind.kind, from, to),
            None => {
                let mut object = object.clone();
                object["apiVersion"] = to.into();
                object
            }
        };
        if let Err(why) = validate(self.type_def(to)?, &converted, Duplicates::Allowed) {
            self.record_failure(&format!("{step}{why}"));
        }
        Some(converted)
    }

    fn keeps_entries_on_failure(&self) -> bool {
        self.resources.features().has(Change::KeptManagedFields)
    }

    fn is_typed(&self) -> bool {
        self.written.is_typed()
    }
}
