//! A key that `serde_json` reserves is an ordinary one in a user's object.

use apiserver::TestServer;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use crate::support::{crd_in, crd_version, file, flag, on_disk, start, start_from};

const KEY: &str = "$serde_json::private::RawValue";
const OBJECTS: &str = "/apis/example.com/v1/things";

#[tokio::test]
async fn a_reserved_key_changes_neither_a_schema_nor_a_list() {
    let spec = json!({"type": "object", "properties": {KEY: {"type": "string"}}});
    let schema = json!({"type": "object", "properties": {"spec": spec}});
    let crd = crd_in("example.com", "Cluster", "things", "Thing", &[crd_version("v1", &schema)]);
    let (_server, mut admin) =
        start_from(TestServer::builder().manifest_text(crd.to_string())).await;
    for (value, code) in [(json!(1), 422), (json!("[1]"), 201)] {
        let thing = json!({
            "apiVersion": "example.com/v1", "kind": "Thing",
            "metadata": {"name": "a"}, "spec": {KEY: value},
        });
        assert_eq!(admin.call("POST", OBJECTS, &thing).await.0, code);
    }

    let (_, pretty) = admin.get(&format!("{OBJECTS}?pretty=true")).await;
    admin.headers.push(("accept", "application/yaml"));
    let yaml = admin.send("GET", OBJECTS, &Value::Null).await.collect().await.unwrap().to_bytes();
    for list in [pretty, codec::yaml::parse(&yaml).unwrap().into_value()] {
        assert_eq!(list["items"][0]["spec"], json!({KEY: "[1]"}));
    }
}

#[tokio::test]
async fn an_object_with_a_reserved_key_is_selected_and_audited_also_after_a_restart() {
    const REVISIONS: &str = "/apis/apps/v1/namespaces/default/controllerrevisions";
    let properties = json!({"colour": {"type": "string"}});
    let spec = json!({
        "type": "object", "properties": properties, "x-kubernetes-preserve-unknown-fields": true,
    });
    let mut version = crd_version("v1", &json!({"type": "object", "properties": {"spec": spec}}));
    version["selectableFields"] = json!([{"jsonPath": ".spec.colour"}]);
    let crd = crd_in("example.com", "Cluster", "things", "Thing", &[version]);

    let rules = json!([{"level": "RequestResponse", "verbs": ["create", "list"]}]);
    let policy = file(&json!({
        "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitManagedFields": true, "rules": rules,
    }));
    let log = tempfile::NamedTempFile::new().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let builder = on_disk(&directory)
        .flags([flag("audit-policy-file", &policy), flag("audit-log-path", &log)])
        .manifest_text(crd.to_string());

    let content = json!({KEY: "é", "colour": "red"});
    let metadata = json!({"name": "a", "labels": {"app": "web"}});
    let objects = [
        (OBJECTS, "spec", json!({"apiVersion": "example.com/v1", "kind": "Thing"})),
        (REVISIONS, "data", json!({"revision": 1})),
    ];
    for is_restart in [false, true] {
        let (server, mut admin) = start_from(builder.clone()).await;
        for (path, field, mut object) in objects.clone() {
            if !is_restart {
                object["metadata"] = metadata.clone();
                object[field] = content.clone();
                admin.create(path, &object).await;
            }
            let selector = if path == OBJECTS { "spec.colour=red" } else { "metadata.name=a" };
            let (_, list) =
                admin.get(&format!("{path}?labelSelector=app=web&fieldSelector={selector}")).await;
            assert_eq!(list["items"][0][field], content, "{list}");
        }
        drop(server);
    }

    let log = std::fs::read_to_string(log).unwrap();
    let events = log.lines().filter(|line| line.contains(KEY));
    let events = Vec::from_iter(events.map(|line| api::json::try_parse(line).unwrap()));
    for (_, field, _) in objects {
        for (object, count) in
            [("requestObject", 1), ("responseObject", 1), ("responseObject/items/0", 2)]
        {
            let pointer = format!("/{object}/{field}");
            let found = events.iter().filter(|event| event.pointer(&pointer) == Some(&content));
            assert_eq!(found.count(), count, "{pointer} in {log}");
        }
    }
    assert!(events.iter().all(|event| !event.to_string().contains("managedFields")), "{log}");
}

#[tokio::test]
async fn a_pod_with_a_reserved_key_gets_a_token() {
    let (_server, mut admin) = start(&[]).await;
    let volume = json!({"name": "v", "csi": {"driver": "d", "volumeAttributes": {KEY: "x"}}});
    let spec = json!({"containers": [{"name": "c", "image": "i"}], "volumes": [volume]});
    let pod = json!({"metadata": {"name": "a"}, "spec": spec});
    assert_eq!(admin.call("POST", "/api/v1/namespaces/default/pods", &pod).await.0, 201);
    let request =
        json!({"spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "a"}}});
    let path = "/api/v1/namespaces/default/serviceaccounts/default/token";
    let (code, response) = admin.call("POST", path, &request).await;
    assert_eq!(code, 201, "{response}");
}
