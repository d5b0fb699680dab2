//! Creates that wait for the disk while their namespace is deleted.

use std::sync::Barrier;

use e2e::case::{Body, Call};
use serde_json::json;

use crate::support::{call, get, launch, start, wait_for_status};

const WRITERS: usize = 8;

#[test]
fn no_object_outlives_its_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(&launch(folder.path()));
    for round in 0..12 {
        let body = Body::Json(json!({ "metadata": { "name": format!("n{round}") } }));
        assert_eq!(call(&server, &Call::of("POST", "/api/v1/namespaces").with_body(body)).0, 201);
        let namespace = format!("/api/v1/namespaces/n{round}");
        let services = format!("{namespace}/services");
        let service =
            json!({ "metadata": { "generateName": "a-" }, "spec": { "clusterIP": "None" } });
        let create = Call::of("POST", &services).with_body(Body::Json(service));
        let writing = Barrier::new(WRITERS + 1);
        std::thread::scope(|scope| {
            for _ in 0..WRITERS {
                scope.spawn(|| {
                    writing.wait();
                    (0..100).any(|_| call(&server, &create).0 != 201)
                });
            }
            writing.wait();
            assert_eq!(call(&server, &Call::of("DELETE", &namespace)).0, 200);
        });
        wait_for_status(&server, &namespace, 404);
        assert_eq!(get(&server, &services).1["items"], json!([]), "round {round}");
    }
}
