//! The server as a process: startup, shutdown, restarts, and command-line output.

use std::io::{BufReader, Write as _};
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use e2e::binary;
use e2e::case::{Body, Call};
use e2e::http::{Timeouts, read_head};
use e2e::server::{Backend, Ended, Server, Signal};
use serde_json::{Value, json};

use crate::support::{
    DEFAULT_VERSION, FLOW_SCHEMAS, Requests as _, launch, server_binary, start, stop,
};

/// How long the server may take to exit after a signal. If it waited for an open watch, it would
/// take a minute.
const STOP_WAIT: Duration = Duration::from_secs(15);

fn run(flags: &[&str]) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    launch(folder.path(), Backend::Memory).run_to_end(flags).unwrap()
}

fn create(server: &Server, name: &str) {
    let schema = json!({
        "metadata": { "name": name },
        "spec": { "matchingPrecedence": 900, "priorityLevelConfiguration": { "name": "exempt" } },
    });
    server.create(FLOW_SCHEMAS, schema);
}

/// Waits until the controller has written the FlowSchema's status, after which the server no longer
/// changes it. Returns the object.
fn settled(server: &Server, name: &str) -> Value {
    server.until(&format!("{FLOW_SCHEMAS}/{name}"), |status, object| {
        status == 200 && object["status"]["conditions"].is_array()
    })
}

fn revision(object: &Value) -> u64 {
    object["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap()
}

#[test]
fn a_first_start_creates_its_files_and_prints_a_kubectl_command() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    let server = start(&launch);
    assert!(server.ready_line().contains(&server.target().address.url()));
    assert!(server.ready_line().contains("kubectl"), "{}", server.ready_line());
    for file in ["data/objects", "data/pki/ca.crt", "data/pki/apiserver.key"] {
        assert!(folder.path().join(file).exists(), "{file}");
    }
    let kubeconfig = std::fs::read_to_string(launch.kubeconfig()).unwrap();
    assert!(kubeconfig.contains(&server.target().address.url()));
    assert_eq!(server.get("/readyz").0, 200);
    stop(server, STOP_WAIT);
}

#[test]
fn a_second_start_keeps_objects_certificates_and_revisions() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    let server = start(&launch);
    create(&server, "kept");
    let before = settled(&server, "kept");
    let ca = std::fs::read(folder.path().join("data/pki/ca.crt")).unwrap();
    stop(server, STOP_WAIT);

    let server = start(&launch);
    let (_, list) = server.get(FLOW_SCHEMAS);
    assert_eq!(settled(&server, "kept"), before);
    assert!(revision(&list) >= revision(&before));
    create(&server, "later");
    assert!(revision(&settled(&server, "later")) > revision(&list));
    assert_eq!(std::fs::read(folder.path().join("data/pki/ca.crt")).unwrap(), ca);
    stop(server, STOP_WAIT);
}

#[test]
fn a_killed_server_keeps_acknowledged_writes() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    for round in 0..5 {
        let server = start(&launch);
        create(&server, &format!("round-{round}"));
        drop(server);
    }
    let server = start(&launch);
    for round in 0..5 {
        let get = Call::of("GET", format!("{FLOW_SCHEMAS}/round-{round}"));
        assert_eq!(server.call(&get).0, 200, "round {round}");
    }
}

#[test]
fn objects_in_memory_are_gone_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Memory);
    let server = start(&launch);
    create(&server, "lost");
    stop(server, STOP_WAIT);
    let server = start(&launch);
    assert_eq!(server.get(&format!("{FLOW_SCHEMAS}/lost")).0, 404);
}

#[test]
fn either_signal_stops_it_at_once_even_with_a_watch_open() {
    for signal in [Signal::TERM, Signal::INT] {
        let folder = tempfile::tempdir().unwrap();
        let mut server = start(&launch(folder.path(), Backend::Sled));

        let target = server.target();
        let watch = Call::of("GET", format!("{FLOW_SCHEMAS}?watch=1"));
        let message = target.message(&watch).unwrap().to_bytes(&target.address);
        let mut connection = target.address.connect(Timeouts::of_seconds(60)).unwrap();
        std::io::Write::write_all(&mut connection, &message).unwrap();
        let mut watch = BufReader::new(connection);
        assert_eq!(read_head(&mut watch).unwrap().status, 200);

        server.signal(signal);
        let status = server.wait(STOP_WAIT);
        assert_eq!(status.and_then(|s| s.code()), Some(0), "{signal:?}: {}", server.log_tail());
    }
}

#[test]
fn a_second_server_on_the_same_folder_fails_to_start() {
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    let first = start(&launch);
    let flags = launch.flags();
    let flags: Vec<_> = flags.iter().map(String::as_str).collect();
    let second = launch.run_to_end(&flags).unwrap();
    assert_one_line(&second, "data");
    assert_eq!(first.get("/readyz").0, 200);
}

/// Asserts exit code 1 and a one-line error that contains `named`.
fn assert_one_line(ended: &Ended, named: &str) {
    assert_eq!(ended.status.code(), Some(1), "{ended:?}");
    assert_eq!(ended.stderr.lines().count(), 1, "{ended:?}");
    assert!(ended.stderr.contains(named), "{named}: {ended:?}");
    assert_eq!(ended.stdout, "");
}

#[test]
fn a_port_in_use_is_named_in_the_error() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let ended = run(&["--storage-backend=memory", "--secure-port", &port]);
    assert_one_line(&ended, &port);
}

#[test]
fn an_invalid_flag_is_named_in_the_error() {
    for (flag, named) in [
        ("--bogus", "--bogus"),
        ("--secure-port=many", "secure-port"),
        ("--secure-port=99999", "secure-port"),
        ("--storage-backend=paper", "storage-backend"),
        ("--authorization-mode=Nope", "authorization-mode"),
        ("--token-auth-file=absent.csv", "absent.csv"),
        ("--client-ca-file=absent.crt", "absent.crt"),
        ("--service-cluster-ip-range=nowhere", "service-cluster-ip-range"),
        ("argument", "argument"),
    ] {
        assert_one_line(&run(&["--secure-port=0", flag]), named);
    }
}

/// Runs a subcommand with `stdin` as its standard input.
fn piped(arguments: &[&str], stdin: &str) -> Output {
    let mut child = Command::new(server_binary())
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.stdin.take().unwrap().write_all(stdin.as_bytes()).unwrap();
    child.wait_with_output().unwrap()
}

#[test]
fn manifests_are_validated_without_a_server() {
    let level = "apiVersion: flowcontrol.apiserver.k8s.io/v1\nkind: PriorityLevelConfiguration\n\
                 metadata: {name: a}\nspec: {type: Limited, limited: {limitResponse: {type: Reject}}}\n";
    let right = piped(&["validate", "-f", "-"], level);
    assert_eq!(right.status.code(), Some(0), "{right:?}");

    let two = format!("{level}---\n{}", level.replace("Reject", "Queue"));
    let wrong = piped(&["validate", "-f", "-"], &two);
    assert_eq!(wrong.status.code(), Some(1), "{wrong:?}");
    let stdout = String::from_utf8(wrong.stdout).unwrap();
    let error = "-:9: PriorityLevelConfiguration \"a\": spec.limited.limitResponse.queuing: \
                 Required value\n";
    assert!(stdout.starts_with(error), "{stdout}");

    let unknown = piped(&["explain-validation", "Thing"], "");
    assert_eq!(unknown.status.code(), Some(1), "{unknown:?}");
    assert!(unknown.stdout.is_empty() && !unknown.stderr.is_empty(), "{unknown:?}");
}

#[test]
fn help_and_version_are_printed_and_nothing_else_happens() {
    let help = run(&["--help"]);
    assert_eq!(help.status.code(), Some(0));
    for flag in ["--secure-port", "--data-dir", "--storage-backend", "--token-auth-file"] {
        assert!(help.stdout.contains(flag), "{flag} is not in {}", help.stdout);
    }
    let version = run(&["--version"]);
    assert_eq!(version.status.code(), Some(0));
    assert!(version.stdout.contains(DEFAULT_VERSION), "{}", version.stdout);
    assert_eq!((help.stderr, version.stderr), (String::new(), String::new()));
}

fn label(server: &Server, name: &str, key: &str, value: &str) -> (u16, Value) {
    let patch = json!({ "metadata": { "labels": { key: value } } });
    server.patch(&format!("{FLOW_SCHEMAS}/{name}"), patch)
}

/// The patches race with each other and with the controller that writes the new object's status.
#[test]
fn a_patch_that_names_no_version_never_conflicts() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(&launch(folder.path(), Backend::Memory));
    for number in 0..20 {
        let name = format!("patched-{number}");
        create(&server, &name);
        std::thread::scope(|scope| {
            for key in ["a", "b", "c"] {
                let server = &server;
                let name = &name;
                scope.spawn(move || {
                    for value in ["1", "2", "3"] {
                        let (status, body) = label(server, name, key, value);
                        assert_eq!(status, 200, "{body}");
                    }
                });
            }
        });
        let labels = &settled(&server, &name)["metadata"]["labels"];
        assert_eq!(*labels, json!({ "a": "3", "b": "3", "c": "3" }));
    }
}

#[test]
fn every_example_manifest_is_accepted_and_used() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(&launch(folder.path(), Backend::Memory));
    let mut schemas = 0;

    for file in std::fs::read_dir(binary::home().join("../manifests")).unwrap() {
        let path = file.unwrap().path();
        if path.is_dir() {
            continue;
        }
        for document in std::fs::read_to_string(&path).unwrap().split("\n---\n") {
            let levels = document.contains("kind: PriorityLevelConfiguration");
            let resource = if levels { "prioritylevelconfigurations" } else { "flowschemas" };
            let path = FLOW_SCHEMAS.replace("flowschemas", resource);

            let create = Call::of("POST", format!("{path}?fieldValidation=Strict"))
                .with_header("Content-Type", "application/yaml")
                .with_body(Body::Text(document.to_owned()));
            let (status, body) = server.call(&create);
            assert_eq!(status, 201, "{document}\n{body}");
            if !levels {
                let schema = settled(&server, body["metadata"]["name"].as_str().unwrap());
                let dangling = &schema["status"]["conditions"][0];
                assert_eq!(dangling["status"], "False", "{dangling}");
                schemas += 1;
            }
        }
    }
    assert!(schemas >= 5);
}

#[test]
fn the_readme_has_the_two_commands() {
    let readme = std::fs::read_to_string(binary::home().join("../README.md")).unwrap();
    for command in ["cargo run --release", "kubectl --kubeconfig "] {
        assert!(readme.contains(command), "{command} is not in README.md");
    }
}

#[test]
fn kubectl_uses_every_context_of_the_kubeconfig() {
    let Some(tool) = crate::support::kubectl_or_skip() else { return };
    let folder = tempfile::tempdir().unwrap();
    let launch = launch(folder.path(), Backend::Sled);
    let server = start(&launch);

    let kubectl = |args: &[&str]| {
        let output = Command::new(&tool.path)
            .arg("--kubeconfig")
            .arg(launch.kubeconfig())
            .args(args)
            .env("HOME", folder.path())
            .output()
            .unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        (output.status.success(), text(output.stdout), text(output.stderr))
    };

    let (_, contexts, _) = kubectl(&["config", "get-contexts", "--output=name"]);
    let contexts: Vec<_> = contexts.lines().collect();
    assert!(contexts.len() >= 4, "{contexts:?}");
    for context in contexts {
        let (done, stdout, stderr) = kubectl(&["--context", context, "get", "flowschemas"]);
        if ["admin", "developer", "reader"].contains(&context) {
            assert!(done && stdout.contains("global-default"), "{context}: {stderr}");
        } else {
            assert!(!done && stderr.contains("Forbidden"), "{context}: {stdout}{stderr}");
            let (done, stdout, stderr) = kubectl(&["--context", context, "version"]);
            assert!(done && stdout.contains(DEFAULT_VERSION), "{context}: {stdout}{stderr}");
        }
    }
    stop(server, STOP_WAIT);
}
