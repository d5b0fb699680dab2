//! When an APIService takes over a version of a CRD, the server must not treat the CRD's stored
//! objects as the objects of that version.

use api::json::Fields as _;
use apiserver::{TestServer, TestServerBuilder};
use https::testing::{Mock, response};
use serde_json::{Value, json};

use crate::isolation::damage;
use crate::support::{
    API_SERVICES, CONFIG_MAPS, CRDS, Client, NAMESPACES, ROOT, aggregating, crd_in, crd_version,
    start_from, wait_for_code, wait_for_field, wait_until_gone,
};

const ADMISSION: &str = "admissionregistration.k8s.io/v1";

fn with_crd(versions: &[&str]) -> TestServerBuilder {
    TestServer::builder().manifest_text(crd(versions).to_string())
}

fn crd(versions: &[&str]) -> Value {
    let version = |name: &&str| crd_version(name, &json!({"type": "object"}));
    crd_in("a.example.com", "Namespaced", "as", "A", &Vec::from_iter(versions.iter().map(version)))
}

async fn remote() -> Mock {
    let document = r#"{"kind": "Remote", "paths": {"apis/a.example.com/v1": {}}}"#;
    Mock::start(|_| response("200 OK", document)).await
}

fn owner(version: &str) -> Value {
    json!({"apiVersion": format!("a.example.com/{version}"), "kind": "A", "name": "a", "uid": version})
}

fn owned(name: &str, owners: &[Value]) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "ownerReferences": owners}})
}

/// Waits until the collector has judged the objects that exist.
async fn collect(admin: &mut Client) {
    let missing = [json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "missing", "uid": "1"})];
    for _ in 0..3 {
        assert_eq!(admin.call("POST", CONFIG_MAPS, &owned("garbage", &missing)).await.0, 201);
        wait_until_gone(admin, &format!("{CONFIG_MAPS}/garbage")).await;
    }
}

/// Creates another CRD, which makes the garbage collector check again before its next interval.
async fn change_crds(admin: &mut Client) {
    let mut other = crd(&["v1"]);
    other["metadata"]["name"] = json!("as.b.example.com");
    other["spec"]["group"] = json!("b.example.com");
    assert_eq!(admin.call("POST", CRDS, &other).await.0, 201);
    wait_for_code(admin, "/apis/b.example.com/v1/as", 200).await;
}

#[tokio::test]
async fn dependents_of_an_aggregated_owner_stay_until_the_version_is_given_back() {
    let mock = remote().await;
    let directory = tempfile::tempdir().unwrap();
    let builder = aggregating(with_crd(&["v1", "v2"]), &mock)
        .flags(["--storage-backend=sled", "--data-dir"])
        .flag(directory.path())
        .manifest_text("{apiVersion: a.example.com/v1, kind: A, metadata: {name: local}}");
    let first = builder.clone().manifest_text(owned("loaded", &[owner("v1")]).to_string());
    let (server, mut admin) = start_from(first).await;
    assert_eq!(admin.call("POST", CONFIG_MAPS, &owned("created", &[owner("v1")])).await.0, 201);
    assert_eq!(admin.call("POST", CONFIG_MAPS, &owned("other", &[owner("v2")])).await.0, 201);
    wait_until_gone(&mut admin, &format!("{CONFIG_MAPS}/other")).await;
    collect(&mut admin).await;
    drop((server, mock));

    let (_server, mut admin) = start_from(builder).await;
    collect(&mut admin).await;
    let paths = ["loaded", "created"].map(|name| format!("{CONFIG_MAPS}/{name}"));
    for path in &paths {
        assert_eq!(admin.get(path).await.0, 200, "{path}");
    }

    admin.call("DELETE", &format!("{API_SERVICES}/v1.a.example.com"), &Value::Null).await;
    change_crds(&mut admin).await;
    for path in &paths {
        wait_until_gone(&mut admin, path).await;
    }
}

#[tokio::test]
async fn an_owner_that_moved_with_its_uid_is_not_deleted_with_the_crd() {
    let mock = remote().await;
    let builder = with_crd(&["v1", "v2"])
        .manifest_text("{apiVersion: a.example.com/v1, kind: A, metadata: {name: a}}");
    let (_server, mut admin) = start_from(aggregating(builder, &mock)).await;
    let (_, local) = admin.get("/apis/a.example.com/v2/namespaces/default/as/a").await;
    let mut moved = owner("v1");
    moved["uid"] = local["metadata"]["uid"].clone();
    assert_eq!(admin.call("POST", CONFIG_MAPS, &owned("kept", &[moved])).await.0, 201);
    for path in [format!("{CRDS}/as.a.example.com"), format!("{API_SERVICES}/v1.a.example.com")] {
        admin.call("DELETE", &path, &Value::Null).await;
        wait_until_gone(&mut admin, &path).await;
        collect(&mut admin).await;
    }
    change_crds(&mut admin).await;
    collect(&mut admin).await;
    assert_eq!(admin.get(&format!("{CONFIG_MAPS}/kept")).await.0, 200);
}

#[tokio::test]
async fn loaded_dependents_stay_although_they_come_before_the_api_service() {
    let mock = remote().await;
    let early = |kind: &str| json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": "b", "ownerReferences": [owner("v1")]}});
    let mut crd = crd(&["v1", "v2"]);
    crd["spec"]["scope"] = json!("Cluster");
    let builder = TestServer::builder()
        .manifest_text(crd.to_string())
        .manifest_text(early("Namespace").to_string())
        .manifest_text(early("ServiceAccount").to_string())
        .manifest_text(
            "{apiVersion: v1, kind: Secret, metadata: {name: a, namespace: b}}\n---\n".repeat(20),
        );
    let (_server, mut admin) = start_from(aggregating(builder, &mock)).await;
    collect(&mut admin).await;
    for path in ["b", "default/serviceaccounts/b"] {
        let (_, object) = admin.get(&format!("{NAMESPACES}/{path}")).await;
        assert_eq!(object["metadata"]["ownerReferences"], json!([owner("v1")]), "{path}");
        assert_eq!(object["metadata"]["deletionTimestamp"], Value::Null, "{path}");
    }
}

#[tokio::test]
async fn dependents_stay_if_the_api_service_is_damaged() {
    let mock = remote().await;
    let directory = tempfile::tempdir().unwrap();
    let builder = with_crd(&["v1", "v2"]).flags(["--storage-backend=sled", "--data-dir"]);
    let builder = builder.flag(directory.path());
    let first = aggregating(builder.clone(), &mock);
    drop(first.manifest_text(owned("kept", &[owner("v1")]).to_string()).start().await.unwrap());
    damage(&directory, "/v1.a.example.com");

    let (_server, mut admin) = start_from(builder).await;
    collect(&mut admin).await;
    assert_eq!(admin.get(&format!("{CONFIG_MAPS}/kept")).await.0, 200);
}

#[tokio::test]
async fn an_aggregated_owner_does_not_block_the_foreground_deletion_of_another() {
    let mock = remote().await;
    let (_server, mut admin) = start_from(aggregating(with_crd(&["v1"]), &mock)).await;
    let (_, local) = admin.call("POST", CONFIG_MAPS, &owned("local", &[])).await;
    let local = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "local", "uid": local["metadata"]["uid"], "blockOwnerDeletion": true});
    assert_eq!(admin.call("POST", CONFIG_MAPS, &owned("both", &[local, owner("v1")])).await.0, 201);
    let path = format!("{CONFIG_MAPS}/local");
    admin.call("DELETE", &path, &json!({"propagationPolicy": "Foreground"})).await;
    wait_until_gone(&mut admin, &path).await;
    let (_, both) = admin.get(&format!("{CONFIG_MAPS}/both")).await;
    assert_eq!(both["metadata"]["ownerReferences"], json!([owner("v1")]));
}

/// A policy for new ConfigMaps that allows them if its parameter, the A `a`, does not exist.
fn with_policy(
    builder: TestServerBuilder,
    kind: &str,
    version: &str,
    on_failure: &str,
) -> TestServerBuilder {
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]});
    let mut spec = json!({"failurePolicy": on_failure, "matchConstraints": {"resourceRules": [rule]},
        "paramKind": {"apiVersion": format!("a.example.com/{version}"), "kind": "A"}});
    let mut binding =
        json!({"policyName": "a", "paramRef": {"name": "a", "parameterNotFoundAction": "Allow"}});

    if kind == "Validating" {
        spec["validations"] = json!([{"expression": "true"}]);
        binding["validationActions"] = json!(["Deny"]);
    } else {
        spec["reinvocationPolicy"] = json!("Never");
        spec["mutations"] = json!([{"patchType": "JSONPatch", "jsonPatch": {"expression": "[JSONPatch{op: 'add', path: '/data', value: {'a': 'b'}}]"}}]);
    }

    [("", spec), ("Binding", binding)].into_iter().fold(builder, |builder, (suffix, spec)| {
        let kind = format!("{kind}AdmissionPolicy{suffix}");
        let object =
            json!({"apiVersion": ADMISSION, "kind": kind, "metadata": {"name": "a"}, "spec": spec});
        builder.manifest_text(object.to_string())
    })
}

async fn rejection(builder: TestServerBuilder) -> String {
    let (_server, mut admin) = start_from(builder).await;
    let (_, body) = admin.call("POST", CONFIG_MAPS, &owned("a", &[])).await;
    body.text("message").to_owned()
}

async fn warning(builder: TestServerBuilder) -> String {
    let (_server, mut admin) = start_from(builder).await;
    let response = admin.send("POST", CONFIG_MAPS, &owned("a", &[])).await;
    assert_eq!(response.status(), 201);
    str::from_utf8(response.headers()["warning"].as_bytes()).unwrap().to_owned()
}

#[tokio::test]
async fn a_parameter_on_an_aggregated_server_is_a_failure_of_the_policy() {
    let mock = remote().await;
    for kind in ["Validating", "Mutating"] {
        let builder = || aggregating(with_crd(&["v1", "v2"]), &mock);
        let message = rejection(with_policy(builder(), kind, "v1", "Fail")).await;
        assert!(message.contains("is served by the APIService v1.a.example.com"), "{message}");
        let message = warning(with_policy(builder(), kind, "v1", "Ignore")).await;
        assert!(message.contains("is served by the APIService v1.a.example.com"), "{message}");
        assert_eq!(rejection(with_policy(builder(), kind, "v2", "Fail")).await, "");
    }
}

#[tokio::test]
async fn a_parameter_that_cannot_be_converted_is_a_failure_of_the_binding() {
    let mut crd = crd(&["v1", "v2"]);
    crd["spec"]["conversion"] = json!({"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"],
        "clientConfig": {"service": {"namespace": "default", "name": "missing"}}}});
    let builder = TestServer::builder()
        .manifest_text(crd.to_string())
        .manifest_text("{apiVersion: a.example.com/v1, kind: A, metadata: {name: a}}");
    for kind in ["Validating", "Mutating"] {
        for message in [
            rejection(with_policy(builder.clone(), kind, "v2", "Fail")).await,
            warning(with_policy(builder.clone(), kind, "v2", "Ignore")).await,
        ] {
            assert!(message.contains("failed to read params: conversion webhook"), "{message}");
        }
        assert_eq!(rejection(with_policy(builder.clone(), kind, "v1", "Fail")).await, "");
    }
}

#[tokio::test]
async fn a_damaged_parameter_is_a_failure_of_the_binding() {
    let directory = tempfile::tempdir().unwrap();
    let builder = with_crd(&["v1"]).flags(["--storage-backend=sled", "--data-dir"]);
    let builder = builder.flag(directory.path());
    let parameter = "{apiVersion: a.example.com/v1, kind: A, metadata: {name: a, labels: {a: b}}}";
    drop(builder.clone().manifest_text(parameter).start().await.unwrap());
    damage(&directory, "/as/default/a");

    let named = with_policy(builder, "Validating", "v1", "Fail");
    let reference =
        json!({"selector": {"matchLabels": {"a": "b"}}, "parameterNotFoundAction": "Allow"});
    let binding = json!({"apiVersion": ADMISSION, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "a"},
        "spec": {"policyName": "a", "paramRef": reference, "validationActions": ["Deny"]}});
    for builder in [named.clone(), named.manifest_text(binding.to_string())] {
        let message = rejection(builder).await;
        assert!(message.ends_with("/as/default/a is damaged"), "{message}");
    }
}

#[tokio::test]
async fn objects_that_no_client_can_reach_use_no_quota_and_hold_no_namespace() {
    let mock = remote().await;
    let object = "{apiVersion: a.example.com/v1, kind: A, metadata: {name: a, namespace: NAME, finalizers: [a.io/b]}}";
    let builder = aggregating(with_crd(&["v1"]), &mock)
        .manifest_text("{apiVersion: v1, kind: Namespace, metadata: {name: b}}")
        .manifest_text(object.replace("NAME", "b"))
        .manifest_text(object.replace("NAME", "default"))
        .manifest_text("{apiVersion: v1, kind: ResourceQuota, metadata: {name: a}, spec: {hard: {count/as.a.example.com: '5'}}}");
    let (_server, mut admin) = start_from(builder).await;
    let quota = format!("{NAMESPACES}/default/resourcequotas/a");
    let used = "/status/used/count~1as.a.example.com";
    wait_for_field(&mut admin, &quota, used, &json!("0")).await;
    admin.call("DELETE", &format!("{NAMESPACES}/b"), &Value::Null).await;
    wait_until_gone(&mut admin, &format!("{NAMESPACES}/b")).await;
    admin.call("DELETE", &format!("{API_SERVICES}/v1.a.example.com"), &Value::Null).await;
    wait_for_field(&mut admin, &quota, used, &json!("1")).await;
}

#[tokio::test]
async fn the_openapi_document_is_the_other_server_s() {
    let mock = remote().await;
    let (_server, mut admin) = start_from(aggregating(with_crd(&["v1"]), &mock)).await;
    wait_for_code(&mut admin, ROOT, 200).await;
    // Requests are routed by the stored APIService at once. The OpenAPI index changes only after a
    // controller has read the APIService.
    let url = format!("/openapi/v3{ROOT}");
    let entry = "/paths/apis~1a.example.com~1v1/serverRelativeURL";
    wait_for_field(&mut admin, "/openapi/v3", entry, &json!(url)).await;
    assert_eq!(admin.get(&url).await.1["kind"], "Remote");
}

#[tokio::test]
async fn a_version_of_a_built_in_group_is_taken_only_if_it_is_not_served() {
    let mock = remote().await;
    let builder = TestServer::builder().flag("--runtime-config=autoscaling/v2=false");
    let (_server, mut admin) = start_from(aggregating(builder, &mock)).await;
    let mut spec = admin.get(&format!("{API_SERVICES}/v1.a.example.com")).await.1["spec"].take();
    admin.call("DELETE", &format!("{API_SERVICES}/v1.autoscaling"), &Value::Null).await;
    for version in ["v1", "v2"] {
        (spec["group"], spec["version"]) = (json!("autoscaling"), json!(version));
        let api_service =
            json!({"metadata": {"name": format!("{version}.autoscaling")}, "spec": spec});
        assert_eq!(admin.call("POST", API_SERVICES, &api_service).await.0, 201);
    }
    let path = |version| format!("/apis/autoscaling/{version}/horizontalpodautoscalers");
    wait_for_field(&mut admin, &path("v2"), "/kind", &json!("Remote")).await;
    assert_eq!(admin.get(&path("v1")).await.1["kind"], "HorizontalPodAutoscalerList");
}
