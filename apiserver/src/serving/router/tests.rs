use std::collections::BTreeMap;
use std::time::Duration;

use api::json::Fields as _;
use auth::request_info::RequestInfo;
use fastrand::Rng;
use features::Release;
use http::header::{ALLOW, CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderValue, StatusCode};
use http_body_util::BodyExt as _;
use regex::Regex;
use serde_json::{Value, json};
use system::shutdown::Shutdown;

use crate::serving::testing::{request, send, start, succeed};
use crate::start::Ready;

/// Names that also have a meaning in a path, and one that has none.
const NAMES: [&str; 5] = ["a", "watch", "proxy", "status", "namespaces"];
const CUSTOM_GROUP: &str = "example.com";

/// Where an object is stored. The namespace is empty if its resource has none.
#[derive(Debug)]
struct Place {
    group: &'static str,
    resource: &'static str,
    namespace: &'static str,
    name: &'static str,
}

impl Place {
    fn api(&self) -> String {
        if self.group.is_empty() {
            "/api/v1".to_owned()
        } else {
            format!("/apis/{}/v1", self.group)
        }
    }

    /// The path of the object's collection, below its group version.
    fn collection(&self) -> String {
        match self.namespace {
            "" => format!("/{}", self.resource),
            namespace => format!("/namespaces/{namespace}/{}", self.resource),
        }
    }

    /// The smallest object that can be written here.
    fn object(&self) -> Value {
        let mut object = json!({"metadata": {"name": self.name}});
        if self.group == CUSTOM_GROUP {
            object["apiVersion"] = json!(format!("{CUSTOM_GROUP}/v1"));
            object["kind"] = json!(format!("Of{}", self.resource));
        }
        object
    }

    /// Whether a permission for exactly this request would cover the object.
    fn is_covered_by(&self, info: &RequestInfo) -> bool {
        let is_for_collection = matches!(&*info.verb, "list" | "watch" | "deletecollection");
        let is_for_object = matches!(&*info.verb, "get" | "update" | "patch" | "delete");
        // A request for a namespace is authorized in that namespace.
        let is_namespace = self.resource == "namespaces" && self.namespace.is_empty();
        let namespace = if is_namespace { self.name } else { self.namespace };

        (is_for_collection || is_for_object)
            && info.api_group == self.group
            && info.resource == self.resource
            && (info.namespace == namespace || is_for_collection && info.namespace.is_empty())
            && (info.name == self.name || is_for_collection && info.name.is_empty())
    }
}

async fn define_custom_resource(ready: &Ready, plural: &str) {
    let crd = json!({"metadata": {"name": format!("{plural}.{CUSTOM_GROUP}")}, "spec": {
        "group": CUSTOM_GROUP, "scope": "Namespaced",
        "names": {"plural": plural, "kind": format!("Of{plural}")},
        "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
            "schema": {"openAPIV3Schema": {"type": "object"}}}]}});
    let crds = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    succeed(ready, request("admin", "POST", crds, &crd)).await;

    let list = format!("/apis/{CUSTOM_GROUP}/v1/namespaces/a/{plural}");
    while send(ready, request("admin", "GET", &list, &Value::Null)).await.status() != 200 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Creates objects that have the `NAMES` as their name and namespace, and some of them as their
/// resource. Returns the objects' places by UID.
async fn create_objects(ready: &Ready) -> BTreeMap<String, Place> {
    let mut collections = vec![("", "namespaces", ""), ("", "nodes", "")];
    collections.extend(NAMES.map(|namespace| ("", "configmaps", namespace)));
    for plural in ["watch", "proxy", "namespaces"] {
        define_custom_resource(ready, plural).await;
        collections.extend(NAMES.map(|namespace| (CUSTOM_GROUP, plural, namespace)));
    }

    let mut places = BTreeMap::new();
    for (group, resource, namespace) in collections {
        for name in NAMES {
            let place = Place { group, resource, namespace, name };
            let path = place.api() + &place.collection();
            let created = succeed(ready, request("admin", "POST", &path, &place.object())).await;
            let created: Value = serde_json::from_slice(&created).unwrap();
            places.insert(created["metadata"]["uid"].as_str().unwrap().to_owned(), place);
        }
    }
    places
}

/// A path near that of an object, or of its collection if `name` is empty: segments are added,
/// dropped, replaced and escaped.
fn path_near(place: &Place, name: &str, rng: &mut Rng) -> String {
    const ODD: [&str; 6] = ["", "..", "%ff", "finalize", "configmaps", "nodes"];
    let own = format!("{}/{}", place.collection(), name);
    let mut segments: Vec<&str> = own.split_terminator('/').skip(1).collect();
    for _ in 0..rng.usize(..3) {
        let other = if rng.bool() { rng.choice(NAMES) } else { rng.choice(ODD) }.unwrap();
        let at = rng.usize(..=segments.len());
        let removed = rng.usize(..=1).min(segments.len() - at);
        segments.splice(at..at + removed, rng.bool().then_some(other));
    }

    let mut path = place.api();
    for segment in segments {
        path.push_str(if rng.u8(..8) == 0 { "%2F" } else { "/" });
        match segment.as_bytes() {
            [first @ b'a'..=b'z', ..] if rng.u8(..8) == 0 => {
                path.push_str(&format!("%{first:02x}{}", &segment[1..]));
            }
            _ => path.push_str(segment),
        }
    }
    path
}

#[tokio::test(start_paused = true)]
async fn a_handler_acts_only_on_what_was_authorized() {
    let ready = start("", Shutdown::default()).await;
    let places = create_objects(&ready).await;
    let uid = Regex::new(r#""uid":"([^"]+)""#).unwrap();
    let mut rng = Rng::with_seed(1);
    let mut reached_by_verb = BTreeMap::<String, usize>::new();

    for _ in 0..2_400 {
        let near = rng.choice(places.values()).unwrap();
        let path = path_near(near, near.name, &mut rng);
        let (method, query) = rng
            .choice([
                ("GET", "timeoutSeconds=1"),
                ("GET", "timeoutSeconds=1&watch=true"),
                ("GET", "timeoutSeconds=1&fieldSelector=metadata.name=status"),
                ("PUT", "dryRun=All"),
                ("PATCH", "dryRun=All"),
                ("DELETE", "dryRun=All"),
            ])
            .unwrap();
        let Ok(info) = RequestInfo::resolve(method, &path, Some(query)) else { continue };

        let body = match method {
            "PUT" => near.object(),
            "PATCH" => json!({}),
            _ => Value::Null,
        };
        let mut sent = request("admin", method, &format!("{path}?{query}"), &body);
        if method == "PATCH" {
            let merge_patch = HeaderValue::from_static("application/merge-patch+json");
            sent.headers_mut().insert(CONTENT_TYPE, merge_patch);
        }
        let body = send(&ready, sent).await.into_body().collect().await.unwrap().to_bytes();

        // Each response has the UIDs of the objects that its handler has read or written.
        let body = String::from_utf8_lossy(&body);
        for place in uid.captures_iter(&body).filter_map(|found| places.get(&found[1])) {
            assert!(place.is_covered_by(&info), "{method} {path}?{query}: {place:?}, {info:?}");
            *reached_by_verb.entry(info.verb.clone()).or_default() += 1;
        }
    }
    for verb in ["get", "list", "watch", "update", "patch", "delete", "deletecollection"] {
        assert!(reached_by_verb.get(verb) >= Some(&20), "{verb}: {reached_by_verb:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_object_is_created_only_where_it_was_authorized() {
    let ready = start("", Shutdown::default()).await;
    let places = create_objects(&ready).await;
    let mut rng = Rng::with_seed(1);
    let mut created_count = 0;

    for _ in 0..500 {
        let near = rng.choice(places.values()).unwrap();
        let path = path_near(near, "", &mut rng);
        let Ok(info) = RequestInfo::resolve("POST", &path, None) else { continue };

        let object = Place { name: "new", ..*near }.object();
        let sent = request("admin", "POST", &format!("{path}?dryRun=All"), &object);
        let (head, body) = send(&ready, sent).await.into_parts();
        if !head.status.is_success() {
            continue;
        }

        let created: Value =
            serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap();
        let kind = created["kind"].as_str().unwrap();
        let resource = kind.strip_prefix("Of").map_or(kind.to_lowercase() + "s", str::to_owned);
        let namespace = created["metadata"].text("namespace");
        let authorized = (&*info.verb, &*info.resource, &*info.namespace, &*info.subresource);
        assert_eq!(authorized, ("create", &*resource, namespace, ""), "{path}");
        created_count += 1;
    }
    assert!(created_count >= 100, "{created_count}");
}

#[tokio::test]
async fn axum_adds_no_method_and_no_header() {
    let ready = start("", Shutdown::default()).await;
    for (method, path, code) in [
        ("GET", "/api/v1/namespaces/default", StatusCode::OK),
        ("HEAD", "/api/v1/namespaces/default", StatusCode::METHOD_NOT_ALLOWED),
        ("POST", "/api/v1/namespaces/default", StatusCode::METHOD_NOT_ALLOWED),
        ("POST", "/api/v1/namespaces/default/nothing", StatusCode::NOT_FOUND),
        ("HEAD", "/version", StatusCode::METHOD_NOT_ALLOWED),
        ("HEAD", "/metrics", StatusCode::OK),
    ] {
        let response = send(&ready, request("admin", method, path, &Value::Null)).await;
        assert_eq!(response.status(), code, "{method} {path}");
        for name in [ALLOW, CONTENT_LENGTH] {
            assert_eq!(response.headers().get(name), None, "{method} {path}");
        }
    }
}

async fn document(ready: &Ready, path: &str) -> Value {
    let body = succeed(ready, request("admin", "GET", path, &Value::Null)).await;
    serde_json::from_slice(&body).unwrap()
}

/// A method and a path for each verb of each subresource in discovery.
async fn subresource_requests(ready: &Ready) -> Vec<(String, String)> {
    let mut apis = vec!["/api/v1".to_owned()];
    for group in document(ready, "/apis").await["groups"].as_array().unwrap() {
        for version in group["versions"].as_array().unwrap() {
            apis.push(format!("/apis/{}", version["groupVersion"].as_str().unwrap()));
        }
    }

    let mut requests = Vec::new();
    for api in apis {
        for listed in document(ready, &api).await["resources"].as_array().unwrap() {
            let name = listed["name"].as_str().unwrap();
            let Some((resource, subresource)) = name.split_once('/') else { continue };
            let scope = if listed["namespaced"] == true { "/namespaces/default" } else { "" };
            for verb in listed["verbs"].as_array().unwrap() {
                let method = match verb.as_str().unwrap() {
                    "create" => "POST".to_owned(),
                    "update" => "PUT".to_owned(),
                    verb => verb.to_uppercase(),
                };
                requests.push((method, format!("{api}{scope}/{resource}/absent/{subresource}")));
            }
        }
    }
    requests
}

#[tokio::test]
async fn every_verb_of_every_built_in_subresource_has_a_route() {
    for release in Release::all() {
        let flags = format!(
            "--emulated-version={release} --runtime-config=api/all=true --enable-rehearsal \
             --feature-gates=AllAlpha=true,AllBeta=true"
        );
        let ready = start(&flags, Shutdown::default()).await;

        let requests = subresource_requests(&ready).await;
        assert!(requests.len() > 120, "{release}: {}", requests.len());
        for (method, path) in requests {
            let status =
                send(&ready, request("admin", &method, &path, &Value::Null)).await.status();
            assert_ne!(status, StatusCode::METHOD_NOT_ALLOWED, "{release}: {method} {path}");
        }
    }
}
