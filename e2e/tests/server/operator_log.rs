//! What the log says at the default verbosity.

use std::io::{BufReader, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::{Body, Call};
use e2e::http::{Introduction, Timeouts, read_response};
use e2e::server::{Backend, Server};
use eventually::wait_for;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Requests as _, Webhook, admission_review, launch, webhook_entry};

fn start() -> (Server, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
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
fn a_refused_simulated_controller_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let server = launch.flag("--logging-format=json").flag("--simulate-nodes=1").start().unwrap();
    let status = |call: &Call| server.status(call);
    let binding =
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/system:controller:job-controller";
    assert_eq!(status(&Call::of("DELETE", binding)), 200);
    let pod = json!({"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]});
    let job = json!({"metadata": {"name": "a"}, "spec": {"template": {"spec": pod}}});
    let create = Call::of("POST", "/apis/batch/v1/namespaces/default/jobs");
    assert_eq!(status(&create.with_body(Body::Json(job))), 201);

    let line = wait_for_line(&folder, "a simulated controller is refused, and tries again");
    let fields = ["user", "kind", "name"].map(|name| line[name].as_str().unwrap());
    assert_eq!(fields, ["system:serviceaccount:kube-system:job-controller", "Job", "a"]);
    assert!(line["error"].as_str().unwrap().contains("is forbidden"), "{line}");
}

#[test]
fn a_failing_webhook_is_named_with_its_cause_whatever_its_policy() {
    let (server, folder) = start();
    let post = |path: &str, object: Value| server.send("POST", path, object).0;
    // The local port of a client connection refuses connections. Unlike a free port, no other test
    // can take it.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let client = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let closed = client.local_addr().unwrap();
    let url = format!("https://{closed}");
    let webhooks = ["Fail", "Ignore"].map(|policy| {
        webhook_entry(json!({"name": format!("{}.example.com", policy.to_lowercase()), "failurePolicy": policy,
            "clientConfig": {"url": url},
            "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}]}))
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
    let webhook = Webhook::start(folder.path(), |review| {
        let patch = STANDARD.encode(r#"[{"op": "remove", "path": "/missing"}]"#);
        Some(admission_review(
            &json!({"uid": review["request"]["uid"], "allowed": true, "patchType": "JSONPatch", "patch": patch}),
        ))
    });
    let post = |path: &str, object: Value| server.send("POST", path, object).0;
    let webhooks = json!([webhook_entry(
        json!({"name": "patch.example.com", "clientConfig": webhook.client_config("/"),
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]}]})
    )]);
    let configurations = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
    assert_eq!(post(configurations, json!({"metadata": {"name": "a"}, "webhooks": webhooks})), 201);

    let secret = json!({"metadata": {"generateName": "a"}});
    let create = || post("/api/v1/namespaces/default/secrets", secret.clone());
    wait_for("the webhook to fail").until(create, |status| *status == 500);
    let line = wait_for_line(&folder, "an admission webhook failed");
    assert_eq!(line["webhook"], "patch.example.com");
    assert_eq!(line["request_rejected"], true);
    assert!(line["why"].as_str().unwrap().starts_with("its patch cannot be applied: "), "{line}");
}

#[test]
fn the_warning_about_an_untrusted_signing_key_names_the_context_that_fails() {
    let folder = tempfile::tempdir().unwrap();
    let mut launch = launch(folder.path(), Backend::Memory);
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

/// The outcomes and texts are those of kube-apiserver 1.34.3.
#[test]
#[ignore = "slow: waits for reloads of a file"]
fn an_unusable_authorization_configuration_is_logged_and_the_former_one_stays() {
    const REFUSED: &str = "the authorization configuration is not used";
    let folder = tempfile::tempdir().unwrap();
    let [path, next] = ["authorization.json", "next"].map(|name| folder.path().join(name));

    let write = |types: &[&str]| {
        let authorizers =
            Vec::from_iter(types.iter().map(|it| json!({ "type": it, "name": it.to_lowercase() })));
        let configuration = json!({ "apiVersion": "apiserver.config.k8s.io/v1",
            "kind": "AuthorizationConfiguration", "authorizers": authorizers });
        std::fs::write(&next, configuration.to_string()).unwrap();
        std::fs::rename(&next, &path).unwrap();
    };
    write(&["RBAC", "AlwaysDeny"]);
    let launch = launch(folder.path(), Backend::Memory);
    let launch = launch.without_flag("--authorization-mode=RBAC");
    let launch = launch.flag(format!("--authorization-config={}", path.display()));
    let server = launch.flag("--logging-format=json").start().unwrap();

    let list = Call::of("GET", "/api/v1/secrets").with_header("Impersonate-User", "nobody");
    let code = || server.status(&list);
    let assert_refused = |cause: &str| {
        wait_for(cause).until(
            || lines(&folder, REFUSED).pop(),
            |line| line.as_ref().is_some_and(|it| it["why"].as_str().unwrap().contains(cause)),
        );
        assert_eq!(code(), 403, "{cause}");
    };

    write(&["AlwaysAllow"]);
    assert_refused("missing required types: [AlwaysDeny RBAC]");
    write(&["AlwaysAllow", "RBAC", "AlwaysDeny", "Node"]);
    assert_refused(
        "authorizer type Node is not allowed if it was not enabled at initial server startup",
    );
    write(&["AlwaysAllow", "RBAC", "AlwaysDeny", "Magic"]);
    assert_refused("Unsupported value");
    std::fs::remove_file(&path).unwrap();
    assert_refused("No such file");

    write(&["AlwaysAllow", "RBAC", "AlwaysDeny"]);
    wait_for("AlwaysAllow to be added").until(code, |code| *code == 200);
    write(&["RBAC", "AlwaysDeny"]);
    wait_for("AlwaysAllow to be removed").until(code, |code| *code == 403);

    let counts = || {
        let metrics = server.response(&Call::of("GET", "/metrics")).body;
        let metrics = String::from_utf8_lossy(&metrics);
        let name = "apiserver_authorization_config_controller_automatic_reloads_total";
        let samples = metrics.lines().filter_map(|it| it.strip_prefix(name)?.split_once("status="));
        Vec::from_iter(samples.map(|(_, rest)| rest.to_owned()))
    };
    wait_for("the counts").until(counts, |it| *it == [r#""failure"} 4"#, r#""success"} 2"#]);
}
