//! A request that follows a change of a CRD is served with that change. These tests never poll,
//! because polling would accept every wrong response before the right one.

use apiserver::TestServer;
use serde_json::{Value, json};

use crate::support::{CRDS, Client, crd_in, start_from};

fn things(version: &str) -> String {
    format!("/apis/example.com/{version}/things")
}

fn thing(version: &str, name: &str) -> Value {
    json!({ "apiVersion": format!("example.com/{version}"), "kind": "Thing",
        "metadata": { "name": name }, "owner": "me" })
}

fn version(name: &str, is_stored: bool, owner: Option<Value>) -> Value {
    let mut properties = json!({ "rows": { "type": "array", "items": { "type": "string" } } });
    if let Some(owner) = owner {
        properties["owner"] = owner;
    }
    json!({ "name": name, "served": true, "storage": is_stored,
        "schema": { "openAPIV3Schema": { "type": "object", "properties": properties } } })
}

/// Sends a request, and retries after a 429, as client-go does. A 429 occurs only on a very slow
/// machine.
async fn call(admin: &mut Client, method: &str, path: &str, body: &Value) -> (u16, Value) {
    for _ in 0..10 {
        let response = admin.call(method, path, body).await;
        if response.0 != 429 {
            return response;
        }
    }
    panic!("{method} {path} got only 429s");
}

/// Changes the CRD. The controller's writes to its status can conflict with that.
async fn change(admin: &mut Client, subresource: &str, edit: impl Fn(&mut Value)) {
    let path = format!("{CRDS}/things.example.com{subresource}");
    loop {
        let (_, mut crd) = admin.get(&path).await;
        edit(&mut crd);
        match admin.call("PUT", &path, &crd).await {
            (200, _) => return,
            (409, _) => {}
            other => panic!("{other:?}"),
        }
    }
}

async fn set_versions(admin: &mut Client, versions: Value) {
    change(admin, "", |crd| crd["spec"]["versions"] = versions.clone()).await;
}

/// Starts a server whose Things are so large that reloading them takes much longer than a request.
async fn start() -> (TestServer, Client) {
    let (server, mut admin) = start_from(TestServer::builder()).await;
    let crd = crd_in("example.com", "Cluster", "things", "Thing", &[version("v1", true, None)]);
    assert_eq!(admin.call("POST", CRDS, &crd).await.0, 201);
    for number in 0..6 {
        let mut large = thing("v1", &format!("large-{number}"));
        large["rows"] = json!(vec!["x".repeat(40); 5_000]);
        assert_eq!(call(&mut admin, "POST", &things("v1"), &large).await.0, 201);
    }
    (server, admin)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_field_rule_and_default_apply_to_the_very_next_request() {
    let (_server, mut admin) = start().await;
    set_versions(&mut admin, json!([version("v1", true, Some(json!({ "type": "string" })))])).await;
    let (code, created) = call(&mut admin, "POST", &things("v1"), &thing("v1", "a")).await;
    assert_eq!((code, &created["owner"]), (201, &json!("me")));

    let longer = json!({ "type": "string", "minLength": 3 });
    set_versions(&mut admin, json!([version("v1", true, Some(longer))])).await;
    assert_eq!(call(&mut admin, "POST", &things("v1"), &thing("v1", "b")).await.0, 422);

    let defaulted = json!({ "type": "string", "default": "nobody" });
    set_versions(&mut admin, json!([version("v1", true, Some(defaulted))])).await;
    let (_, read) = call(&mut admin, "GET", &(things("v1") + "/large-0"), &Value::Null).await;
    assert_eq!(read["owner"], "nobody");

    let crd = format!("{CRDS}/things.example.com");
    assert_eq!(admin.call("DELETE", &crd, &Value::Null).await.0, 200);
    let (code, _) = call(&mut admin, "POST", &things("v1"), &thing("v1", "c")).await;
    assert!(matches!(code, 403..=405), "a create in a terminating CRD got {code}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_very_next_write_is_stored_in_the_new_storage_version() {
    let (_server, mut admin) = start().await;
    set_versions(&mut admin, json!([version("v1", false, None), version("v2", true, None)])).await;
    assert_eq!(call(&mut admin, "POST", &things("v2"), &thing("v2", "a")).await.0, 201);

    change(&mut admin, "/status", |crd| crd["status"]["storedVersions"] = json!(["v2"])).await;
    set_versions(&mut admin, json!([version("v2", true, None)])).await;
    assert_eq!(call(&mut admin, "GET", &(things("v1") + "/a"), &Value::Null).await.0, 404);
    assert_eq!(call(&mut admin, "GET", &(things("v2") + "/a"), &Value::Null).await.0, 200);
}
