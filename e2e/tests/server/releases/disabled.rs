//! `--runtime-config` disables reviews and the core group.

use std::time::Duration;

use e2e::server::{Backend, Signal};
use e2e::target::Target;
use eventually::wait_for;
use serde_json::json;

use super::{get, start};
use crate::support::{API_SERVICES, PODS, Requests as _, json_call, launch, send};

/// The API versions that these tests enable again after `api/all=false` or `api/ga=false`, for the
/// built-in controllers.
const NEEDED: &str = "apiextensions.k8s.io/v1,apiregistration.k8s.io/v1,apps/v1,\
                      coordination.k8s.io/v1,discovery.k8s.io/v1,rbac.authorization.k8s.io/v1";
const AUTHENTICATION: &str = "/apis/authentication.k8s.io/v1";
const AUTHORIZATION: &str = "/apis/authorization.k8s.io/v1";

fn code(target: &Target, method: &str, path: &str) -> u16 {
    send(target, method, path, &json!({})).0
}

fn discovered(target: &Target, path: &str) -> Vec<String> {
    let list = get(target, path);
    let resources = list["resources"].as_array().unwrap();
    resources.iter().map(|it| it["name"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn reviews_are_disabled_by_version_by_resource_or_with_all_versions() {
    let some = "authorization.k8s.io/v1,authorization.k8s.io/v1/subjectaccessreviews=false,\
                authorization.k8s.io/v1/localsubjectaccessreviews=false,\
                authorization.k8s.io/v1/selfsubjectrulesreviews=false";
    for keys in [
        format!("api/all=false,api/v1,{NEEDED},authorization.k8s.io/v1/selfsubjectaccessreviews"),
        format!("api/ga=false,api/v1,{NEEDED},{some}"),
        format!("authentication.k8s.io/v1=false,{some}"),
    ] {
        let server = start("1.34", &[&format!("--runtime-config={keys}")]);
        let target = server.target();

        for (method, path, expected) in [
            ("POST", format!("{AUTHENTICATION}/tokenreviews"), 404),
            ("POST", format!("{AUTHENTICATION}/selfsubjectreviews"), 404),
            ("POST", format!("{AUTHORIZATION}/subjectaccessreviews/"), 404),
            ("POST", format!("{AUTHORIZATION}/namespaces/default/localsubjectaccessreviews"), 404),
            ("POST", format!("{AUTHORIZATION}/selfsubjectaccessreviews"), 422),
            ("GET", AUTHENTICATION.to_owned(), 404),
            ("GET", format!("/openapi/v3{AUTHENTICATION}"), 404),
            ("GET", format!("{API_SERVICES}/v1.authentication.k8s.io"), 404),
            ("GET", format!("{API_SERVICES}/v1.authorization.k8s.io"), 200),
            ("GET", "/api/v1/pods".to_owned(), 200),
        ] {
            assert_eq!(code(target, method, &path), expected, "{keys}: {path}");
        }

        assert!(!get(target, "/apis").to_string().contains("authentication"), "{keys}");
        assert_eq!(discovered(target, AUTHORIZATION), ["selfsubjectaccessreviews"], "{keys}");
        let paths = get(target, &format!("/openapi/v3{AUTHORIZATION}"))["paths"].take();
        let has = |plural: &str| paths.get(format!("{AUTHORIZATION}/{plural}")).is_some();
        assert!(has("selfsubjectaccessreviews") && !has("subjectaccessreviews"), "{keys}");
    }
}

#[test]
fn a_disabled_core_group_is_hidden_from_clients_and_can_still_be_loaded() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("namespace.yaml");
    std::fs::write(&file, "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}").unwrap();
    let keys = format!("--runtime-config=api/all=false,{NEEDED}");
    let server = start("1.34", &[&keys, &format!("--load={}", file.display())]);
    let target = server.target();

    for path in
        ["/api/v1", "/api/v1/namespaces/a", "/api/v1/componentstatuses", "/openapi/v3/api/v1"]
    {
        assert_eq!(code(target, "GET", path), 404, "{path}");
    }
    assert!(get(target, "/api")["versions"][0].is_null());
    let leases = "/apis/coordination.k8s.io/v1/namespaces/a/leases";
    assert_eq!(send(target, "POST", leases, &json!({"metadata": {"name": "a"}})).0, 201);
}

#[test]
fn one_core_resource_can_be_enabled_again() {
    let keys = format!("--runtime-config=api/ga=false,/v1/secrets,{NEEDED}");
    let server = start("1.34", &[&keys]);
    let target = server.target();
    assert_eq!(discovered(target, "/api/v1"), ["secrets"]);
    let read = |plural| code(target, "GET", &format!("/api/v1/{plural}"));
    assert_eq!(["secrets", "pods", "componentstatuses"].map(read), [200, 404, 404]);
    assert_eq!(code(target, "POST", "/api/v1/namespaces/default/bindings"), 404);
}

#[test]
fn a_restart_deletes_the_api_services_of_disabled_versions_but_not_those_of_users() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    let mut server = launch.start().unwrap();
    let path = |name: &str| format!("{API_SERVICES}/{name}");
    for (name, patch) in [
        ("v1.autoscaling", json!({"metadata": {"labels": null}})),
        ("v1.batch", json!({"spec": {"service": {"namespace": "default", "name": "none"}}})),
    ] {
        assert_eq!(send(server.target(), "PATCH", &path(name), &patch).0, 200, "{name}");
    }
    server.signal(Signal::TERM);
    assert!(server.wait(Duration::from_secs(20)).is_some());

    let keys = "--runtime-config=authentication.k8s.io/v1=false,batch/v1=false,\
                autoscaling/v1=false,autoscaling/v2=false,node.k8s.io/v1=false";
    let loaded = json!({"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.node.k8s.io"},
        "spec": {"group": "node.k8s.io", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "service": {"namespace": "default", "name": "none"}}});
    let file = folder.path().join("loaded.json");
    std::fs::write(&file, loaded.to_string()).unwrap();
    let server = launch.flag(keys).flag("--load").flag(file).start().unwrap();
    let read = |name: &str| code(server.target(), "GET", &path(name));
    // APIServices are deleted in the order of their names, so once the last name is gone, the
    // controller has handled all the others.
    wait_for("the last deletion").until(|| read("v2.autoscaling"), |status| *status == 404);
    assert_eq!(["v1.authentication.k8s.io", "v1.batch"].map(read), [404, 404]);
    for name in ["v1.", "v1.apps", "v1.authorization.k8s.io", "v1.autoscaling", "v1.node.k8s.io"] {
        assert_eq!(read(name), 200, "{name}");
    }
}

#[test]
fn a_service_for_a_built_in_version_gets_a_warning_unless_that_is_disabled() {
    let server = start("1.34", &["--runtime-config=autoscaling/v2=false"]);
    let warns = |method: &str, path: &str, object| {
        let call = json_call(method, path, object);
        let response = server.response(&call);
        assert!(response.head.status < 300, "{method} {path}");
        response.head.header("warning").is_some_and(|it| it.contains("spec.service is ignored"))
    };

    let path = format!("{API_SERVICES}/v1.autoscaling");
    let mut object = get(server.target(), &path);
    assert!(!warns("PUT", &format!("{path}?dryRun=All"), object.clone()));
    object["spec"]["service"] = json!({"namespace": "default", "name": "none"});
    assert!(warns("PUT", &path, object.clone()));
    object["metadata"] = json!({"name": "v2.autoscaling"});
    object["spec"]["version"] = json!("v2");
    assert!(!warns("POST", API_SERVICES, object));
}

#[test]
fn a_running_pod_is_not_evicted_while_budgets_are_disabled() {
    let server = start("1.34", &["--runtime-config=policy/v1=false"]);
    let target = server.target();
    let evict = |name: &str, phase: &str| {
        let pod = json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
        assert_eq!(send(target, "POST", PODS, &pod).0, 201);
        let status = json!({"status": {"phase": phase}});
        assert_eq!(send(target, "PATCH", &format!("{PODS}/{name}/status"), &status).0, 200);
        let eviction =
            json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}});
        send(target, "POST", &format!("{PODS}/{name}/eviction"), &eviction)
    };
    assert_eq!(evict("a", "Pending").0, 201);
    let (refusal, status) = evict("b", "Running");
    let message =
        "the server could not find the requested resource (get poddisruptionbudgets.policy)";
    assert_eq!((refusal, status["message"].as_str()), (404, Some(message)));
    assert_eq!(code(target, "GET", &format!("{PODS}/b")), 200);
}
