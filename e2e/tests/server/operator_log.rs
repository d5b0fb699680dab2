//! What the log says at the default verbosity.

use std::io::{BufReader, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::binary;
use e2e::case::{Body, Call};
use e2e::http::{Introduction, Timeouts, read_response};
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::custom_resources::webhook::Webhook;

fn start() -> (Server, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let launch = Launch::new(&binary::server().unwrap(), folder.path(), Backend::Memory);
    let launch = launch.flag("--logging-format=json").flag("--emulated-version=1.34");
    (launch.start().unwrap(), folder)
}

fn lines(folder: &TempDir, message: &str) -> Vec<Value> {
    let log = log(folder);
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["message"] == message).collect()
}

/// Waits for a line with this message, and returns the last one.
#[track_caller]
fn wait_for_line(folder: &TempDir, message: &str) -> Value {
    wait_for(&format!("the line {message:?}"))
        .with_log(&|| log(folder))
        .until(|| lines(folder, message).pop(), Option::is_some)
        .unwrap()
}

fn log(folder: &TempDir) -> String {
    std::fs::read_to_string(folder.path().join("stderr.log")).unwrap()
}

#[test]
fn the_start_is_described() {
    let (server, folder) = start();
    let line = wait_for_line(&folder, "the server has started");
    let fields =
        ["version", "kubernetes", "mode", "store"].map(|name| line[name].as_str().unwrap());
    assert_eq!(fields, [env!("CARGO_PKG_VERSION"), "1.34", "standalone", "memory"]);
    assert!(server.ready_line().contains(line["address"].as_str().unwrap()), "{line}");
}

#[test]
fn a_failing_webhook_is_named_with_its_cause_whatever_its_policy() {
    let (server, folder) = start();
    let post = |path: &str, object: Value| {
        let call = Call::of("POST", path).with_body(Body::Json(object));
        server.target().call(&call).unwrap().head.status
    };
    let closed = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let url = format!("https://{closed}");
    let webhooks = ["Fail", "Ignore"].map(|policy| {
        json!({"name": format!("{}.example.com", policy.to_lowercase()), "failurePolicy": policy,
            "clientConfig": {"url": url}, "sideEffects": "None", "admissionReviewVersions": ["v1"],
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}]})
    });
    let configurations = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    assert_eq!(post(configurations, json!({"metadata": {"name": "a"}, "webhooks": webhooks})), 201);

    let secret = json!({"metadata": {"generateName": "a"}});
    let create = || post("/api/v1/namespaces/default/secrets", secret.clone());
    wait_for("the webhook to fail").until(create, |status| *status == 500);
    for name in ["fail.example.com", "ignore.example.com"] {
        let failures = wait_for(&format!("the failure of {name}")).until(
            || lines(&folder, "an admission webhook failed"),
            |lines| lines.iter().any(|line| line["webhook"] == name),
        );
        let line = failures.iter().find(|line| line["webhook"] == name).unwrap();
        assert!(line["why"].as_str().unwrap().ends_with("connection refused"), "{line}");
    }
}

#[test]
fn a_webhook_whose_patch_cannot_be_applied_is_named() {
    let (server, folder) = start();
    let webhook = Webhook::start(&folder.path().join("data/pki"), |review| {
        let patch = STANDARD.encode(r#"[{"op": "remove", "path": "/missing"}]"#);
        Some(json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response":
            {"uid": review["request"]["uid"], "allowed": true, "patchType": "JSONPatch", "patch": patch}}))
    });
    let post = |path: &str, object: Value| {
        let call = Call::of("POST", path).with_body(Body::Json(object));
        server.target().call(&call).unwrap().head.status
    };
    let webhooks = json!([{"name": "patch.example.com", "clientConfig": webhook.client_config("/"),
        "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}]}]);
    let configurations = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
    assert_eq!(post(configurations, json!({"metadata": {"name": "a"}, "webhooks": webhooks})), 201);

    let secret = json!({"metadata": {"generateName": "a"}});
    let create = || post("/api/v1/namespaces/default/secrets", secret.clone());
    wait_for("the webhook to fail").until(create, |status| *status == 500);
    let line = wait_for_line(&folder, "an admission webhook failed");
    assert_eq!(line["webhook"], "patch.example.com");
    assert!(line["why"].as_str().unwrap().starts_with("its patch cannot be applied: "), "{line}");
}

#[test]
fn the_warning_about_an_untrusted_signing_key_names_the_context_that_fails() {
    let folder = tempfile::tempdir().unwrap();
    let mut launch = Launch::new(&binary::server().unwrap(), folder.path(), Backend::Memory);
    for flag in ["service-account-signing-key-file", "service-account-key-file"] {
        let file = folder.path().join(flag);
        std::fs::write(&file, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
        launch = launch.flag(format!("--{flag}={}", file.display()));
    }
    let _server = launch.start().unwrap();
    let warning =
        "rejects the tokens that it issues, including that of the context service-account";
    wait_for("the warning").until(|| log(&folder), |log| log.contains(warning));
}

#[test]
fn a_rejected_client_certificate_is_named_with_its_cause() {
    let (server, folder) = start();
    let made = rcgen::generate_simple_self_signed([]).unwrap();
    let identity = Some((made.cert.pem(), made.signing_key.serialize_pem()));
    let client = Introduction { protocols: Vec::new(), identity };
    let mut connection =
        server.target().address.connect_as(Timeouts::of_seconds(60), &client).unwrap();
    write!(connection, "GET /api HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    connection.flush().unwrap();
    assert_eq!(read_response(&mut BufReader::new(connection), "GET").unwrap().head.status, 401);

    let line = wait_for_line(&folder, "a client certificate is not accepted");
    assert_eq!(line["common_name"], "rcgen self signed cert");
    assert_eq!(line["why"], "x509: certificate signed by unknown authority");
}
