//! The mandatory and suggested APF objects that every server creates and maintains.
//! Upstream: `k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap`.
//!
//! Their specs are in `api::flowcontrol::bootstrap`. This module builds the full objects and
//! decides how to reconcile stored ones; the server does the reads and writes.

use std::sync::LazyLock;

use api::flowcontrol::bootstrap::{
    Bootstrap, flow_schemas as flow_schema_specs, priority_level_configurations as level_specs,
};
use api::flowcontrol::v1::{
    FlowSchema, FlowSchemaSpec, PriorityLevelConfiguration, PriorityLevelConfigurationSpec,
};
use api::meta::ObjectMeta;
use features::{Change, Release};

use crate::config::EXEMPT;

/// The annotation that controls whether the server may reset a spec to its bootstrap value.
pub const AUTOUPDATE_ANNOTATION: &str = "apf.kubernetes.io/autoupdate-spec";
/// The field manager that creates and updates bootstrap objects.
pub const FIELD_MANAGER: &str = "api-priority-and-fairness-config-producer-v1";
const API_VERSION: &str = "flowcontrol.apiserver.k8s.io/v1";

/// A mandatory or suggested FlowSchema or PriorityLevelConfiguration.
#[derive(Debug, Clone, Copy)]
pub struct BootstrapObject<Spec: 'static> {
    /// Whether the server resets the spec to this value whatever the object's annotation says. If
    /// not, the object is only suggested, and administrators may change its spec. They may also
    /// change the values in `spec.exempt` of the mandatory `exempt` level.
    pub mandatory: bool,
    /// The object's name.
    pub name: &'static str,
    /// The spec, with defaults applied.
    pub spec: &'static Spec,
}

/// How to reconcile a stored object with its bootstrap object.
#[derive(Debug, Clone, PartialEq)]
pub enum Decision<Spec> {
    /// Leave the object unchanged.
    Keep,
    /// Update the object, with its `resourceVersion` as a precondition. Its labels, other
    /// annotations and status are kept.
    Update {
        /// The new spec, if it changes.
        spec: Option<Spec>,
        /// The new value of the annotation [`AUTOUPDATE_ANNOTATION`]; `None` leaves it unchanged.
        autoupdate: Option<bool>,
    },
}

/// Implemented by the spec types of FlowSchema and PriorityLevelConfiguration, so that both kinds
/// can be reconciled by the same code.
pub trait BootstrapSpec: Clone + PartialEq + Sized + 'static {
    /// Whether the `stored` spec is up to date. `self` is the spec of the bootstrap object `name`.
    fn is_current(&self, name: &str, stored: &Self) -> bool;
}

impl BootstrapSpec for FlowSchemaSpec {
    fn is_current(&self, _name: &str, stored: &Self) -> bool {
        self == stored
    }
}

impl BootstrapSpec for PriorityLevelConfigurationSpec {
    /// The specs must be equal, except that administrators may change the values in the exempt
    /// level's `spec.exempt`. They may not remove that field.
    fn is_current(&self, name: &str, stored: &Self) -> bool {
        if name != EXEMPT {
            return self == stored;
        }
        let same_fields = self.exempt.is_some() == stored.exempt.is_some();
        same_fields && self.level_type == stored.level_type && self.limited == stored.limited
    }
}

/// The bootstrap FlowSchemas in creation order: suggested, then mandatory.
pub fn flow_schemas(release: Release) -> impl Iterator<Item = BootstrapObject<FlowSchemaSpec>> {
    static REMOVED: LazyLock<Vec<Bootstrap<FlowSchemaSpec>>> = LazyLock::new(|| {
        #[expect(clippy::expect_used, reason = "a test compares the file with a recording")]
        serde_json::from_str(include_str!("removed_flow_schemas.json")).expect("FlowSchemas")
    });
    let removed = if release.has(Change::FewerFlowSchemas) { &[][..] } else { &REMOVED };
    in_creation_order(removed).chain(in_creation_order(flow_schema_specs()))
}

/// The bootstrap PriorityLevelConfigurations in creation order: suggested, then mandatory.
pub fn priority_levels() -> impl Iterator<Item = BootstrapObject<PriorityLevelConfigurationSpec>> {
    in_creation_order(level_specs())
}

fn in_creation_order<Spec>(
    objects: &'static [Bootstrap<Spec>],
) -> impl Iterator<Item = BootstrapObject<Spec>> {
    let of_class = |mandatory| objects.iter().filter(move |object| object.mandatory == mandatory);
    of_class(false).chain(of_class(true)).map(|object| BootstrapObject {
        mandatory: object.mandatory,
        name: &object.name,
        spec: &object.spec,
    })
}

fn bootstrap_metadata(name: &str) -> ObjectMeta {
    let annotations = [(AUTOUPDATE_ANNOTATION.to_owned(), "true".to_owned())].into();
    ObjectMeta { name: name.to_owned(), annotations, ..ObjectMeta::default() }
}

impl BootstrapObject<FlowSchemaSpec> {
    /// Builds the object to create.
    #[must_use]
    pub fn build(&self) -> FlowSchema {
        FlowSchema {
            kind: "FlowSchema".to_owned(),
            api_version: API_VERSION.to_owned(),
            metadata: bootstrap_metadata(self.name),
            spec: self.spec.clone(),
            ..FlowSchema::default()
        }
    }
}

impl BootstrapObject<PriorityLevelConfigurationSpec> {
    /// Builds the object to create.
    #[must_use]
    pub fn build(&self) -> PriorityLevelConfiguration {
        PriorityLevelConfiguration {
            kind: "PriorityLevelConfiguration".to_owned(),
            api_version: API_VERSION.to_owned(),
            metadata: bootstrap_metadata(self.name),
            spec: self.spec.clone(),
            ..PriorityLevelConfiguration::default()
        }
    }
}

impl<Spec: BootstrapSpec> BootstrapObject<Spec> {
    /// Decides how to reconcile the stored object of this name. Its spec is reset if the object is
    /// mandatory, if the autoupdate annotation is `true`, or if there is no valid annotation and
    /// the generation is still 1.
    #[must_use]
    pub fn decide(&self, metadata: &ObjectMeta, spec: &Spec) -> Decision<Spec> {
        let annotation = autoupdate_annotation(metadata);
        let wanted = self.mandatory || annotation.unwrap_or(metadata.generation == 1);
        let replace_spec = wanted && !self.spec.is_current(self.name, spec);
        let spec = replace_spec.then(|| self.spec.clone());
        let autoupdate = (annotation != Some(wanted)).then_some(wanted);
        if spec.is_none() && autoupdate.is_none() {
            return Decision::Keep;
        }
        Decision::Update { spec, autoupdate }
    }
}

/// Whether a stored FlowSchema must be deleted: it is annotated for automatic updates, but is not a
/// bootstrap object of the emulated Kubernetes version.
#[must_use]
pub fn is_obsolete_flow_schema(release: Release, metadata: &ObjectMeta) -> bool {
    autoupdate_annotation(metadata) == Some(true)
        && flow_schemas(release).all(|object| object.name != metadata.name)
}

/// Whether a stored priority level must be deleted: it is annotated for automatic updates, but is
/// not one of the bootstrap objects.
#[must_use]
pub fn is_obsolete_priority_level(metadata: &ObjectMeta) -> bool {
    autoupdate_annotation(metadata) == Some(true)
        && priority_levels().all(|object| object.name != metadata.name)
}

/// Returns the value of the autoupdate annotation, or `None` if it is missing or invalid.
pub(crate) fn autoupdate_annotation(metadata: &ObjectMeta) -> Option<bool> {
    match metadata.annotations.get(AUTOUPDATE_ANNOTATION)?.as_str() {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{Json, load_test_vectors};

    fn stored_metadata(name: &str, case: &Json) -> ObjectMeta {
        let mut metadata = ObjectMeta { name: name.to_owned(), ..ObjectMeta::default() };
        metadata.generation = case["generation"].as_i64().unwrap_or(2);
        if let Some(text) = case["annotation"].as_str() {
            metadata.annotations.insert(AUTOUPDATE_ANNOTATION.to_owned(), text.to_owned());
        }
        metadata
    }

    fn bootstrap_level(name: &str) -> BootstrapObject<PriorityLevelConfigurationSpec> {
        priority_levels().find(|object| object.name == name).unwrap()
    }

    fn without_status(object: impl serde::Serialize) -> Json {
        let mut json = serde_json::to_value(object).unwrap();
        json.as_object_mut().unwrap().remove("status");
        json["metadata"].as_object_mut().unwrap().remove("creationTimestamp");
        json
    }

    fn assert_objects(recorded: &Json, built: impl Iterator<Item = (bool, Json)>) {
        let mut expected: Vec<(bool, Json)> = recorded
            .as_array()
            .unwrap()
            .iter()
            .map(|item| (item["class"] == "mandatory", item["object"].clone()))
            .collect();
        let mut built: Vec<(bool, Json)> = built.collect();
        let key = |(_, object): &(bool, Json)| object["metadata"]["name"].to_string();
        expected.sort_by_key(key);
        built.sort_by_key(key);
        assert_eq!(built, expected);
    }

    #[test]
    fn bootstrap_objects_match_upstream() {
        let recorded = load_test_vectors("bootstrap-objects");
        let schemas = flow_schemas(Release::default()).map(|object| {
            let mut json = without_status(object.build());
            drop_unset_namespaces(&mut json);
            (object.mandatory, json)
        });
        let mut recorded_schemas = recorded["flowSchemas"].clone();
        for item in recorded_schemas.as_array_mut().unwrap() {
            drop_unset_namespaces(&mut item["object"]);
        }
        assert_objects(&recorded_schemas, schemas);
        let levels =
            priority_levels().map(|object| (object.mandatory, without_status(object.build())));
        assert_objects(&recorded["priorityLevelConfigurations"], levels);
    }

    /// Removes `namespaces: null`, which is equivalent to omitting the field.
    fn drop_unset_namespaces(schema: &mut Json) {
        for rule in schema["spec"]["rules"].as_array_mut().unwrap() {
            for rule in rule["resourceRules"].as_array_mut().into_iter().flatten() {
                if rule["namespaces"].is_null() {
                    rule.as_object_mut().unwrap().remove("namespaces");
                }
            }
        }
    }

    #[test]
    fn suggested_objects_are_created_first() {
        let classes: Vec<bool> =
            flow_schemas(Release::default()).map(|object| object.mandatory).collect();
        assert!(classes.is_sorted());
        let names: Vec<&str> = priority_levels().map(|object| object.name).collect();
        assert_eq!(names[0], "system");
        assert_eq!(names[6..], ["catch-all", "exempt"]);
    }

    #[test]
    fn reconciliation_of_stored_objects_matches_upstream() {
        for case in load_test_vectors("bootstrap-ensurer")["existingObject"].as_array().unwrap() {
            let mandatory = case["class"] == "mandatory";
            let object = bootstrap_level(if mandatory { "catch-all" } else { "workload-low" });
            let mut spec = object.spec.clone();
            if case["specEqualsBootstrap"] == false {
                spec.limited.as_mut().unwrap().nominal_concurrency_shares = Some(77);
            }
            let decision = object.decide(&stored_metadata(object.name, case), &spec);
            let expect = &case["expect"];
            match decision {
                Decision::Keep => assert_eq!(expect["write"], false, "{case}"),
                Decision::Update { spec, autoupdate } => {
                    assert_eq!(expect["write"], true, "{case}");
                    assert_eq!(expect["specReplacedByBootstrap"], spec.is_some(), "{case}");
                    let after = autoupdate.map_or_else(
                        || case["annotation"].as_str().unwrap().to_owned(),
                        |value| value.to_string(),
                    );
                    assert_eq!(expect["annotationAfter"], after, "{case}");
                    assert!(spec.is_none_or(|spec| spec == *object.spec));
                }
            }
        }
    }

    #[test]
    fn spec_exempt_may_be_changed_but_not_removed() {
        for case in load_test_vectors("bootstrap-ensurer")["exemptLevel"].as_array().unwrap() {
            let spec = serde_json::from_value(case["exemptLevelSpec"].clone()).unwrap();
            let decision = bootstrap_level(EXEMPT).decide(&stored_metadata(EXEMPT, case), &spec);
            if case["expectWrite"] == true {
                let expected = serde_json::from_value(case["expectSpec"].clone()).unwrap();
                assert_eq!(decision, Decision::Update { spec: Some(expected), autoupdate: None });
            } else {
                assert_eq!(decision, Decision::Keep, "{case}");
            }
        }
    }

    #[test]
    fn deletion_of_obsolete_objects_matches_upstream() {
        for case in load_test_vectors("bootstrap-ensurer")["deletion"].as_array().unwrap() {
            let metadata = stored_metadata(case["name"].as_str().unwrap(), case);
            let expected = case["expectDeleted"].as_bool().unwrap();
            assert_eq!(is_obsolete_priority_level(&metadata), expected, "{case}");
        }
    }

    #[test]
    fn an_autoupdated_flow_schema_is_obsolete_if_the_kubernetes_version_lacks_it() {
        let is_obsolete = |release, name, annotation: Option<&str>| {
            let metadata = stored_metadata(name, &serde_json::json!({ "annotation": annotation }));
            is_obsolete_flow_schema(release, &metadata)
        };
        let oldest = Release::all().next().unwrap();
        let latest = Release::LATEST;
        assert!(is_obsolete(latest, "endpoint-controller", Some("true")));
        assert!(!is_obsolete(oldest, "endpoint-controller", Some("true")));
        assert!(!is_obsolete(latest, "endpoint-controller", Some("false")));
        assert!(!is_obsolete(latest, "endpoint-controller", None));
        assert!(!is_obsolete(latest, "global-default", Some("true")));
    }
}
