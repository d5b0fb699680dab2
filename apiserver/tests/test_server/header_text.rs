//! Text that is not ASCII in the headers of requests and responses.

use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, named, start};

#[tokio::test]
async fn the_field_manager_and_the_audit_id_keep_their_text() {
    let (_server, mut admin) = start(&[]).await;
    admin.headers = vec![("user-agent", "größe/1.0 (Jörgs Rechner)"), ("audit-id", "prüfung-1")];

    let object = json!({"metadata": {"name": "a"}, "data": {"a": "b"}});
    let created = admin.create(CONFIG_MAPS, &object).await;
    assert_eq!(created["metadata"]["managedFields"][0]["manager"], "größe");
    let response = admin.send("GET", CONFIG_MAPS, &Value::Null).await;
    assert_eq!(response.headers()["audit-id"], "prüfung-1");
}

#[tokio::test]
async fn a_warning_keeps_its_text() {
    let (_server, mut admin) = start(&[]).await;
    let object = json!({"metadata": {"name": "a"}, "größe": 1});
    let response = admin.send("POST", CONFIG_MAPS, &object).await;
    assert_eq!(response.headers()["warning"], r#"299 - "unknown field \"größe\"""#);
}

#[tokio::test]
async fn a_media_type_counts_whatever_its_parameters_contain() {
    let (_server, mut admin) = start(&[]).await;
    admin.create(CONFIG_MAPS, &named("a")).await;
    admin.headers = vec![
        ("content-type", "application/merge-patch+json; name=\"größe\""),
        ("accept", "application/yaml; name=größe"),
    ];

    let patch = json!({"data": {"a": "b"}});
    let response = admin.send("PATCH", &format!("{CONFIG_MAPS}/a"), &patch).await;
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()["content-type"], "application/yaml");
}
