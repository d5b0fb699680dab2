//! Graceful shutdown, startup errors, and keeping secrets out of the log.

use std::io::{BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use e2e::case::{Call, Sender};
use e2e::http::{Connection, Response, Timeouts, read_response};
use e2e::server::{Backend, Server, Signal};
use e2e::target::OpenBody;
use eventually::wait_for;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{CONFIG_MAPS, Requests as _, Running, json_call, launch, start, with_flags};

/// How long the server may take to exit, sized for a loaded machine.
const WAIT: Duration = Duration::from_secs(60);

fn get(server: &Server, path: &str) -> Option<Response> {
    server.target().call(&Call::of("GET", path)).ok()
}

fn assert_exits_cleanly(server: &mut Server) {
    let status = server.wait(WAIT).unwrap_or_else(|| panic!("runs on: {}", server.log_tail()));
    assert_eq!(status.code(), Some(0), "{}", server.log_tail());
}

#[test]
#[ignore = "slow: waits for the periodic check of the system objects"]
fn the_default_service_cidr_returns_before_the_full_pass_of_each_minute() {
    const CIDRS: &str = "/apis/networking.k8s.io/v1/servicecidrs";
    let server = Running::new();
    server.call_ok("DELETE", CIDRS, json!({}));
    let read = || server.get(&format!("{CIDRS}/kubernetes"));
    wait_for("the ServiceCIDR")
        .within(Duration::from_secs(45))
        .until(read, |(code, _)| *code == 200);
}

/// An in-flight create whose body is not completely sent yet.
struct UnfinishedCreate {
    connection: Connection,
    rest: Vec<u8>,
}

impl UnfinishedCreate {
    fn begin(server: &Server) -> Self {
        let object = json!({ "metadata": { "name": "late" }, "data": { "a": "b" } });
        let create = json_call("POST", CONFIG_MAPS, object);
        let target = server.target();
        let bytes = target.message(&create).unwrap().to_bytes(&target.address);
        let mut connection = target.address.connect(Timeouts::of_seconds(120)).unwrap();
        let (now, rest) = bytes.split_at(bytes.len() - 10);
        connection.write_all(now).unwrap();
        connection.flush().unwrap();
        let executing = || get(server, "/metrics").and_then(|metrics| executing_requests(&metrics));
        // The metrics request itself counts as one.
        wait_for("the request to execute").until(executing, |count| *count >= Some(2.0));
        Self { connection, rest: rest.to_vec() }
    }

    fn finish(mut self) -> Response {
        self.connection.write_all(&self.rest).unwrap();
        self.connection.flush().unwrap();
        read_response(&mut BufReader::new(self.connection), "POST").unwrap()
    }
}

/// The number of requests that are executing in the exempt level.
fn executing_requests(metrics: &Response) -> Option<f64> {
    let text = String::from_utf8_lossy(&metrics.body);
    let line = text.lines().find(|line| {
        line.starts_with("apiserver_flowcontrol_current_executing_requests{")
            && line.contains("priority_level=\"exempt\"")
    })?;
    line.rsplit(' ').next()?.parse().ok()
}

#[track_caller]
fn wait_for_status(server: &Server, path: &str, status: u16) -> Response {
    wait_for(&format!("the status {status} of {path}"))
        .with_log(&|| server.log_tail())
        .until(|| get(server, path), |it| it.as_ref().is_some_and(|it| it.head.status == status))
        .unwrap()
}

fn open_watch(server: &Server) -> OpenBody {
    let watch = Call::of("GET", format!("{CONFIG_MAPS}?watch=1"));
    let (head, body) = server.target().open(&watch, Timeouts::of_seconds(120)).unwrap();
    assert_eq!(head.status, 200);
    body
}

#[test]
#[ignore = "slow: waits for the shutdown delay"]
fn readiness_fails_at_once_but_requests_are_served_during_the_shutdown_delay() {
    let mut server = Running::with(&["--shutdown-delay-duration=5s"]);
    assert_eq!(get(&server, "/readyz").unwrap().head.status, 200);
    server.signal(Signal::TERM);
    let text = String::from_utf8(wait_for_status(&server, "/readyz", 500).body).unwrap();
    assert!(text.contains("[-]shutdown failed: reason withheld"), "{text}");
    assert_eq!(get(&server, "/livez").unwrap().head.status, 200);
    assert_eq!(get(&server, CONFIG_MAPS).unwrap().head.status, 200);
    let mut watch = open_watch(&server);
    let mut rest = String::new();
    watch.read_to_string(&mut rest).unwrap();
    assert_exits_cleanly(&mut server);
}

#[test]
fn shutdown_completes_in_flight_requests_and_closes_the_listener() {
    let mut server = Running::new();
    let unfinished = UnfinishedCreate::begin(&server);
    server.signal(Signal::INT);
    let address = server.target().address.clone();
    let connect = || address.tcp(Duration::from_secs(5)).map(drop);
    wait_for("the listener to close").until(connect, Result::is_err).unwrap_err();
    let response = unfinished.finish();
    assert_eq!(response.head.status, 201);
    assert_eq!(response.head.header("Connection"), Some("close"));
    assert_exits_cleanly(&mut server);
}

#[test]
fn shutdown_send_retry_after_rejects_new_requests_with_429() {
    let mut server = Running::with(&["--shutdown-send-retry-after"]);
    let unfinished = UnfinishedCreate::begin(&server);
    server.signal(Signal::TERM);
    let response = wait_for_status(&server, CONFIG_MAPS, 429);
    assert_eq!(response.head.header("Retry-After"), Some("5"));
    assert_eq!(response.head.header("Connection"), Some("close"));
    let text = String::from_utf8(response.body).unwrap();
    assert_eq!(text, "The apiserver is shutting down, please try again later.\n");
    assert_eq!(get(&server, "/livez").unwrap().head.status, 200);
    assert_eq!(unfinished.finish().head.status, 201);
    assert_exits_cleanly(&mut server);
}

#[test]
fn a_second_signal_exits_immediately() {
    let mut server = Running::with(&["--shutdown-delay-duration=1h"]);
    let _unfinished = UnfinishedCreate::begin(&server);
    server.signal(Signal::TERM);
    wait_for_status(&server, "/readyz", 500);
    server.signal(Signal::TERM);
    assert!(server.wait(WAIT).is_some(), "{}", server.log_tail());
}

#[test]
fn watches_end_cleanly_within_their_grace_period() {
    let flags = ["--shutdown-watch-termination-grace-period=5s"];
    let mut server = Running::with(&flags);
    let watches: Vec<_> = (0..5).map(|_| open_watch(&server)).collect();
    server.signal(Signal::TERM);
    for mut watch in watches {
        let mut rest = String::new();
        // The response must end cleanly with its last chunk, not by a dropped connection.
        watch.read_to_string(&mut rest).unwrap();
    }
    assert_exits_cleanly(&mut server);
}

/// Runs the server with flags that must fail startup, and returns its one-line error.
fn startup_error(folder: &TempDir, flags: &[&str]) -> String {
    let launch = with_flags(launch(folder.path(), Backend::Memory), flags);
    let given = launch.flags();
    // `--authorization-config` and `--authorization-mode` are mutually exclusive.
    let by_file = flags.iter().any(|flag| flag.starts_with("--authorization-config"));
    let kept = |flag: &&str| !(by_file && flag.starts_with("--authorization-mode"));
    let flags: Vec<&str> = given.iter().map(String::as_str).filter(kept).collect();
    let ended = launch.run_to_end(&flags).unwrap_or_else(|why| panic!("{flags:?}: {why}"));
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert_eq!(ended.stderr.lines().count(), 1, "{ended:?}");
    assert!(!ended.stderr.contains("panicked"), "{ended:?}");
    assert_eq!(ended.stdout, "");
    ended.stderr
}

fn file(folder: &TempDir, name: &str, text: &str) -> String {
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    path.display().to_string()
}

/// Generates two serving certificates with different keys. Returns their paths without extension.
fn pki(folder: &Path) -> [String; 2] {
    ["one", "two"].map(|name| {
        let mut server = Running::new();
        server.signal(Signal::TERM);
        assert_exits_cleanly(&mut server);
        for kind in ["crt", "key"] {
            let issued = server.folder().join(format!("data/pki/apiserver.{kind}"));
            std::fs::copy(issued, folder.join(format!("{name}.{kind}"))).unwrap();
        }
        folder.join(name).display().to_string()
    })
}

#[test]
fn a_startup_failure_prints_one_line_and_exits_with_1() {
    let files = tempfile::tempdir().unwrap();
    let [one, two] = pki(files.path());

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let garbage = file(&files, "garbage", "this is neither a certificate nor YAML: [\n");
    let tokens = file(&files, "tokens.csv", "onlyatoken\n");
    let policy = "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: Loud\n";
    let policy = file(&files, "policy.yaml", policy);
    let good = policy.replace("policy.yaml", "good.yaml");
    std::fs::write(&good, "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: None\n")
        .unwrap();
    let authn = file(&files, "authn.yaml", "apiVersion: x/v1\nkind: AuthenticationConfiguration\n");
    let authz = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthorizationConfiguration\n\
                 authorizers: []\n";
    let authz = file(&files, "authz.yaml", authz);
    let under = format!("{garbage}/under/a/file");

    for (flags, named) in [
        (vec![format!("--secure-port={port}")], port.to_string()),
        (
            vec![format!("--tls-cert-file={garbage}"), format!("--tls-private-key-file={one}.key")],
            "garbage".to_owned(),
        ),
        (
            vec![
                "--tls-cert-file=/absent.crt".to_owned(),
                format!("--tls-private-key-file={one}.key"),
            ],
            "/absent.crt".to_owned(),
        ),
        (
            vec![format!("--tls-cert-file={one}.crt"), format!("--tls-private-key-file={two}.key")],
            "key".to_owned(),
        ),
        (vec![format!("--tls-cert-file={one}.crt")], "--tls-private-key-file".to_owned()),
        (vec![format!("--client-ca-file={garbage}")], "garbage".to_owned()),
        (vec![format!("--token-auth-file={tokens}")], "tokens.csv".to_owned()),
        (vec![format!("--token-auth-file={}", files.path().display())], "directory".to_owned()),
        (vec![format!("--data-dir={under}")], "garbage".to_owned()),
        (vec![format!("--kubeconfig-out={under}")], "garbage".to_owned()),
        (vec!["--enable-admission-plugins=Nope".to_owned()], "Nope".to_owned()),
        (vec!["--feature-gates=Nope=perhaps".to_owned()], "Nope".to_owned()),
        (
            vec!["--audit-log-mode=loud".to_owned(), "--audit-log-path=-".to_owned()],
            "loud".to_owned(),
        ),
        (vec![format!("--audit-policy-file={policy}")], "rules[0].level".to_owned()),
        (vec![format!("--audit-policy-file={garbage}")], "garbage".to_owned()),
        (
            vec![format!("--audit-policy-file={good}"), format!("--audit-log-path={under}")],
            "--audit-log-path".to_owned(),
        ),
        (vec!["--logging-format=loud".to_owned()], "loud".to_owned()),
        (vec!["--shutdown-delay-duration=soon".to_owned()], "shutdown-delay-duration".to_owned()),
        (vec![format!("--authentication-config={authn}")], "authn.yaml".to_owned()),
        (vec![format!("--authorization-config={authz}")], "authorizers".to_owned()),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let error = startup_error(&folder, &flags);
        assert!(error.contains(&named), "{flags:?}: {error}");
        let kubeconfig = folder.path().join("kubeconfig");
        assert!(!kubeconfig.exists(), "{flags:?} left a kubeconfig of a server that never was");
    }
}

#[test]
fn json_logs_identify_the_request_and_contain_no_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(&with_flags(
        launch(folder.path(), Backend::Memory),
        &["-v=10", "--logging-format=json"],
    ));

    let secret =
        json!({ "metadata": { "name": "s" }, "stringData": { "k": "secret-of-a-secret" } });
    let secrets = "/api/v1/namespaces/default/secrets?fieldManager=m";
    let account = json!({ "metadata": { "name": "robot" } });
    let token = "/api/v1/namespaces/default/serviceaccounts/robot/token";
    let bearer = |token: &str| format!("Bearer {token}");
    for call in [
        json_call("POST", secrets, secret).with_header("Audit-ID", "told-1"),
        json_call("POST", "/api/v1/namespaces/default/serviceaccounts", account),
        Call::of("GET", "/version")
            .sent_by(Sender::Anonymous)
            .with_header("Authorization", &bearer("a-secret-token-of-nobody")),
        Call::of("GET", "/version?access_token=a-secret-in-a-query"),
        Call::of("GET", "/version").with_header("X-Remote-User", "a-secret-in-a-header"),
    ] {
        server.response(&call);
    }

    let create = json_call("POST", token, json!({ "spec": {} }));
    let issued = server.response(&create);
    let issued: Value = serde_json::from_slice(&issued.body).unwrap();
    let issued = issued["status"]["token"].as_str().unwrap().to_owned();
    let request = Call::of("GET", "/version")
        .sent_by(Sender::Anonymous)
        .with_header("Authorization", &bearer(&issued));
    server.response(&request.with_header("Audit-ID", "told-last"));

    let log = folder.path().join("stderr.log");
    let log = wait_for("a line about the last request")
        .until(|| std::fs::read_to_string(&log).unwrap(), |log| log.contains("told-last"));
    for secret in [
        "admintoken",
        "secret-of-a-secret",
        "c2VjcmV0LW9mLWEtc2VjcmV0",
        "a-secret-token-of-nobody",
        "a-secret-in-a-query",
        "a-secret-in-a-header",
        &issued,
        issued.rsplit('.').next().unwrap(),
    ] {
        let line = log.lines().find(|line| line.contains(secret));
        assert!(line.is_none(), "{secret} is told: {line:?}");
    }

    let lines: Vec<Value> = log
        .lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|why| panic!("{why}: {line}")))
        .collect();
    let served =
        lines.iter().find(|line| line["audit_id"] == "told-1" && line["message"] == "served");
    let served = served.expect("no line about the request");
    for (field, value) in [
        ("method", json!("POST")),
        ("status", json!(201)),
        ("user", json!("admin")),
        ("apf_fs", json!("exempt")),
        ("apf_pl", json!("exempt")),
    ] {
        assert_eq!(served[field], value, "{served}");
    }

    for part in ["authentication_seconds", "authorization_seconds", "latency_seconds"] {
        assert!(served[part].as_f64().is_some_and(|seconds| seconds > 0.0), "{part}: {served}");
    }
}
