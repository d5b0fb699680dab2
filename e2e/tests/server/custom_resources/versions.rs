//! Changes to a CRD's versions and schemas.

use std::io::{BufRead, BufReader, Read, Write};

use e2e::case::Call;
use e2e::http::{Timeouts, read_head};
use serde_json::{Value, json};

use super::support::{WIDGETS, version, widget, widgets};
use crate::support::{CRDS, Requests as _, Running, crd};

#[test]
fn each_version_has_its_own_schema_and_can_be_removed() {
    let running = Running::new();
    let old = json!({ "size": { "type": "integer" }, "old": { "type": "string", "default": "x" } });
    let mut beta = version("v1beta1", &old);
    beta["deprecated"] = json!(true);
    let new = json!({ "size": { "type": "integer" }, "color": { "type": "string" } });
    running.define(&crd("widgets", "Widget", &[version("v1", &new), beta]));
    let mut sent = widget("a");
    sent["spec"]["color"] = json!("red");
    running.call_ok("POST", WIDGETS, sent);

    let beta_path = "/apis/example.com/v1beta1/namespaces/default/widgets/a";
    let response = running.response(&Call::of("GET", beta_path));
    assert_eq!(
        response.head.header("warning"),
        Some("299 - \"example.com/v1beta1 Widget is deprecated; use example.com/v1 Widget\"")
    );
    let object: Value = serde_json::from_slice(&response.body).unwrap();
    assert_eq!(object["apiVersion"], "example.com/v1beta1");
    assert_eq!(object["spec"], json!({ "size": 1 }), "defaults are those of the stored version");

    let definition_path = format!("{CRDS}/widgets.example.com");
    let (status, _) =
        running.patch(&definition_path, json!({ "spec": { "versions": [version("v1", &new)] } }));
    assert_eq!(status, 200);
    running.until(beta_path, |status, _| status == 404);
    running.until("/apis/example.com", |_, group| {
        group["versions"].as_array().is_some_and(|versions| versions.len() == 1)
    });
}

#[test]
fn a_new_schema_applies_to_stored_objects_and_ends_watches() {
    let running = Running::new();
    running.define(&widgets());
    running.call_ok("POST", WIDGETS, widget("a"));

    let target = running.target();
    let watch = target.message(&Call::of("GET", format!("{WIDGETS}?watch=1"))).unwrap();
    let connection = target.address.connect(Timeouts::of_seconds(60)).unwrap();
    let mut watch = start_watch(connection, &watch.to_bytes(&target.address));
    assert!(next_json_line(&mut watch).contains("ADDED"));

    let spec = json!({
        "size": { "type": "integer" },
        "color": { "type": "string", "default": "red" },
    });
    let path = format!("{CRDS}/widgets.example.com");
    let versions = json!({ "spec": { "versions": [version("v1", &spec)] } });
    assert_eq!(running.patch(&path, versions).0, 200);
    let defaulted = |_, object: &Value| object["spec"]["color"] == "red";
    running.until(&format!("{WIDGETS}/a"), defaulted);
    // The watch must end: read up to the response's last chunk.
    while !next_json_line(&mut watch).is_empty() {}
}

fn start_watch<T: Read + Write>(mut connection: T, request: &[u8]) -> BufReader<T> {
    connection.write_all(request).unwrap();
    let mut response = BufReader::new(connection);
    assert_eq!(read_head(&mut response).unwrap().status, 200);
    response
}

/// Reads the next line of a chunked response that has JSON in it. Returns an empty string at the
/// last chunk.
fn next_json_line(from: &mut impl BufRead) -> String {
    loop {
        let mut line = String::new();
        let read = from
            .read_line(&mut line)
            .unwrap_or_else(|why| panic!("the watch has not ended: {why}"));
        assert!(read > 0, "the response was cut off");
        if line == "0\r\n" {
            return String::new();
        }
        if line.contains('{') {
            return line;
        }
    }
}

#[test]
fn objects_stay_readable_after_the_storage_version_changes() {
    let running = Running::new();
    let spec = json!({ "size": { "type": "integer" } });
    let stored = |stored: &str| {
        ["v1", "v2"].map(|name| {
            let mut version = version(name, &spec);
            version["storage"] = json!(name == stored);
            version
        })
    };
    running.define(&crd("widgets", "Widget", &stored("v1")));
    running.call_ok("POST", WIDGETS, widget("a"));

    let path = format!("{CRDS}/widgets.example.com");
    let (status, changed) = running.patch(&path, json!({ "spec": { "versions": stored("v2") } }));
    assert_eq!(status, 200, "{changed}");
    assert_eq!(changed["status"]["storedVersions"], json!(["v1", "v2"]));
    for version in ["v1", "v2"] {
        let path = format!("/apis/example.com/{version}/namespaces/default/widgets");
        let (_, list) = running.get(&path);
        assert_eq!(list["items"][0]["apiVersion"], format!("example.com/{version}"));
        assert_eq!(list["items"][0]["spec"]["size"], 1);
    }
}

#[test]
fn an_apply_fails_while_a_manager_has_a_version_that_cannot_hold_the_object() {
    const V2: &str = "/apis/example.com/v2/namespaces/default/widgets";
    let running = Running::new();
    let size = json!({ "size": { "type": "integer" } });
    let both = json!({ "size": { "type": "integer" }, "color": { "type": "string" } });
    running.define(&crd("widgets", "Widget", &[version("v1", &both), version("v2", &size)]));

    let mut early = widget("a");
    let mut late = widget("a");
    early["apiVersion"] = json!("example.com/v2");
    late["spec"]["color"] = json!("red");
    assert_eq!(running.apply(V2, "early", &early).0, 201);
    let fails_with = |cause: &str| {
        let (status, text) = running.apply(WIDGETS, "late", &late);
        assert!(status == 500 && text.contains(cause), "{text}");
    };
    fails_with(".spec.color: field not declared in schema");

    let versions = json!({ "spec": { "versions": [version("v1", &both)] } });
    assert_eq!(running.patch(&format!("{CRDS}/widgets.example.com"), versions).0, 200);
    running.until(V2, |status, _| status == 404);
    fails_with("request to convert CR to an invalid group/version: example.com/v2");

    running.patch(&format!("{WIDGETS}/a"), json!({ "metadata": { "managedFields": [{}] } }));
    assert_eq!(running.apply(WIDGETS, "late", &late).0, 200);
}

#[test]
fn metadata_that_another_version_cannot_decode_is_not_lost() {
    let running = Running::new();
    let mut spec =
        json!({ "e": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let loose = version("v1", &spec);
    spec["e"]["x-kubernetes-embedded-resource"] = json!(true);
    running.define(&crd("widgets", "Widget", &[loose, version("v2", &spec)]));

    let mut object = widget("a");
    object["spec"] =
        json!({ "e": { "apiVersion": "v1", "kind": "A", "metadata": { "labels": { "n": 1 } } } });
    let created = running.call_ok("POST", WIDGETS, object);

    let path = format!("{WIDGETS}/a");
    let label = json!({ "metadata": { "labels": { "a": "b" } } });
    assert_eq!(running.patch(&path.replace("/v1/", "/v2/"), label).0, 422);
    assert_eq!(running.get(&path).1, created);
}
