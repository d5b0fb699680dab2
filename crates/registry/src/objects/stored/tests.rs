//! Serving the stored bytes must give the same result as serving a parsed object.

use serde_json::json;
use storage::memory::Memory;
use storage::{Backend, Change, Key, Revision};

use super::*;
use crate::RuntimeConfig;
use crate::options::DeleteOptions;
use crate::resources::custom::testing::widgets;
use crate::resources::{Resources, field_text};
use crate::testing::TestCluster;

fn built_in(plural: &str) -> Arc<Resource> {
    Arc::clone(
        Resources::built_in(features::Features::default(), &RuntimeConfig::default())
            .find("", "v1", plural)
            .unwrap(),
    )
}

fn key_value(value: &Bytes) -> KeyValue {
    let created = Revision(2);
    let modified = Revision(41);
    KeyValue { key: Key::new("/k"), value: value.clone(), created, modified }
}

fn decode(resource: &Arc<Resource>, value: &Bytes) -> Object {
    ObjectDecoder::new(resource).decode(&key_value(value))
}

fn stored_bytes(resource: &Arc<Resource>, value: &Value) -> Bytes {
    encode(value, resource.layout, &RawTexts::default())
}

fn shares_stored_bytes(object: &Object, stored: &Bytes) -> bool {
    stored.as_ptr_range().contains(&object.json.as_ptr())
}

#[track_caller]
fn assert_served_as(object: &Object, resource: &Resource, value: &Value) {
    let parsed = Object::with_raw(value.clone(), Some(41), resource.layout, RawTexts::default());
    let text = |json: &[u8]| String::from_utf8(json.to_vec()).unwrap();
    assert_eq!(text(&object.full_json(resource)), text(&parsed.full_json(resource)));
    assert_eq!(text(&object.json_with_prefix("{")), text(&parsed.json_with_prefix("{")));
    assert_eq!(object.item_len(), object.json_with_prefix("{").len());
    assert_eq!(object.value_of_metadata(resource)["metadata"], parsed.value(resource)["metadata"]);
}

fn pod() -> Value {
    json!({ "kind": "Pod", "apiVersion": "v1",
        "metadata": { "name": "a", "namespace": "ns", "uid": "u", "resourceVersion": "7",
            "generation": 3, "labels": { "app": "<web>" }, "annotations": { "uid": "\"}\n" },
            "managedFields": [{ "manager": "m", "fieldsV1": { "f:spec": {} } }] },
        "spec": { "nodeName": "n\u{e9}", "hostNetwork": true },
        "status": { "podIPs": [{ "ip": "10.0.0.1" }, { "ip": "::1" }] } })
}

#[test]
fn an_outline_selects_and_restores_like_its_object() {
    let widget = json!({ "apiVersion": "example.com/v1", "kind": "Widget",
        "metadata": { "labels": { "a": "", "app": "b" }, "name": "a", "uid": "u" },
        "spec": { "size": 1, "color": "red" } });
    for (resource, value) in [(built_in("pods"), pod()), (widgets(), widget)] {
        let stored = stored_bytes(&resource, &value);
        let object = decode(&resource, &stored);
        let outline = ObjectOutline::of(&object);
        for name in ["metadata.name", "metadata.namespace", "spec.nodeName", "spec.unknown"] {
            assert_eq!(outline.field(name), object.field(name), "{name}");
        }
        assert_eq!(outline.field("metadata.uid"), Some("u"));
        for key in ["a", "app", "b", "u"] {
            assert_eq!(outline.label(key), object.metadata.labels.get(key).map(String::as_str));
        }
        let restored = outline.restore(&key_value(&stored)).unwrap();
        assert_eq!(format!("{restored:?}"), format!("{object:?}"));
    }

    // This object is not served from its stored bytes, so it must be decoded again.
    let indented = Bytes::from(format!("{:#}", pod()));
    let outline = ObjectOutline::of(&decode(&built_in("pods"), &indented));
    assert!(outline.restore(&key_value(&indented)).is_none());
}

#[test]
fn a_built_in_object_is_served_from_the_stored_bytes() {
    let pods = built_in("pods");
    let bytes = stored_bytes(&pods, &pod());
    assert!(!String::from_utf8_lossy(&bytes).contains("resourceVersion"));
    let object = decode(&pods, &bytes);
    assert!(shares_stored_bytes(&object, &bytes));
    assert_served_as(&object, &pods, &pod());
    assert_served_as(&object.clone(), &pods, &pod());
}

#[test]
fn metadata_that_is_not_cached_is_parsed_on_demand() {
    let pods = built_in("pods");
    let object = decode(&pods, &stored_bytes(&pods, &pod()));
    let metadata = &object.metadata;
    assert_eq!((&*metadata.resource_version, &*metadata.labels["app"]), ("41", "<web>"));
    assert_eq!(metadata.parse_field::<i64>("generation"), 3);
    assert_eq!(metadata.parse_field::<String>("absent"), "");
}

#[test]
fn cached_selectable_fields_match_the_fully_parsed_object() {
    let event = json!({ "kind": "Event", "apiVersion": "v1", "metadata": { "name": "e" },
        "involvedObject": { "kind": "Pod" }, "source": {}, "reportingComponent": "kubelet" });
    for (plural, value, (field, expected)) in
        [("pods", pod(), ("status.podIPs", "")), ("events", event, ("source", "kubelet"))]
    {
        let resource = built_in(plural);
        let object = decode(&resource, &stored_bytes(&resource, &value));
        assert_eq!(object.field(field), Some(expected));
        for field in resource.fields.cached().iter() {
            assert_eq!(object.field(field), field_text(&object, Some(&value), field).as_deref());
        }
    }
}

#[test]
fn json_stored_by_another_tool_is_reencoded() {
    let pods = built_in("pods");
    let mut reordered = pod();
    reordered.sort_all_objects();
    let indented = serde_json::to_string_pretty(&pod()).unwrap();
    let broken_line = String::from_utf8(stored_bytes(&pods, &pod()).into()).unwrap();
    let broken_line = broken_line.replace(",\"spec\"", ",\n\"spec\"");
    for (text, value) in [
        (pod().to_string(), pod()),
        (indented, pod()),
        (broken_line, pod()),
        (reordered.to_string(), reordered),
    ] {
        let bytes = Bytes::from(text);
        let object = decode(&pods, &bytes);
        assert!(!shares_stored_bytes(&object, &bytes));
        assert_eq!(object.value(&pods)["metadata"]["resourceVersion"], "41");
        assert_eq!(object.value(&pods)["spec"], value["spec"]);
        assert_eq!(object.field("spec.nodeName"), Some("n\u{e9}"));
    }
}

#[test]
fn a_corrupt_value_is_decoded_as_an_empty_object() {
    let pods = built_in("pods");
    let bytes = stored_bytes(&pods, &pod());
    let object = decode(&pods, &bytes.slice(..bytes.len() - 2));
    assert_served_as(&object, &pods, &pods.zero());
}

#[tokio::test]
async fn a_delete_that_ignores_read_errors_removes_a_corrupt_value() {
    let backend: Arc<dyn Backend> = Arc::new(Memory::default());
    let key = Key::new(built_in("secrets").key("n", "a").as_str());
    backend.commit(Change::Create { key, value: Bytes::from("{") }.into()).await.unwrap();
    let cluster = TestCluster::on(backend).await;
    let metadata = json!({ "namespace": "n", "name": "a" });
    let secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": metadata });
    let options = DeleteOptions { only_unreadable: true, ..DeleteOptions::default() };
    assert_eq!(cluster.delete(&secret, &options).await.err(), None);
    assert_eq!(cluster.get(&secret).await, None);

    cluster.create(&secret).await.unwrap();
    assert_eq!(cluster.delete(&secret, &options).await.err().unwrap().code, 409);
}

#[test]
fn a_custom_resource_shares_the_stored_bytes_unless_its_schema_changes_it() {
    let widgets = widgets();
    let mut value = json!({ "kind": "Widget", "spec": { "size": 1, "color": "red" },
        "metadata": { "uid": "u", "name": "a", "resourceVersion": "7" },
        "apiVersion": "example.com/v1" });
    let bytes = stored_bytes(&widgets, &value);
    assert!(shares_stored_bytes(&decode(&widgets, &bytes), &bytes));
    assert_served_as(&decode(&widgets, &bytes), &widgets, &value);

    value["spec"] = json!({ "size": 1, "dropped": true });
    let bytes = stored_bytes(&widgets, &value);
    value["spec"] = json!({ "size": 1, "color": "blue" });
    assert!(!shares_stored_bytes(&decode(&widgets, &bytes), &bytes));
    assert_served_as(&decode(&widgets, &bytes), &widgets, &value);
}

fn widget(version: &str, spec: &Value) -> Value {
    json!({ "kind": "Widget", "spec": spec, "apiVersion": format!("example.com/{version}"),
        "metadata": { "uid": "u", "name": "a", "resourceVersion": "7", "finalizers": ["f"],
            "deletionTimestamp": "2020-01-02T03:04:05Z" } })
}

#[test]
fn an_object_built_from_its_summary_equals_the_parsed_object() {
    let mut new_pod = pod();
    new_pod["metadata"]["managedFields"][0]["fieldsV1"] = json!({});
    for (resource, value, fields) in [
        (built_in("pods"), pod(), None),
        (built_in("pods"), new_pod, Some(UnparsedText::FieldsV1(br#"{"f:spec":{}}"#))),
        (widgets(), widget("v1", &json!({ "size": 1, "color": "red" })), None),
    ] {
        let (bytes, summary) =
            encode_and_summarize(value, &resource, &RawTexts::default(), fields).unwrap();
        let object = summary.unwrap().into_object(&key_value(&bytes), &resource);
        assert_eq!(format!("{object:?}"), format!("{:?}", decode(&resource, &bytes)));
    }
}

#[test]
fn an_object_that_is_changed_on_read_gets_no_summary() {
    for value in [
        widget("v1", &json!({ "size": 1 })),
        widget("v1", &json!({ "size": 1, "color": "red", "dropped": true })),
        widget("v1", &json!({ "size": null, "color": "red" })),
        widget("v1", &json!({ "size": 1, "color": null })),
        widget("v0", &json!({ "size": 1, "color": "red" })),
    ] {
        assert!(
            encode_and_summarize(value, &widgets(), &RawTexts::default(), None)
                .unwrap()
                .1
                .is_none()
        );
    }
}

#[test]
fn a_prepared_cache_entry_is_used_only_for_the_bytes_of_an_in_flight_write() {
    let pods = built_in("pods");
    let in_flight = UncachedWrites::default();
    let offer = || {
        let (bytes, summary) =
            encode_and_summarize(pod(), &pods, &RawTexts::default(), None).unwrap();
        in_flight.register("/k", bytes, PreparedCacheEntry::Summary(summary.unwrap()))
    };
    let is_taken =
        |value: &Value| in_flight.take(&key_value(&stored_bytes(&pods, value))).is_some();
    let mut other = pod();
    other["metadata"]["uid"] = "v".into();
    for (committed, expected) in [(pod(), true), (other, false)] {
        let _offer = offer();
        assert_eq!(is_taken(&committed), expected);
    }
    drop(offer());
    assert!(!is_taken(&pod()));
}

#[test]
fn copying_an_object_to_a_revision_equals_decoding_it_at_that_revision() {
    let outdated = json!({ "apiVersion": "example.com/v1beta1", "kind": "Widget",
        "metadata": { "name": "w", "uid": "u" }, "spec": { "old": "pruned", "size": 1 } });
    for (resource, value) in [(built_in("pods"), pod()), (widgets(), outdated)] {
        let decoder = ObjectDecoder::new(&resource);
        let last = key_value(&stored_bytes(&resource, &value));
        let deletion = KeyValue { modified: Revision(123_456), ..last.clone() };
        let moved = decoder.decode(&last).copy_at_revision(123_456).unwrap();
        let decoded = decoder.decode(&deletion);
        assert_eq!(moved.full_json(&resource), decoded.full_json(&resource));
        assert_eq!(moved.metadata.json, decoded.metadata.json);
        assert_eq!(moved.metadata, decoded.metadata);
        assert_eq!(moved.as_stored(), decoded.as_stored());
        assert_eq!(moved.is_of_former_version, decoded.is_of_former_version);
    }
}

#[test]
fn managed_fields_are_skipped_and_the_grace_period_is_read_from_the_metadata() {
    use crate::objects::parts::{is_in_grace_period, without_managed_fields};
    const GRACE: &str = "deletionGracePeriodSeconds";
    let pods = built_in("pods");
    for (seconds, is_running) in [(json!(30), true), (json!(0), false), (Value::Null, false)] {
        let mut pod = pod();
        metadata::set(&mut pod, "deletionTimestamp", json!("2026-01-01T00:00:00Z"));
        metadata::set(&mut pod, GRACE, seconds);
        pod["metadata"]["labels"][GRACE] = json!("5");
        pod["metadata"]["annotations"]["managedFields"] = format!(r#","{GRACE}":5"#).into();
        let object = decode(&pods, &stored_bytes(&pods, &pod));
        assert_eq!(is_in_grace_period(&object), is_running);
        metadata::set(&mut pod, "managedFields", Value::Null);
        metadata::set_resource_version(&mut pod, 41);
        assert_eq!(without_managed_fields(&object, &pods), pod);
    }
}
