//! Controllers while CRDs are created and deleted.

use e2e::case::{Body, Call};
use serde_json::{Value, json};

use crate::support::{
    CONFIG_MAPS, CRDS, Requests as _, Running, crd, crd_version, named, reference,
};

const NAME: &str = "events.example.com";
const OBJECTS: &str = "/apis/example.com/v1/namespaces/default/events";

/// Creates a CRD for `events`, the name of a built-in resource that the garbage collector ignores.
fn define(server: &Running) {
    let version = crd_version("v1", &json!({ "type": "object" }));
    server.create(CRDS, crd("events", "Event", &[version]));
    let dry_run = Body::Json(object(&json!({ "name": "tried" })));
    let dry_run = Call::of("POST", format!("{OBJECTS}?dryRun=All")).with_body(dry_run);
    server.repeat(&dry_run, |status, _| status == 201);
}

fn object(metadata: &Value) -> Value {
    json!({ "apiVersion": "example.com/v1", "kind": "Event", "metadata": metadata })
}

#[test]
fn custom_resources_of_a_new_crd_are_orphaned_like_other_dependents() {
    let server = Running::with(&["--controllers=*"]);
    let owner = server.create(CONFIG_MAPS, named("owner"));
    define(&server);
    let owned = json!({ "name": "child", "ownerReferences": [reference(&owner)] });
    server.create(OBJECTS, object(&owned));
    server.delete_with(&format!("{CONFIG_MAPS}/owner"), "Orphan");
    server.wait_until_gone("owner");
    let child = server.find(&format!("{OBJECTS}/child")).unwrap();
    assert_eq!(child["metadata"]["ownerReferences"], Value::Null);
}

#[test]
fn deleting_a_crd_collects_the_dependents_of_its_objects() {
    let server = Running::with(&["--controllers=*"]);
    define(&server);
    let owner = server.create(OBJECTS, object(&json!({ "name": "owner" })));
    let names: Vec<String> = (0..150).map(|number| format!("child-{number}")).collect();
    for name in &names {
        server.dependent(name, &[&owner]);
    }
    server.delete_with(&format!("{CRDS}/{NAME}"), "Background");
    for name in &names {
        server.wait_until_gone(name);
    }
}

#[test]
fn the_cleanup_of_a_deleted_crd_spares_objects_of_its_successor() {
    let server = Running::new();
    define(&server);
    server.create(OBJECTS, object(&json!({ "name": "held", "finalizers": ["example.com/x"] })));
    let crd = format!("{CRDS}/{NAME}");
    server.delete_with(&crd, "Background");
    server.wait_for_object(&format!("{OBJECTS}/held"), |held| {
        held["metadata"]["deletionTimestamp"].is_string()
    });
    assert_eq!(server.patch(&crd, json!({ "metadata": { "finalizers": null } })).0, 200);
    define(&server);
    server.create(OBJECTS, object(&json!({ "name": "new" })));
    // Wait longer than the CRD cleanup's retry interval.
    server.get(&format!("{OBJECTS}?watch=1&timeoutSeconds=2"));
    assert!(server.find(&format!("{OBJECTS}/new")).is_some());
}

#[test]
fn a_client_that_prefers_protobuf_gets_custom_resources_in_json() {
    const PROTOBUF: &str = "application/vnd.kubernetes.protobuf";
    let server = Running::new();
    define(&server);
    let one = format!("{OBJECTS}/a");
    let body = || Body::Json(object(&json!({ "name": "a" })));
    let create = || Call::of("POST", OBJECTS).with_body(body());
    assert_eq!(server.call(&create().with_header("Accept", PROTOBUF)).0, 406);
    assert_eq!(server.find(&one), None, "it is rejected before it is stored");
    for (call, code, kind) in [
        (create(), 201, "Event"),
        (Call::of("GET", &one), 200, "Event"),
        (Call::of("GET", OBJECTS), 200, "EventList"),
        (Call::of("DELETE", &one), 200, "Status"),
        (Call::of("DELETE", OBJECTS), 200, "EventList"),
    ] {
        let (found, body) =
            server.call(&call.with_header("Accept", &format!("{PROTOBUF},application/json")));
        assert_eq!((found, body["kind"].as_str()), (code, Some(kind)));
    }
}
