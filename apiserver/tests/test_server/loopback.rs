//! Webhooks behind the Service `default/kubernetes`.

use apiserver::TestServer;
use http_body_util::BodyExt as _;
use https::testing::{Mock, Seen, response};
use serde_json::{Value, json};

use crate::support::{
    API_SERVICE, CRDS, Client, ROOT, aggregating, start_from, wait_for_code, wait_for_field,
    webhook_entry,
};

/// An aggregated server that converts objects, and admits all but those named `bad`.
fn respond(seen: &Seen) -> String {
    let Ok(mut review) = serde_json::from_str::<Value>(&seen.body) else {
        return response("200 OK", "{}");
    };
    if seen.target().contains("/moved") {
        return response(&format!("307 Moved\r\nLocation: {ROOT}/reviews"), "");
    }
    if seen.target().contains("/headers") {
        return too_many_headers();
    }
    if seen.target().contains("/broken") {
        return response("403 No", "two\nlines");
    }
    let request = review["request"].take();
    review["response"] = if review["kind"] == "ConversionReview" {
        let mut object = request["objects"][0].clone();
        object["apiVersion"] = request["desiredAPIVersion"].clone();
        json!({"uid": request["uid"], "result": {"status": "Success"}, "convertedObjects": [object]})
    } else {
        json!({"uid": request["uid"], "allowed": request["name"] != "bad"})
    };
    response("200 OK\r\nContent-Type: application/json", &review.to_string())
}

/// A response with more headers than this server's HTTP client accepts. Go's client accepts it.
fn too_many_headers() -> String {
    response(&format!("200 OK{}", "\r\nA: b".repeat(200)), "{}")
}

async fn start(flags: &[&str]) -> (Mock, TestServer, Client) {
    let mock = Mock::start(respond).await;
    let (server, mut admin) =
        start_from(aggregating(TestServer::builder().flags(flags), &mock)).await;
    wait_for_field(&mut admin, API_SERVICE, "/status/conditions/0/reason", &json!("Passed")).await;
    (mock, server, admin)
}

fn through_the_server(path: &str) -> Value {
    json!({"service": {"namespace": "default", "name": "kubernetes", "path": path}})
}

async fn register(admin: &mut Client, client_config: &Value, policy: &str) {
    let rule = json!({"operations": ["CREATE", "CONNECT"], "apiGroups": [""], "apiVersions": ["v1"],
        "resources": ["secrets", "services/proxy"]});
    let webhook = webhook_entry(json!({"clientConfig": client_config, "rules": [rule],
        "failurePolicy": policy}));
    let path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    assert_eq!(admin.call("DELETE", path, &Value::Null).await.0, 200);
    let configuration = json!({"metadata": {"name": "a"}, "webhooks": [webhook]});
    assert_eq!(admin.call("POST", path, &configuration).await.0, 201);
}

async fn create(admin: &mut Client, name: &str) -> (u16, Value) {
    let path = "/api/v1/namespaces/default/secrets?dryRun=All";
    admin.call("POST", path, &json!({"metadata": {"name": name}})).await
}

fn calls(mock: &Mock) -> Vec<Seen> {
    mock.seen.lock().iter().filter(|seen| seen.target().contains("/reviews")).cloned().collect()
}

#[tokio::test]
async fn an_admission_webhook_is_called_as_the_server_whatever_its_bundle() {
    let (mock, _server, mut admin) = start(&[]).await;
    let mut client_config = through_the_server(&format!("{ROOT}/reviews"));
    for (policy, bundle) in [("Fail", ""), ("Ignore", "YQ==")] {
        client_config["caBundle"] = json!(bundle);
        register(&mut admin, &client_config, policy).await;
        assert_eq!(create(&mut admin, "good").await.0, 201, "{policy}");
        assert_eq!(create(&mut admin, "bad").await.0, 400, "{policy}");
    }
    let call = &calls(&mock)[0];
    assert_eq!(call.target(), format!("{ROOT}/reviews?timeout=10s"));
    assert_eq!(call.header("X-Remote-User"), Some("system:apiserver"));
    assert_eq!(call.header("X-Remote-Group"), Some("system:masters"));
    assert_eq!(call.header("Authorization"), None);
}

#[tokio::test]
async fn a_change_of_the_api_service_skips_no_call() {
    let (_mock, _server, mut admin) = start(&[]).await;
    register(&mut admin, &through_the_server(&format!("{ROOT}/reviews")), "Ignore").await;
    for priority in 2..30 {
        let (_, mut api_service) = admin.get(API_SERVICE).await;
        api_service["spec"]["versionPriority"] = json!(priority);
        assert_eq!(admin.call("PUT", API_SERVICE, &api_service).await.0, 200);
        assert_eq!(create(&mut admin, "bad").await.0, 400);
    }
}

#[tokio::test]
async fn a_conversion_webhook_is_called_as_the_server() {
    let (mock, _server, mut admin) = start(&[]).await;
    let versions = ["v1", "v2"].map(|name| {
        json!({"name": name, "served": true, "storage": name == "v1", "schema": {"openAPIV3Schema": {"type": "object"}}})
    });
    let crd = json!({"metadata": {"name": "bs.example.com"}, "spec": {"group": "example.com",
        "scope": "Cluster", "names": {"plural": "bs", "kind": "B"}, "versions": versions,
        "conversion": {"strategy": "Webhook", "webhook": {"conversionReviewVersions": ["v1"],
            "clientConfig": through_the_server(&format!("{ROOT}/reviews"))}}}});
    assert_eq!(admin.call("POST", CRDS, &crd).await.0, 201);
    wait_for_code(&mut admin, "/apis/example.com/v2/bs", 200).await;
    let object = json!({"apiVersion": "example.com/v2", "kind": "B", "metadata": {"name": "a"}});
    assert_eq!(admin.call("POST", "/apis/example.com/v2/bs", &object).await.0, 201);
    assert_eq!(calls(&mock)[0].header("X-Remote-User"), Some("system:apiserver"));
}

#[tokio::test]
async fn other_services_redirects_and_loops_fail() {
    let (mock, _server, mut admin) =
        start(&["--aggregator-reject-forwarding-redirect=false"]).await;
    let with = |field: &str, value: Value| {
        let mut client_config = through_the_server(&format!("{ROOT}/reviews"));
        client_config["service"][field] = value;
        client_config
    };
    for (client_config, cause) in [
        (with("port", json!(6443)), "no service port 6443 found"),
        (with("namespace", json!("kube-system")), "not found"),
        (through_the_server(&format!("{ROOT}/moved")), "307"),
        (
            through_the_server("/api/v1/namespaces/default/services/none/proxy"),
            "too many nested calls",
        ),
    ] {
        register(&mut admin, &client_config, "Fail").await;
        let (code, status) = create(&mut admin, "good").await;
        assert!(code == 500 && status["message"].as_str().unwrap().contains(cause), "{status}");
    }
    assert!(calls(&mock).is_empty());
}

#[tokio::test]
async fn ignore_skips_a_failed_call_with_a_warning() {
    let (mock, _server, mut admin) = start(&[]).await;
    let nested = "/api/v1/namespaces/default/services/none/proxy";
    for (client_config, cause) in [
        (through_the_server(&format!("{ROOT}/broken")), "two lines"),
        (through_the_server(&format!("{ROOT}/headers")), "message head is too large"),
        (through_the_server(nested), "no endpoints available"),
        (json!({"url": mock.url("/")}), "unknown authority"),
    ] {
        register(&mut admin, &client_config, "Ignore").await;
        let secret = json!({"metadata": {"generateName": "a"}});
        let response = admin.send("POST", "/api/v1/namespaces/default/secrets", &secret).await;
        assert_eq!(response.status(), 201, "{cause}");
        let warning = str::from_utf8(response.headers()["warning"].as_bytes()).unwrap();
        assert!(warning.contains(r#"webhook \"a.example.com\" was skipped: "#), "{warning}");
        assert!(warning.contains(cause), "{warning}");
        response.into_body().collect().await.unwrap();
    }
}

#[tokio::test]
async fn ignore_skips_a_webhook_on_an_unavailable_server() {
    let mock = Mock::start(|_| too_many_headers()).await;
    let (_server, mut admin) = start_from(aggregating(TestServer::builder(), &mock)).await;
    let reason = json!("FailedDiscoveryCheck");
    wait_for_field(&mut admin, API_SERVICE, "/status/conditions/0/reason", &reason).await;
    register(&mut admin, &through_the_server(&format!("{ROOT}/reviews")), "Ignore").await;
    assert_eq!(create(&mut admin, "good").await.0, 201);
}
