//! managedFields.

use std::sync::Arc;

use api::schema::TypeDef;
use patch::fieldset::FieldSet;
use patch::managed::{Endpoint, OneVersion, Versions, Writer};
use serde_json::{Value, json};

use super::{Conversions, WriteContext};
use crate::objects::metadata;
use crate::resources::{GroupVersionKind, Resource, Resources};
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
        // kube-apiserver treats `managedFields: []` as unset in custom resources.
        let resets = self.resource.is_typed()
            && object["metadata"]["managedFields"].as_array().is_some_and(Vec::is_empty);
        let mut object = self.resource.without_empty(object);
        if resets {
            metadata::set(object.to_mut(), "managedFields", json!([]));
        }
        let entries = self.with_endpoint(|endpoint, writer| {
            patch::managed::updated_entries(endpoint, live, &object, writer)
        });
        if entries.is_empty() { Value::Null } else { entries.into() }
    }

    /// Calls `f` with the field manager's view of this endpoint and writer.
    pub(crate) fn with_endpoint<T>(&self, f: impl FnOnce(&Endpoint<'_>, Writer<'_>) -> T) -> T {
        let served = self.registry.catalog.peek();
        let versions = ServedVersions {
            resources: &served.resources,
            written: self.resource,
            conversions: &self.options.conversions,
        };
        let reset_fields = self.subresource.reset_fields(self.resource);
        let endpoint = Endpoint {
            group_version: self.resource.api_version(),
            kind: &self.resource.kind.kind,
            subresource: self.subresource.name,
            reset_fields: &reset_fields,
            versions: &versions,
        };
        let now = self.registry.clock.timestamp();
        f(&endpoint, Writer { manager: &self.options.manager, now })
    }
}

/// Sets managedFields on an object that is returned but never stored.
pub fn track_fields_of_unstored(
    kind: &GroupVersionKind,
    subresource: &str,
    object: Value,
    writer: Writer<'_>,
) -> Value {
    let Some(type_def) = known::type_of(kind) else { return object };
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

/// The served versions of a resource, for managedFields.
struct ServedVersions<'a> {
    resources: &'a Resources,
    written: &'a Resource,
    conversions: &'a Conversions,
}

impl ServedVersions<'_> {
    fn find(&self, group_version: &str) -> Option<&Arc<Resource>> {
        self.resources.versions_of(self.written).find(|other| other.api_version() == group_version)
    }
}

impl Versions for ServedVersions<'_> {
    fn type_def(&self, group_version: &str) -> Option<&TypeDef> {
        self.find(group_version).map(|resource| &**resource.type_def())
    }

    fn convert(&self, object: &Value, from: &str, to: &str) -> Option<Value> {
        let (given, wanted) = (self.find(from)?, self.find(to)?);
        if wanted.reviewed.is_some() {
            return Some(self.conversions.get(object, &wanted.kind.kind, from, to));
        }
        Some(wanted.to_served(given.to_stored(object.clone())))
    }

    fn is_typed(&self) -> bool {
        self.written.is_typed()
    }
}
