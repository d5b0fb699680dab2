//! A key that `serde_json` reserves is an ordinary one in a user's object.

use apiserver::TestServer;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use crate::support::{crd_in, crd_version, start, start_from};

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
