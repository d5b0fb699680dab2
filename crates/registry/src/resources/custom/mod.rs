//! Builds the [`Resource`]s that serve a CRD's objects. Crate [`crds`] interprets the CRD.
//!
//! A version's schema tree, CEL rules, discovery and OpenAPI are built when first needed.

pub(crate) mod ca_bundle;
mod convert;
mod decode;
pub(crate) mod printer;
mod published;
mod review;
mod strategy;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod versions;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use api::json::Fields as _;
use api::meta::GroupVersionKind;
use api::schema::TypeDef;
use bytes::Bytes;
use codec::json::Projection;
use crds::definition::{Conversion, Definition, DefinitionError, Version, versions_json};
use features::Release;
use kinds::definition;
use kinds::deprecation::Deprecation;
use kinds::traits::Traits;
use openapi::recorded;
use openapi::resource::{GroupVersion, Resource as Described, Serves, Subresource, Verb};
use serde_json::Value;

use super::{Convert, Layout, Parts, Resource, SelectableFields};
use crate::catalog::CustomResource;
use crate::crd_changes::WriteRules;
use crate::objects::Abridged;
use convert::PruningConversion;
use printer::PrinterColumns;
use published::PublishedSchema;
use review::{ConversionWebhook, VersionSchema};

pub use ca_bundle::check_servable;

/// The verbs of custom resources, in discovery order.
const VERBS: [Verb; 8] = [
    Verb::Delete,
    Verb::DeleteCollection,
    Verb::Get,
    Verb::List,
    Verb::Patch,
    Verb::Create,
    Verb::Update,
    Verb::Watch,
];

use crds::definition::version_order;
pub(crate) use review::BatchSize;
pub use review::Reviewed;
use strategy::CustomStrategy;
pub(crate) use versions::CrdVersions;

const SCALE_TYPE: &str = "io.k8s.api.autoscaling.v1.Scale";

/// Discovery repeats a CRD's short names and categories in each served version. If the repetitions
/// would add more entries than this, only the preferred version lists them, which is enough for
/// kubectl.
const REPEATED_ALIASES_MAX: usize = 10_000;

/// A compiled CRD that is ready to serve. Compiling is expensive, so the result is reused until the
/// CRD changes in a way that affects its objects.
#[derive(Debug)]
pub struct Compiled {
    shared: SharedCrdData,
    stored: Arc<Resource>,
}

/// The data that all versions of a CRD share. It is built once, because a CRD may have thousands of
/// versions.
#[derive(Debug)]
struct SharedCrdData {
    crd: Definition,
    names: AcceptedNames,
    /// If set, discovery lists the short names and categories only in this version. See
    /// [`REPEATED_ALIASES_MAX`].
    only_version_with_aliases: Option<String>,
    versions: CrdVersions,
    selectable_fields: SelectableFields,
    row_fields: Arc<Projection>,
    webhook: Option<ConversionWebhook>,
    awaits_ca_bundle: bool,
    is_outdated: Arc<AtomicBool>,
    write_rules: WriteRules,
}

/// The names under which a custom resource is served, from the CRD's `status.acceptedNames`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AcceptedNames {
    singular: String,
    kind: String,
    list_kind: String,
    short_names: Vec<String>,
    categories: Vec<String>,
}

impl AcceptedNames {
    /// Reads the CRD's accepted names. The names in its spec may already belong to another CRD.
    fn accepted(crd: &Value) -> Self {
        let names = definition::accepted_names(crd);
        let texts = |name: &str| {
            let items = names[name].as_array().into_iter().flatten();
            items.filter_map(Value::as_str).map(str::to_owned).collect()
        };
        Self {
            singular: names.text("singular").to_owned(),
            kind: names.text("kind").to_owned(),
            list_kind: names.text("listKind").to_owned(),
            short_names: texts("shortNames"),
            categories: texts("categories"),
        }
    }
}

impl SharedCrdData {
    fn new(
        object: &Value,
        versions_json: Bytes,
        release: Release,
    ) -> Result<Self, DefinitionError> {
        let crd = Definition::with_versions(object, &versions_json, release)?;
        let names = AcceptedNames::accepted(object);
        let fields = crd.versions.iter().flat_map(|version| &version.selectable_fields);
        let selectors = fields.map(|field| field.selector());
        let versions = crd.versions.iter().map(|version| version_schema(&crd, version));
        Ok(Self {
            only_version_with_aliases: only_version_with_aliases(&crd, &names),
            versions: CrdVersions(versions.collect()),
            selectable_fields: SelectableFields::custom(selectors, crd.namespaced),
            row_fields: Arc::new(printer::row_fields(&crd.versions)),
            webhook: match &crd.conversion {
                Conversion::None => None,
                Conversion::Webhook(config) => Some(review::webhook(config)),
            },
            awaits_ca_bundle: definition::awaits_ca_bundle(object),
            is_outdated: Arc::default(),
            write_rules: WriteRules::of(object, versions_json),
            names,
            crd,
        })
    }
}

fn only_version_with_aliases(crd: &Definition, names: &AcceptedNames) -> Option<String> {
    let served = || crd.versions.iter().filter(|version| version.served);
    let aliases = names.short_names.len() + names.categories.len();
    if served().skip(1).count() * aliases <= REPEATED_ALIASES_MAX {
        return None;
    }
    let preferred = &served().min_by_key(|version| version_order(&version.name))?.name;
    tracing::warn!(
        "the CRD {}.{} has too many short names and categories to repeat them in each version, \
         so discovery lists them only in {preferred}",
        crd.names.plural,
        crd.group,
    );
    Some(preferred.clone())
}

fn version_schema(crd: &Definition, version: &Version) -> VersionSchema {
    VersionSchema {
        api_version: crd.api_version(&version.name),
        schema: Arc::clone(&version.schema),
        scale: version.scale.clone(),
    }
}

impl Compiled {
    /// Compiles a stored CRD.
    ///
    /// # Errors
    ///
    /// If the CRD cannot be served. Validation rejects such a CRD when it is written.
    pub fn new(crd: &Value, release: Release) -> Result<Self, DefinitionError> {
        Self::of_shared(SharedCrdData::new(crd, versions_json(crd), release)?)
    }

    /// Like [`Self::new`], for a CRD whose versions need not be parsed.
    ///
    /// # Errors
    ///
    /// As for [`Self::new`].
    pub fn of_abridged(crd: &Abridged, release: Release) -> Result<Self, DefinitionError> {
        Self::of_shared(SharedCrdData::new(&crd.value, crd.versions_json(), release)?)
    }

    fn of_shared(shared: SharedCrdData) -> Result<Self, DefinitionError> {
        let storage =
            shared.crd.storage_version().ok_or(DefinitionError::Missing("storage version"))?;
        let builder = ResourceBuilder { shared: &shared, storage, terminating: false };
        let stored = Arc::new(builder.resource(storage));
        Ok(Self { shared, stored })
    }

    /// The resources to serve. They reject creates while the CRD is `terminating`.
    #[must_use]
    pub fn serve(&self, terminating: bool) -> CustomResource {
        let Self { shared, stored } = self;
        let served = shared.crd.storage_version().into_iter().flat_map(|storage| {
            let builder = ResourceBuilder { shared, storage, terminating };
            let versions = shared.crd.versions.iter().filter(|version| version.served);
            versions.map(move |version| Arc::new(builder.resource(version)))
        });
        CustomResource { stored: Arc::clone(stored), served: served.collect() }
    }

    /// The resource of the storage version, served or not.
    #[must_use]
    pub fn stored(&self) -> &Arc<Resource> {
        &self.stored
    }
}

/// Builds the resources of a CRD.
#[derive(Clone, Copy)]
struct ResourceBuilder<'a> {
    shared: &'a SharedCrdData,
    storage: &'a Version,
    terminating: bool,
}

impl ResourceBuilder<'_> {
    fn resource(&self, version: &Version) -> Resource {
        let Definition { group, namespaced, .. } = &self.shared.crd;
        let kind = GroupVersionKind::new(group, &version.name, &self.shared.names.kind);
        let fields = version.selectable_fields.iter().map(|field| field.selector());
        let strategy = Box::new(CustomStrategy {
            schema: Arc::clone(&version.schema),
            scale: version.scale.clone(),
            kind: kind.clone(),
            terminating: self.terminating,
            has_conversion_webhook: self.shared.crd.conversion != Conversion::None,
        });

        let columns = Arc::new(PrinterColumns(version.columns.clone()));
        let parts = Parts {
            layout: Layout::Sorted,
            printer: Box::new(Arc::clone(&columns)),
            fields: SelectableFields::custom(fields, *namespaced)
                .with_cached_fields_of(&self.shared.selectable_fields),
            traits: Traits { allows_unconditional_update: false, ..Traits::GENERIC },
            strategy,
            deprecation: version
                .deprecation_warning
                .clone()
                .map(|warning| Deprecation { warning, removed_release: None }),
            reviewed: self.conversion_webhook(version),
            conversion: self.conversion(version),
            stored_group: group.clone(),
        };

        let mut resource = Resource::new(
            &GroupVersion::new(group, &version.name),
            self.describe_for_discovery(version),
            parts,
        );

        resource.schema = Some(Arc::clone(&version.schema));
        resource.crd_versions = self.shared.versions.clone();
        resource.awaits_ca_bundle = self.shared.awaits_ca_bundle;
        resource.row_fields = Some(Arc::clone(&self.shared.row_fields));
        resource.columns = Some(columns);
        resource.is_outdated = Arc::clone(&self.shared.is_outdated);
        resource.write_rules = Some(self.shared.write_rules.clone());
        resource.shows_stored_metadata = true;
        resource.has_storage_schema = version.schema.has_source_of(&self.storage.schema);
        resource
    }

    fn conversion(&self, version: &Version) -> Option<Box<dyn Convert>> {
        let without_webhook = self.shared.crd.conversion == Conversion::None;
        (without_webhook && !version.storage).then(|| {
            let served = version_schema(&self.shared.crd, version);
            let stored = version_schema(&self.shared.crd, self.storage);
            Box::new(PruningConversion { served, stored }) as _
        })
    }

    fn conversion_webhook(&self, version: &Version) -> Option<Arc<Reviewed>> {
        let Conversion::Webhook(config) = &self.shared.crd.conversion else { return None };
        let served = version_schema(&self.shared.crd, version);
        let stored = version_schema(&self.shared.crd, self.storage);
        let SharedCrdData { webhook, versions, .. } = self.shared;
        Some(Arc::new(Reviewed::new(webhook.as_ref()?, config, served, stored, versions.clone())))
    }

    fn describe_for_discovery(&self, version: &Version) -> Described {
        let Definition { group, namespaced, names, .. } = &self.shared.crd;
        let type_def = version.schema.head();
        let is_listed = |verb: &Verb| {
            !self.terminating || !matches!(verb, Verb::Patch | Verb::Create | Verb::Update)
        };
        let aliases = |all: &[String]| match &self.shared.only_version_with_aliases {
            Some(only) if *only != version.name => Vec::new(),
            _ => all.to_vec(),
        };

        Described {
            plural: names.plural.clone(),
            singular: self.shared.names.singular.clone(),
            kind: self.shared.names.kind.clone(),
            list_kind: self.shared.names.list_kind.clone(),
            namespaced: *namespaced,
            verbs: VERBS.into_iter().filter(is_listed).collect(),
            short_names: aliases(&self.shared.names.short_names),
            categories: aliases(&self.shared.names.categories),
            storage: Some(GroupVersion::new(group, &self.storage.name)),
            returns_deleted_object: false,
            subresources: self.subresources(version, type_def),
            published: Some(Arc::new(PublishedSchema::of(version))),
            type_def: Arc::clone(type_def),
        }
    }

    fn subresources(&self, version: &Version, type_def: &Arc<TypeDef>) -> Vec<Subresource> {
        let status = version.status.then(|| Subresource::status(&self.shared.names.kind, type_def));
        let scale = version
            .scale
            .as_ref()
            .and_then(|_| recorded::type_in(SCALE_TYPE, version.schema.release()));
        let scale = scale.map(|type_def| Subresource {
            name: "scale".to_owned(),
            kind: "Scale".to_owned(),
            foreign: Some(GroupVersion::new("autoscaling", "v1")),
            verbs: vec![Verb::Get, Verb::Patch, Verb::Update],
            serves: Serves::Object(Arc::clone(type_def)),
        });
        status.into_iter().chain(scale).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::testing::{definition, subresource_names};
    use super::*;

    #[test]
    fn conversion_prunes_by_the_target_schema() {
        let compiled = Compiled::new(&definition(), Release::default()).unwrap();
        let served = compiled.serve(false).served;
        let [v1, beta] = &served[..] else { panic!("{served:?}") };
        assert!(v1.is_stored_as_served() && !beta.is_stored_as_served());
        let stored = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
            "metadata": { "name": "a" }, "spec": { "size": 1, "color": "red" } });
        let converted = beta.to_served(stored);
        assert_eq!(converted["apiVersion"], "example.com/v1beta1");
        assert_eq!(
            converted["spec"],
            json!({ "size": 1 }),
            "defaults are those of the stored version"
        );
        let back = v1.read_stored(beta.to_stored(converted));
        assert_eq!(back["apiVersion"], "example.com/v1");
        assert_eq!(back["spec"], json!({ "size": 1, "color": "blue" }), "v1 has a default");
    }

    #[test]
    fn the_accepted_names_are_served() {
        let mut crd = definition();
        crd["spec"]["names"]["shortNames"] = json!(["taken"]);
        let described = Compiled::new(&crd, Release::default()).unwrap().stored().described.clone();
        assert_eq!(described.short_names, ["wd"]);
        assert_eq!(subresource_names(&described.subresources), ["status", "scale"]);
    }

    #[test]
    fn a_huge_category_list_appears_only_in_the_preferred_version() {
        let listed = |count: usize| {
            let mut crd = definition();
            crd["status"]["acceptedNames"]["categories"] = json!(vec!["all"; count]);
            let served = Compiled::new(&crd, Release::default()).unwrap().serve(false).served;
            served.iter().map(|version| version.described.categories.len()).collect::<Vec<_>>()
        };
        // The CRD also has one short name.
        assert_eq!(listed(9_999), [9_999, 9_999]);
        assert_eq!(listed(10_000), [10_000, 0]);
    }

    #[test]
    fn crd_versions_share_one_version_list_and_one_selectable_field_list() {
        let served = Compiled::new(&definition(), Release::default()).unwrap().serve(false).served;
        assert!(Arc::ptr_eq(&served[0].crd_versions.0, &served[1].crd_versions.0));
        assert!(Arc::ptr_eq(served[0].fields.cached(), served[1].fields.cached()));
    }

    #[test]
    fn a_terminating_crd_rejects_creates() {
        let compiled = Compiled::new(&definition(), Release::default()).unwrap();
        let rejection =
            |terminating| compiled.serve(terminating).served[0].strategy.creation_refusal();
        assert_eq!(rejection(false), None);
        assert!(rejection(true).is_some());
        assert!(Arc::ptr_eq(&compiled.serve(true).stored, &compiled.serve(false).stored));
    }

    #[test]
    fn tables_show_the_name_and_the_printer_columns() {
        let compiled = Compiled::new(&definition(), Release::default()).unwrap();
        let printer = &compiled.stored().printer;
        let object = json!({ "metadata": { "name": "a" }, "spec": { "size": 3 } });
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        assert_eq!(printer.cells(&object, now), [json!("a"), json!(3)]);
        assert_eq!(printer.column_definitions()[1]["name"], "Size");
    }

    #[test]
    fn stable_versions_come_before_beta_and_alpha_and_high_numbers_before_low_ones() {
        let mut versions = [
            "foo1",
            "v1alpha1",
            "v2beta1",
            "v10",
            "v1",
            "v11alpha2",
            "v3beta1",
            "v12alpha1",
            "foo10",
            "v11beta2",
            "v2",
        ];
        versions.sort_by_key(|version| version_order(version));

        assert_eq!(
            versions,
            [
                "v10",
                "v2",
                "v1",
                "v11beta2",
                "v3beta1",
                "v2beta1",
                "v12alpha1",
                "v11alpha2",
                "v1alpha1",
                "foo1",
                "foo10"
            ]
        );
    }
}
