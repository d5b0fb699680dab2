//! Label and field selectors in lists and watches, including those that the watch cache serves from
//! its indexes.

use serde_json::json;

use crate::support::{CONFIG_MAPS, CRDS, Requests as _, Running, crd_in, names};

/// Enough objects for the cache to use an index instead of a scan.
const MANY: usize = 300;

/// Opens a watch at the current resourceVersion, and yields each event as `TYPE name`.
fn changes(server: &Running, path: &str) -> impl Iterator<Item = String> + use<> {
    let list = server.find(path).unwrap();
    let version = list["metadata"]["resourceVersion"].as_str().unwrap();
    server.watch(&format!("{path}&watch=1&resourceVersion={version}")).map(|event| {
        let parts = [&event["type"], &event["object"]["metadata"]["name"]];
        parts.map(|part| part.as_str().unwrap()).join(" ")
    })
}

#[test]
fn a_label_selects_the_same_objects_in_lists_pages_and_watches() {
    let server = Running::new();
    for number in 0..MANY {
        let labels = json!({ "app": format!("a{}", number % 100) });
        let metadata = json!({ "name": format!("m{number:03}"), "labels": labels });
        server.create(CONFIG_MAPS, json!({ "metadata": metadata }));
    }
    let selected = "/api/v1/configmaps?labelSelector=app%3Da7";
    assert_eq!(names(&server.find(selected).unwrap()), ["m007", "m107", "m207"]);

    // As in kube-apiserver, a full page has a continue token even if no later object matches.
    let page = server.find(&format!("{selected}&limit=3")).unwrap();
    let token = page["metadata"]["continue"].as_str().unwrap();
    let rest = server.find(&format!("{selected}&limit=3&continue={token}")).unwrap();
    assert_eq!((names(&page).len(), names(&rest).len()), (3, 0));

    let watch = changes(&server, selected);
    for (name, app) in [("m001", "a2"), ("m002", "a7"), ("m107", "a8")] {
        let patch = json!({ "metadata": { "labels": { "app": app } } });
        assert_eq!(server.patch(&format!("{CONFIG_MAPS}/{name}"), patch).0, 200);
    }
    server.delete_with(&format!("{CONFIG_MAPS}/m007"), "Background");
    assert_eq!(Vec::from_iter(watch.take(3)), ["ADDED m002", "DELETED m107", "DELETED m007"]);
    assert_eq!(names(&server.find(selected).unwrap()), ["m002", "m207"]);
}

#[test]
fn events_are_selected_by_the_field_names_of_either_group() {
    let server = Running::new();
    let selected = "/apis/events.k8s.io/v1/events?fieldSelector=regarding.name%3Db";
    let mut watch = changes(&server, selected);
    for pod in ["a", "b"] {
        let event = json!({ "metadata": { "name": format!("of-{pod}") },
            "involvedObject": { "kind": "Pod", "namespace": "default", "name": pod } });
        server.create("/api/v1/namespaces/default/events", event);
    }
    assert_eq!(watch.next().unwrap(), "ADDED of-b");
    assert_eq!(names(&server.find(selected).unwrap()), ["of-b"]);
    let in_core = "/api/v1/events?fieldSelector=involvedObject.name%3Da";
    assert_eq!(names(&server.find(in_core).unwrap()), ["of-a"]);
}

#[test]
fn a_version_that_is_not_stored_is_selected_by_its_own_fields() {
    let server = Running::new();
    let version = |name: &str, field: &str| {
        // Versions may differ in their selectable fields only if their schemas differ.
        let spec = json!({ "type": "object", "description": name, "properties": {
            "color": { "type": "string" }, "size": { "type": "integer" } } });
        json!({ "name": name, "served": true, "storage": name == "v1",
            "selectableFields": [{ "jsonPath": field }],
            "schema": { "openAPIV3Schema": { "type": "object", "properties": { "spec": spec } } } })
    };

    let crd = crd_in(
        "example.test",
        "Cluster",
        "shirts",
        "Shirt",
        &[version("v1", ".spec.color"), version("v2", ".spec.size")],
    );
    server.create(CRDS, crd);

    let selected = "/apis/example.test/v2/shirts?fieldSelector=spec.size%3D2";
    server.wait_until_found(selected);
    let mut watch = changes(&server, selected);
    for size in [1, 2] {
        let shirt = json!({ "apiVersion": "example.test/v1", "kind": "Shirt",
            "metadata": { "name": format!("size-{size}") }, "spec": { "size": size } });
        server.create("/apis/example.test/v1/shirts", shirt);
    }
    assert_eq!(watch.next().unwrap(), "ADDED size-2");
    assert_eq!(names(&server.find(selected).unwrap()), ["size-2"]);
}

#[test]
fn many_watchers_of_one_resource_get_every_change_in_order() {
    let server = Running::new();
    let all = format!("{CONFIG_MAPS}?fieldSelector=metadata.name!%3Dkube-root-ca.crt");
    let watches: Vec<_> = (0..40).map(|_| changes(&server, &all)).collect();
    let names: Vec<_> = (0..100).map(|number| format!("m{number}")).collect();
    for name in &names {
        server.create(CONFIG_MAPS, json!({ "metadata": { "name": name } }));
    }
    let expected: Vec<_> = names.iter().map(|name| format!("ADDED {name}")).collect();
    for watch in watches {
        assert_eq!(Vec::from_iter(watch.take(names.len())), expected);
    }
}
