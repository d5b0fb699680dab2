//! Create requests that wait for the disk while their namespace is deleted.

use std::sync::Barrier;

use e2e::case::{Body, Call};
use e2e::server::Backend;
use serde_json::json;

use crate::support::{Requests as _, json_call, launch, start};

const WRITERS: usize = 8;

#[test]
fn no_object_outlives_its_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(&launch(folder.path(), Backend::Sled));
    for round in 0..12 {
        let body = Body::Json(json!({ "metadata": { "name": format!("n{round}") } }));
        assert_eq!(server.call(&Call::of("POST", "/api/v1/namespaces").with_body(body)).0, 201);
        let namespace = format!("/api/v1/namespaces/n{round}");

        let services = format!("{namespace}/services");
        let service =
            json!({ "metadata": { "generateName": "a-" }, "spec": { "clusterIP": "None" } });
        let create = json_call("POST", &services, service);

        let writing = Barrier::new(WRITERS + 1);
        std::thread::scope(|scope| {
            for _ in 0..WRITERS {
                scope.spawn(|| {
                    writing.wait();
                    (0..100).any(|_| server.call(&create).0 != 201)
                });
            }
            writing.wait();
            assert_eq!(server.delete(&namespace).0, 200);
        });

        server.wait_for_status(&namespace, 404);
        assert_eq!(server.get(&services).1["items"], json!([]), "round {round}");
    }
}
