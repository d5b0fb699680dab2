//! Requests for one object that race with each other.

use e2e::case::{Body, Call};
use serde_json::json;

use crate::support::{CONFIG_MAPS, Requests as _, Running};

#[test]
#[ignore = "slow: repeats a race hundreds of times"]
fn an_apply_gets_no_404_while_others_delete_and_create_its_object() {
    let server = Running::new();
    let path = format!("{CONFIG_MAPS}/a");
    let apply_and_delete = |client: usize| {
        for round in 0..60 {
            let object = json!({
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "a" },
                "data": { "writer": format!("{client}-{round}"), "filling": "x".repeat(50_000) },
            });
            let apply = Call::of("PATCH", format!("{path}?fieldManager=test"))
                .with_header("Content-Type", "application/apply-patch+yaml")
                .with_body(Body::Json(object));
            let (status, response) = server.call(&apply);
            // An apply that loses the race many times in a row gets a conflict.
            assert!(matches!(status, 200 | 201 | 409), "{response}");
            server.delete(&path);
        }
    };
    std::thread::scope(|scope| {
        for client in 0..8 {
            scope.spawn(move || apply_and_delete(client));
        }
    });
}
