use std::collections::{BTreeMap, BTreeSet};

use api::flowcontrol::v1::{FlowSchema, PriorityLevelConfiguration};
use api::meta::discovery::{ApiGroupList, ApiResourceList, ApiVersions};
use api::meta::status::Status;
use api::meta::{DeleteOptions, WatchEvent};
use api::schema::{Described, Presence, Shape};

use serde_json::Value;

use super::*;
use crate::resource::Group;
use crate::testing;
use crate::{discovery, v3};

fn wire_path(openapi_name: &str, field: &str) -> Option<&'static [u32]> {
    wire_paths(openapi_name)?.get(field).map(Vec::as_slice)
}

#[test]
fn every_document_matches_the_recording_except_for_descriptions() {
    let groups = groups(&Features::of(Release::RECORDED));
    let mut mismatches = Vec::new();
    let keys = v3::keys(&groups);
    assert_eq!(keys.len(), 49);
    for key in keys {
        let mut ours = v3::document(&groups, &key, Release::RECORDED).expect("a document");
        testing::strip_descriptions(&mut ours);
        let file = key.to_string().replace('/', "__");
        let theirs = testing::recorded(&format!("openapi-v3/{file}.json"));
        let differences = testing::differences(&ours, &theirs);
        mismatches.extend(differences.into_iter().map(|difference| format!("{key} {difference}")));
    }
    assert!(mismatches.is_empty(), "{} differences:\n{}", mismatches.len(), mismatches.join("\n"));
}

#[test]
fn legacy_discovery_is_the_recorded_one() {
    let groups = groups(&Features::of(Release::RECORDED));
    let recorded = testing::recorded("discovery-legacy.json");
    let recorded = recorded.as_object().expect("an object");
    let served: Vec<_> = groups.iter().flat_map(Group::group_versions).collect();
    assert_eq!(recorded.len(), served.len());
    for (key, _) in &served {
        let ours = discovery::resource_list(&groups, key).expect("a list");
        let ours = serde_json::to_value(ours).expect("JSON");
        let theirs = &recorded[&format!("/{}", key.root())];
        assert_eq!(testing::differences(&ours, theirs), Vec::<String>::new(), "{key}");
    }
}

#[test]
fn aggregated_discovery_is_the_recorded_one() {
    let groups = groups(&Features::of(Release::RECORDED));
    let recorded = testing::recorded("discovery-aggregated.json");
    for (part, ours) in [
        ("api", discovery::aggregated_core(&groups)),
        ("apis", discovery::aggregated_groups(&groups)),
    ] {
        let ours = serde_json::to_value(ours).expect("JSON");
        assert_eq!(testing::differences(&ours, &recorded[part]), Vec::<String>::new(), "{part}");
    }
}

#[test]
fn field_names_and_protobuf_numbers_are_unique_in_every_type() {
    for type_def in types::of_any_release() {
        let name = &type_def.openapi_name;
        let numbers: BTreeSet<Vec<u32>> = type_def
            .fields
            .iter()
            .filter_map(|field| match wire_path(name, &field.name) {
                Some(path) => Some(path.to_vec()),
                None => (field.number != 0).then(|| vec![field.number]),
            })
            .collect();
        let names: BTreeSet<&str> =
            type_def.fields.iter().map(|field| field.name.as_str()).collect();
        assert_eq!(names.len(), type_def.fields.len(), "{name}");
        // Only `kind` and `apiVersion` have no protobuf number, because they are in the envelope.
        let without = type_def.fields.len() - numbers.len();
        let of_kind = names.contains("kind") && names.contains("apiVersion");
        assert!(without == 0 || without == 2 && of_kind, "{name}: {without}");
    }
    assert_eq!(types::names().count(), 534);
}

/// A field that the recorded release lacks must be optional, a list or a map. Protobuf writes any
/// other field even when it is unset, which would change the responses of releases without it.
#[test]
fn fields_missing_from_the_recorded_release_are_omitted_when_unset() {
    for any in types::of_any_release() {
        let Some(default) = type_in(&any.openapi_name, Release::RECORDED) else { continue };
        for field in &any.fields {
            let is_omitted = match field.shape {
                Shape::List(_) | Shape::Map(_) => true,
                _ => field.presence == Presence::Optional,
            };
            let is_same = |own: &api::schema::Field| {
                (own.number, own.presence) == (field.number, field.presence)
            };
            assert!(
                default.field(&field.name).map_or(is_omitted, is_same),
                "{}.{}",
                any.name,
                field.name
            );
        }
    }
}

#[test]
fn fields_have_their_recorded_presence() {
    let presence = |type_name: &str, field: &str| {
        let type_def = type_in(type_name, Release::RECORDED).expect("a table");
        type_def.field(field).expect("a field").presence
    };
    assert_eq!(presence("io.k8s.api.apps.v1.DeploymentSpec", "replicas"), Presence::Optional);
    assert_eq!(presence("io.k8s.api.apps.v1.DeploymentSpec", "selector"), Presence::Nullable);
    assert_eq!(presence("io.k8s.api.apps.v1.DeploymentSpec", "paused"), Presence::OmitZero);
    assert_eq!(presence("io.k8s.api.core.v1.PodSpec", "containers"), Presence::Nullable);
    assert_eq!(presence("io.k8s.api.core.v1.Pod", "status"), Presence::Always);
    assert_eq!(presence("io.k8s.api.core.v1.PodStatus", "startTime"), Presence::Optional);
}

#[test]
fn fields_of_inlined_structs_have_a_protobuf_path() {
    let volume = "io.k8s.api.core.v1.Volume";
    assert_eq!(wire_path(volume, "emptyDir"), Some(&[2, 2][..]));
    assert_eq!(wire_path(volume, "name"), None);
    let rule = "io.k8s.api.admissionregistration.v1.NamedRuleWithOperations";
    assert_eq!(wire_path(rule, "apiGroups"), Some(&[2, 2, 1][..]));
}

#[test]
fn a_type_may_contain_itself() {
    let schema = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps";
    let type_def = type_in(schema, Release::RECORDED).expect("a table");
    let Shape::List(list) = &type_def.field("allOf").expect("a field").shape else {
        panic!("not a list");
    };
    let Shape::Struct(item) = &list.item else { panic!("not a struct") };
    assert_eq!(item.openapi_name, schema);
}

#[test]
fn marked_patch_strategies_are_published() {
    let document = v3::document(
        &groups(&Features::of(Release::RECORDED)),
        &v3::Key::GroupVersion(GroupVersion::new("apps", "v1")),
        Release::RECORDED,
    );
    let document = document.expect("a document");
    let strategy = document.pointer(
        "/components/schemas/io.k8s.api.apps.v1.DeploymentSpec/properties/strategy/x-kubernetes-patch-strategy",
    );
    assert_eq!(strategy, Some(&Value::from("retainKeys")));
}

#[test]
fn unknown_types_are_not_found() {
    assert!(type_in("io.k8s.api.core.v1.Nothing", Release::RECORDED).is_none());
}

/// Adds a struct and all structs reachable from it to `found`.
fn collect(type_def: &TypeDef, found: &mut BTreeMap<String, TypeDef>) {
    if found.insert(type_def.openapi_name.clone(), type_def.clone()).is_none() {
        for field in &type_def.fields {
            collect_shape(&field.shape, found);
        }
    }
}

fn collect_shape(shape: &Shape, found: &mut BTreeMap<String, TypeDef>) {
    match shape {
        Shape::Struct(type_def) => collect(type_def, found),
        Shape::List(list) => collect_shape(&list.item, found),
        Shape::Map(value) => collect_shape(value, found),
        _ => {}
    }
}

#[test]
fn types_described_in_rust_have_the_recorded_order_and_presence() {
    let mut ours = BTreeMap::new();
    for type_def in [
        FlowSchema::type_def(),
        PriorityLevelConfiguration::type_def(),
        DeleteOptions::type_def(),
        Status::type_def(),
        WatchEvent::type_def(),
        ApiVersions::type_def(),
        ApiGroupList::type_def(),
        ApiResourceList::type_def(),
    ] {
        collect(type_def.expect("a struct"), &mut ours);
    }

    let recorded = testing::recorded("presence-of-rust-types.json");
    let recorded = recorded.as_object().expect("types");
    let mut mismatches = Vec::new();
    for (name, fields) in recorded {
        let type_def = &ours[name];
        let ours: Vec<[String; 2]> = type_def
            .fields
            .iter()
            .map(|field| {
                // An unset `creationTimestamp` serializes the same as `Optional` and as `OmitZero`.
                let presence = match (&field.shape, field.presence) {
                    (Shape::Time, Presence::Optional) if field.name == "creationTimestamp" => {
                        Presence::OmitZero
                    }
                    (_, presence) => presence,
                };
                let presence = format!("{presence:?}");
                [field.name.clone(), presence[..1].to_lowercase() + &presence[1..]]
            })
            .collect();
        let ours = serde_json::to_value(ours).expect("JSON");
        if ours != *fields {
            mismatches.push(format!("{name}:\n{:#?}", testing::differences(&ours, fields)));
        }
    }

    assert_eq!(recorded.len(), 39);
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn decode_errors_match_kube_apiserver() {
    let cases = [
        (
            "PersistentVolume",
            r#"{"spec":{"fc":{"lun":3000000000}}}"#,
            "json: cannot unmarshal number 3000000000 into Go struct field \
             FCVolumeSource.spec.PersistentVolumeSource.fc.lun of type int32",
        ),
        (
            "PersistentVolume",
            r#"{"spec":{"accessModes":[5]}}"#,
            "json: cannot unmarshal number into Go struct field \
             PersistentVolumeSpec.spec.accessModes of type v1.PersistentVolumeAccessMode",
        ),
        (
            "LimitRange",
            r#"{"spec":{"limits":[{"max":"x"}]}}"#,
            "json: cannot unmarshal string into Go struct field LimitRangeItem.spec.limits.max of \
             type v1.ResourceList",
        ),
        (
            "LimitRange",
            r#"{"spec":{"limits":[{"max":{"cpu":true}}]}}"#,
            "quantities must match the regular expression \
             '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'",
        ),
        (
            "Service",
            r#"{"spec":{"ports":[{"targetPort":true}]}}"#,
            "json: cannot unmarshal bool into Go struct field ServicePort.spec.ports.targetPort of \
             type int32",
        ),
        ("Secret", r#"{"data":{"a":"YQ="}}"#, "illegal base64 data at input byte 3"),
        (
            "Secret",
            r#"{"data":{"a":[1,null,256]}}"#,
            "json: cannot unmarshal number 256 into Go struct field Secret.data of type uint8",
        ),
        (
            "Secret",
            r#"{"data":{"a":["YQ=="]}}"#,
            "json: cannot unmarshal string into Go struct field Secret.data of type uint8",
        ),
        (
            "Event",
            r#"{"eventTime":5}"#,
            "json: cannot unmarshal number into Go struct field Event.eventTime of type string",
        ),
        (
            "Event",
            r#"{"eventTime":"2024-01-01T00:00:00Z"}"#,
            "parsing time \"2024-01-01T00:00:00Z\" as \"2006-01-02T15:04:05.000000Z07:00\": cannot \
             parse \"Z\" as \".000000\"",
        ),
    ];

    for (kind, text, message) in cases {
        let type_def = types::required(&format!("io.k8s.api.core.v1.{kind}"), Release::LATEST);
        let tree = api::decode::parse_json(text.as_bytes()).expect("JSON");
        let error = api::decode::decode(type_def, tree).expect_err(message);
        assert_eq!(error.to_string(), message);
    }
}
