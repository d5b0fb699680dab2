//! Discovery, OpenAPI, encodings and error responses for custom resources.

use e2e::case::{Body, Call};
use eventually::wait_for;
use serde_json::{Value, json};

use super::support::{PROTOBUF, TABLE, WIDGETS, widget, widgets};
use crate::support::{AS_RECORDED, CRDS, Requests as _, Running};

#[test]
fn discovery_and_openapi_follow_crd_changes() {
    let running = Running::new();
    let aggregated = || {
        let accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
        let call = Call::of("GET", "/apis").with_header("Accept", accept);
        let response = running.response(&call);
        let etag = response.head.header("etag").unwrap().to_owned();
        (etag, String::from_utf8(response.body.clone()).unwrap())
    };
    let hash = |key: &str| {
        let (_, index) = running.get("/openapi/v3");
        index["paths"][key]["serverRelativeURL"].as_str().map(str::to_owned)
    };

    let (before, text) = aggregated();
    assert!(!text.contains("example.com"));
    let apps = hash("apis/apps/v1");
    assert!(apps.is_some() && hash("apis/example.com/v1").is_none());

    running.define(&widgets());
    let (after, text) = aggregated();
    assert_ne!(before, after);
    assert!(text.contains("\"resource\":\"widgets\""), "{text}");
    assert_eq!(hash("apis/apps/v1"), apps, "other versions stay as they were");
    let (status, document) = running.get(&hash("apis/example.com/v1").unwrap());
    assert_eq!(status, 200);
    let schema = &document["components"]["schemas"]["com.example.v1.Widget"];
    assert_eq!(schema["properties"]["spec"]["properties"]["size"]["type"], "integer");
    assert_eq!(
        schema["x-kubernetes-group-version-kind"],
        json!([{ "group": "example.com", "kind": "Widget", "version": "v1" }])
    );

    assert!(
        document["components"]["schemas"]
            .get("io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta")
            .is_some()
    );
    let path = &document["paths"]["/apis/example.com/v1/namespaces/{namespace}/widgets/{name}"];
    let patches = path["patch"]["requestBody"]["content"].as_object().unwrap();
    assert!(!patches.contains_key("application/strategic-merge-patch+json"));

    let (_, v2) = running.get("/openapi/v2");
    assert!(v2["definitions"].get("com.example.v1.Widget").is_some());

    running.delete(&format!("{CRDS}/widgets.example.com"));
    running.until("/apis/example.com/v1", |status, _| status == 404);
    // The version's APIService is deleted a moment later.
    wait_for("the earlier discovery").until(|| aggregated().0, |etag| *etag == before);
    wait_for("the end of the OpenAPI document")
        .until(|| hash("apis/example.com/v1"), Option::is_none);
}

#[test]
fn custom_resources_support_protobuf_only_for_partial_metadata() {
    let running = Running::new();
    running.define(&widgets());
    running.call_ok("POST", WIDGETS, widget("a"));
    let accept = |accept: &str, path: &str| {
        let call = Call::of("GET", path).with_header("Accept", accept);
        running.response(&call).head
    };
    assert_eq!(accept(PROTOBUF, &format!("{WIDGETS}/a")).status, 406);
    assert_eq!(accept(PROTOBUF, WIDGETS).status, 406);
    assert_eq!(accept("application/yaml", WIDGETS).status, 200);

    let partial = format!("{PROTOBUF};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1");
    let head = accept(&partial, WIDGETS);
    assert_eq!((head.status, head.header("content-type")), (200, Some(PROTOBUF)));
    let call = Call::of("POST", WIDGETS)
        .with_body(Body::Bytes(b"k8s\0nothing".to_vec()))
        .with_header("Content-Type", PROTOBUF);
    assert_eq!(running.text(&call).0, 400);
}

#[test]
fn bodies_need_the_right_kind_api_version_and_metadata() {
    let running = Running::new();
    running.define(&widgets());
    let rejected = |change: &dyn Fn(&mut Value)| {
        let mut object = widget("a");
        change(&mut object);
        let (status, response) = running.send("POST", WIDGETS, object);
        (status, response["message"].as_str().unwrap_or_default().to_owned())
    };

    let (status, message) =
        rejected(&|object| drop(object.as_object_mut().unwrap().remove("kind")));
    assert_eq!(status, 400);
    assert!(message.contains("Object 'Kind' is missing in '{"), "{message}");

    let (status, message) = rejected(&|object| object["kind"] = json!("Gadget"));
    assert_eq!(
        (status, message.as_str()),
        (
            422,
            "Gadget.example.com \"a\" is invalid: kind: Invalid value: \"Gadget\": must be Widget"
        )
    );

    let (status, message) = rejected(&|object| object["apiVersion"] = json!("example.com/v2"));
    assert_eq!(
        (status, message.as_str()),
        (
            400,
            "the API version in the data (example.com/v2) does not match the expected API version \
             (example.com/v1)"
        )
    );

    let (status, message) = rejected(&|object| object["metadata"]["labels"] = json!({ "a": 1 }));
    assert_eq!(status, 400);
    let start = "Widget in version \"v1\" cannot be handled as a Widget: json: cannot unmarshal \
                 number into Go struct field ObjectMeta.labels";
    assert!(message.starts_with(start), "{message}");
}

#[test]
fn unserved_paths_get_a_plain_404_and_tables_have_default_columns() {
    let running = Running::with(&[AS_RECORDED]);
    running.define(&widgets());
    running.call_ok("POST", WIDGETS, widget("a"));
    let (status, text) = running.send("POST", "/apis/example.com/v1/widgets", widget("b"));
    assert_eq!((status, text), (404, json!("404 page not found\n")));
    assert_eq!(running.get("/apis/example.com/v1/gadgets").1, json!("404 page not found\n"));
    assert_eq!(running.get("/apis/example.com/v2").1, json!("404 page not found\n"));

    let (status, response) = running.get(&format!("{WIDGETS}/a/scale"));
    assert_eq!(status, 404);
    assert_eq!(response["message"], "widgets.example.com \"a\" not found");

    let (status, table) = {
        let call = Call::of("GET", WIDGETS).with_header("Accept", TABLE);
        let (status, text) = running.text(&call);
        (status, serde_json::from_str::<Value>(&text).unwrap())
    };
    assert_eq!(status, 200);
    let names: Vec<_> =
        table["columnDefinitions"].as_array().unwrap().iter().map(|c| &c["name"]).collect();
    assert_eq!(names, ["Name", "Age"]);
}

#[test]
fn an_openapi_document_expires_next_year_only_if_it_is_requested_by_its_hash() {
    let running = Running::new();
    let head = |path: &str| running.response(&Call::of("GET", path)).head;
    assert_eq!(head("/openapi/v3/version").header("expires"), None);

    let (_, index) = running.get("/openapi/v3");
    let hashed = head(index["paths"]["version"]["serverRelativeURL"].as_str().unwrap());
    let [expires, modified] = ["expires", "last-modified"].map(|name| hashed.header(name).unwrap());
    let year = |date: &str| date.split(' ').nth(3).unwrap().parse::<u32>().unwrap();
    assert!(year(expires) > year(modified) && expires.ends_with(" UTC"), "{expires}");
}

#[test]
fn the_openapi_index_is_sent_whatever_the_date_of_the_clients_copy() {
    let since = "Fri, 01 Jan 2100 00:00:00 GMT";
    let call = Call::of("GET", "/openapi/v3").with_header("If-Modified-Since", since);
    assert_eq!(Running::new().response(&call).head.status, 200);
}

#[test]
fn openapi_names_the_selectable_fields_of_a_kind_and_its_list() {
    let running = Running::new();
    let mut definition = widgets();
    definition["spec"]["versions"][0]["selectableFields"] = json!([{ "jsonPath": ".spec.color" }]);
    running.define(&definition);
    for (path, types) in [
        ("/openapi/v2", "/definitions"),
        ("/openapi/v3/apis/example.com/v1", "/components/schemas"),
    ] {
        let (_, document) = running.get(path);
        for kind in ["Widget", "WidgetList"] {
            let schema = &document.pointer(types).unwrap()[format!("com.example.v1.{kind}")];
            assert_eq!(
                schema["x-kubernetes-selectable-fields"],
                json!([{ "fieldPath": "spec.color" }])
            );
        }
    }
}

#[test]
fn descriptions_begin_with_the_words_that_the_conformance_suite_expects_of_kubectl_explain() {
    let running = Running::new();
    running.define(&widgets());
    let (_, document) = running.get("/openapi/v3/apis/example.com/v1");
    for (schema, field, words) in [
        ("com.example.v1.Widget", "apiVersion", "APIVersion defines"),
        ("com.example.v1.Widget", "metadata", "Standard object's metadata"),
        (
            "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta",
            "creationTimestamp",
            "CreationTimestamp is a timestamp",
        ),
    ] {
        let text = &document["components"]["schemas"][schema]["properties"][field]["description"];
        assert!(text.as_str().is_some_and(|text| text.starts_with(words)), "{field}: {text}");
    }
}
