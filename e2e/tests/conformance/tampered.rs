//! The conformance area `operations` must detect each fault in [`FAULTS`]. A proxy in front of the
//! server injects the fault by changing requests.

use std::io::{self, BufRead, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use e2e::case::{Body, Call};
use e2e::http::Timeouts;
use e2e::server::{Backend, Server};
use e2e::target::Target;
use rustls::{ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::support::{json_call, launch, tls};
use crate::{VERSIONS, assert_fails, conformance, script};

const CHECK: &str = "operations/apps/v1/deployments";

/// Changes the path or the body of a request.
type Tamper = fn(&Target, &mut String, &mut Value);

/// Each fault has the words that a request's [`summary`] must contain, and the change to make.
const FAULTS: &[(&str, Tamper)] = &[
    ("PUT object", ignore_version),
    ("PUT status", ignore_version),
    ("PUT scale", ignore_version),
    ("/merge-patch object", ignore_version),
    ("/merge-patch status", ignore_version),
    ("/merge-patch scale", ignore_version),
    ("strategic object", ignore_version),
    ("json-patch object", ignore_version),
    ("apply-patch object", ignore_version),
    ("DELETE object", |_, _, body| clear(body, "/preconditions/resourceVersion")),
    ("DELETE object", |_, _, body| clear(body, "/preconditions/uid")),
    ("DELETE collection", |_, _, body| clear(body, "/preconditions")),
    ("PUT object", |_, _, body| clear(body, "/metadata/labels/update")),
    ("/merge-patch object", ignore_labels),
    ("strategic object", ignore_labels),
    ("json-patch object", ignore_labels),
    ("apply-patch object", |_, _, body| clear(body, "/metadata/labels/apply")),
    ("GET collection", ignore_namespace),
    ("GET watch", ignore_namespace),
    ("GET collection", ignore_selector),
    ("GET watch", ignore_selector),
    ("DELETE collection", ignore_selector),
    ("DELETE collection", delete_in_default_too),
    ("PUT status", write_spec_too),
    ("/merge-patch status", write_spec_too),
];

/// Removes a field from an object, or the operations on it from a JSON patch.
fn clear(body: &mut Value, pointer: &str) {
    let (parent, name) = pointer.rsplit_once('/').unwrap();
    if let Value::Array(operations) = body {
        operations.retain(|operation| !operation["path"].as_str().unwrap().starts_with(pointer));
    } else if let Some(Value::Object(fields)) = body.pointer_mut(parent) {
        fields.remove(name);
    }
}

fn ignore_version(_: &Target, _: &mut String, body: &mut Value) {
    clear(body, "/metadata/resourceVersion");
}

fn ignore_labels(_: &Target, _: &mut String, body: &mut Value) {
    clear(body, "/metadata/labels");
}

fn ignore_namespace(_: &Target, path: &mut String, _: &mut Value) {
    *path = format!("/apis/apps/v1/{}", path.rsplit('/').next().unwrap());
}

fn ignore_selector(_: &Target, path: &mut String, _: &mut Value) {
    *path = path.replace("labelSelector", "ignored");
}

fn delete_in_default_too(server: &Target, _: &mut String, _: &mut Value) {
    server.call(&Call::of("DELETE", "/apis/apps/v1/namespaces/default/deployments")).unwrap();
}

#[expect(clippy::ptr_arg, reason = "the signature of every fault")]
fn write_spec_too(server: &Target, path: &mut String, body: &mut Value) {
    let mut patch = json!({ "spec": body["spec"] });
    if let Some(version) = body.pointer("/metadata/resourceVersion") {
        patch["metadata"] = json!({ "resourceVersion": version });
    }
    let call = json_call("PATCH", path.trim_end_matches("/status"), patch);
    let call = call.with_header("Content-Type", "application/merge-patch+json");
    if server.call(&call).unwrap().head.status == 200 {
        clear(body, "/metadata/resourceVersion");
    }
}

/// Describes a request for Deployments by its method, target and `Content-Type`. Returns `None` for
/// other requests.
fn summary(call: &Call) -> Option<String> {
    let target = match call.path.split_once("/deployments")?.1 {
        rest if rest.contains("watch=true") => "watch",
        rest if !rest.starts_with('/') => "collection",
        rest => rest.split('/').nth(2).unwrap_or("object"),
    };
    let media_type = call.headers.iter().find(|(name, _)| name == "Content-Type");
    Some(format!("{} {target} {media_type:?}", call.method))
}

fn read_request(client: &mut impl BufRead) -> io::Result<(Call, Value)> {
    let mut lines = client.by_ref().lines().map_while(Result::ok).take_while(|it| !it.is_empty());
    let first = lines.next().ok_or(io::ErrorKind::UnexpectedEof)?;
    let words: Vec<_> = first.split(' ').collect();
    let mut call = Call::of(words[0], words[1]);

    let mut body = Vec::new();
    for line in lines {
        match line.split_once(": ").unwrap() {
            ("Content-Length", length) => body.resize(length.parse().unwrap(), 0),
            (name, value) => call = call.with_header(name, value),
        }
    }

    client.read_exact(&mut body)?;
    Ok((call, serde_json::from_slice(&body).unwrap_or_default()))
}

fn relay(
    mut client: StreamOwned<ServerConnection, TcpStream>,
    server: &Target,
    (words, tamper): (&str, Tamper),
) -> io::Result<()> {
    client.sock.set_nodelay(true)?;
    let (mut call, mut body) = read_request(&mut BufReader::new(&mut client))?;

    if summary(&call).is_some_and(|summary| words.split(' ').all(|word| summary.contains(word))) {
        tamper(server, &mut call.path, &mut body);
    }
    if !body.is_null() {
        call.body = Body::Json(body);
    }

    let message = server.message(&call.with_header("Connection", "close")).unwrap();
    let mut connection = server.address.connect(Timeouts::of_seconds(60)).unwrap();
    connection.write_all(&message.to_bytes(&server.address))?;
    connection.flush()?;
    io::copy(&mut connection, &mut client).map(drop)
}

/// Starts a server and a proxy that injects `fault`. Also returns a script for the checker to run
/// as its server, which prints the proxy's URL as its ready line.
fn start(folder: &Path, version: &str, fault: (&'static str, Tamper)) -> (Server, PathBuf) {
    let launch = launch(folder, Backend::Memory);
    let server = launch.flag(format!("--emulated-version={version}")).start().unwrap();

    let signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let chain = signed.cert.pem();
    let key = signed.signing_key.serialize_pem();
    let config = Arc::new(tls(chain.as_bytes(), key.as_bytes()));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let lines = format!("echo https://{}\nexec sleep 600", listener.local_addr().unwrap());

    let target = server.target().clone();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let client =
                StreamOwned::new(ServerConnection::new(Arc::clone(&config)).unwrap(), socket);
            let target = target.clone();
            std::thread::spawn(move || relay(client, &target, fault));
        }
    });
    (server, script(folder, &lines))
}

#[test]
#[ignore = "starts fifty servers"]
fn each_fault_is_found() {
    let folder = tempfile::tempdir().unwrap();
    for version in VERSIONS {
        let (server, sound) = start(folder.path(), version, ("", |_, _, _| ()));
        let (code, report) =
            conformance(&sound, &["--only", CHECK, "--kubernetes-version", version]);
        assert_eq!(code, Some(0), "{report}");
        drop(server);
        for (number, fault) in FAULTS.iter().enumerate() {
            let (_server, faulty) = start(folder.path(), version, *fault);
            assert_fails(&faulty, version, CHECK, &format!("fault {number} in {}", fault.0));
        }
    }
}
