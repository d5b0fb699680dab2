//! Shutdown with auditing enabled, while clients read slowly or not at all.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use e2e::case::Call;
use e2e::http::Timeouts;
use e2e::server::{Server, Signal};
use eventually::wait_for;
use serde_json::{Value, json};

use super::{WAIT, start};
use crate::support::{CONFIG_MAPS, Requests as _};

/// The number of large objects. Together they exceed a socket's buffers.
const OBJECTS: usize = 16;

fn store_large_objects(server: &Server) {
    for number in 0..OBJECTS {
        let name = format!("large-{number}");
        let object =
            json!({ "metadata": { "name": name }, "data": { "a": "x".repeat(1_000_000) } });
        assert_eq!(server.send("POST", CONFIG_MAPS, object).0, 201);
    }
}

fn policy(level: &str, verb: &str) -> String {
    let rule = json!({ "level": level, "verbs": [verb], "users": ["admin"] });
    json!({ "apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule] }).to_string()
}

/// Starts an audit webhook that answers one call after a second. Returns the flag that configures
/// it, and a channel for the request. The channel gets nothing if the server disconnects early.
fn audit_webhook(folder: &Path) -> (String, mpsc::Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "audit",
        "clusters": [{ "name": "audit", "cluster": { "server": url } }],
        "contexts": [{ "name": "audit", "context": { "cluster": "audit" } }],
    });

    let path = folder.join("webhook.json");
    std::fs::write(&path, kubeconfig.to_string()).unwrap();

    let (sender, received) = mpsc::sync_channel(1);
    std::thread::spawn(move || {
        let (mut socket, _) = listener.accept().unwrap();
        let mut request = Vec::new();
        let mut byte = [0];
        while !request.ends_with(b"}]}") && socket.read_exact(&mut byte).is_ok() {
            request.extend(byte);
        }
        socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        if matches!(socket.read(&mut byte), Ok(0)) {
            return;
        }
        socket.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
        sender.send(String::from_utf8(request).unwrap()).unwrap();
    });
    (format!("--audit-webhook-config-file={}", path.display()), received)
}

#[test]
#[ignore = "slow: waits until the shutdown gives up on the client"]
fn a_client_that_does_not_read_costs_no_audit_events() {
    let folder = tempfile::tempdir().unwrap();
    let (webhook, received) = audit_webhook(folder.path());
    let flags = [&*webhook, "--audit-webhook-batch-max-wait=1h"];
    let mut server = start(folder.path(), &policy("Metadata", "watch"), &flags);
    store_large_objects(&server);
    let watch = Call::of("GET", format!("{CONFIG_MAPS}?watch=1")).with_header("Audit-ID", "stalls");
    let _unread = server.target().open(&watch, Timeouts::of_seconds(120)).unwrap();

    server.signal(Signal::TERM);
    assert_eq!(server.wait(WAIT).and_then(|status| status.code()), Some(0));
    let events = received.recv_timeout(WAIT).expect("the last batch");
    assert!(events.contains(r#""auditID":"stalls","stage":"ResponseComplete""#), "{events}");
}

#[test]
#[ignore = "slow: waits for a slow client"]
fn a_slow_client_gets_the_whole_of_an_audited_list() {
    let folder = tempfile::tempdir().unwrap();
    let mut server = start(folder.path(), &policy("RequestResponse", "list"), &[]);
    store_large_objects(&server);
    let list = Call::of("GET", CONFIG_MAPS);
    let (_, mut body) = server.target().open(&list, Timeouts::of_seconds(120)).unwrap();

    server.signal(Signal::TERM);
    let connect = || server.target().address.tcp(Duration::from_secs(5)).map(drop);
    wait_for("the listener to close").until(connect, Result::is_err).unwrap_err();
    // Pause for longer than the one second that connections get once a shutdown has stopped waiting
    // for running requests.
    std::thread::sleep(Duration::from_secs(2));
    let mut text = Vec::new();
    body.read_to_end(&mut text).unwrap();
    let list: Value = serde_json::from_slice(&text).unwrap();
    let items = list["items"].as_array().unwrap();
    assert_eq!(items.iter().filter(|item| item["data"]["a"].is_string()).count(), OBJECTS);
    assert_eq!(server.wait(WAIT).and_then(|status| status.code()), Some(0));
}
