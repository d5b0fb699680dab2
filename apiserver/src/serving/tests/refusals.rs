//! Requests that must not issue a token or change an object.

use api::json::Fields as _;
use serde_json::{Value, json};

use super::{CONFIG_MAPS, PausedServer, SECRETS, named, testing, text};
use crate::connections::IncomingBody;

const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";

#[tokio::test(start_paused = true)]
async fn no_token_is_issued_for_another_name_a_replaced_object_or_too_long_a_time() {
    let server = PausedServer::start(&[]).await;
    server.create(ACCOUNTS, &named("a")).await;
    let former = server.create(SECRETS, &named("a")).await;
    server.delete(&format!("{SECRETS}/a")).await;
    let current = server.create(SECRETS, &named("a")).await;
    let bound_to = |secret: &Value| {
        let uid = &secret["metadata"]["uid"];
        json!({"spec": {"boundObjectRef":
            {"apiVersion": "v1", "kind": "Secret", "name": "a", "uid": uid}}})
    };
    let lasting = |seconds: i64| json!({"spec": {"expirationSeconds": seconds}});

    for (request, expected, why) in [
        (named("a"), 201, ""),
        (named("b"), 422, "must match the service account name"),
        (bound_to(&current), 201, ""),
        (bound_to(&former), 409, "does not match the UID in record"),
        (lasting(1 << 32), 201, ""),
        (lasting((1 << 32) + 1), 422, "larger than 2^32 seconds"),
    ] {
        let (code, response) = server.call("POST", &format!("{ACCOUNTS}/a/token"), &request).await;
        assert_eq!(code, expected, "{request}");
        assert!(response.text("message").contains(why), "{response}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_patch_with_another_kind_or_a_repeated_key_changes_nothing() {
    let server = PausedServer::start(&[]).await;
    let created = server.create(CONFIG_MAPS, &named("a")).await;
    let path = format!("{CONFIG_MAPS}/a");

    for (media_type, patch, expected, why) in [
        (
            "application/merge-patch+json",
            r#"{"apiVersion": null, "kind": "Secret", "data": {"a": "b"}}"#,
            422,
            "is registered for the internal version",
        ),
        (
            "application/apply-patch+yaml",
            "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  a: b\n  a: c\n",
            400,
            "error strict decoding patch",
        ),
    ] {
        let uri = format!("{path}?fieldManager=a&fieldValidation=Strict");
        let mut request = testing::request("admin", "PATCH", &uri, &Value::Null)
            .map(|_| IncomingBody::whole(patch.into()));
        request.headers_mut().insert("content-type", media_type.parse().unwrap());

        let response = testing::send(&server.ready, request).await;
        let code = response.status().as_u16();
        let status = text(response).await;
        assert!(code == expected && status.contains(why), "{status}");
        assert_eq!(server.get(&path).await, created);
    }
}
