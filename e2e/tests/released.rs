//! Data that a release wrote opens whole. `data/release-0.1.0/README.md` describes the files.
//!
//! The server is the one that `$APISERVER_BINARY` names, or else it is built.

#![expect(clippy::unwrap_used, reason = "all of this is tests")]

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;

use e2e::binary;
use e2e::case::{Body, Call};
use e2e::server::{Backend, Launch, Server};
use flate2::read::GzDecoder;
use serde_json::{Value, json};

const STORE: [&str; 3] = ["data/objects/db", "data/objects/conf", "data/objects/tip"];
const PKI: [&str; 3] = ["data/pki/ca.crt", "data/pki/ca.key", "data/pki/sa.key"];
/// The revision of the store and the export.
const REVISION: u64 = 267;

fn released(name: &str) -> Vec<u8> {
    let path = binary::home().join(format!("data/release-0.1.0/{name}.gz"));
    let mut bytes = Vec::new();
    GzDecoder::new(File::open(path).unwrap()).read_to_end(&mut bytes).unwrap();
    bytes
}

/// A server whose directory holds these released files.
fn launch(directory: &Path, files: &[&str]) -> Launch {
    for name in files {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, released(name)).unwrap();
    }
    Launch::new(&binary::server().unwrap(), directory, Backend::Sled)
}

fn storage(launch: &Launch, arguments: &[&str]) -> String {
    let ended = launch.run_to_end(&[&["storage"], arguments].concat()).unwrap();
    assert!(ended.status.success(), "{ended:?}");
    ended.stdout
}

fn call(server: &Server, call: &Call) -> Value {
    serde_json::from_slice(&server.target().call(call).unwrap().body).unwrap()
}

/// Every key is there byte for byte, the objects are served as the release served them, and
/// revisions go on from the release's.
fn assert_whole(launch: &Launch) -> Server {
    assert!(storage(launch, &["check"]).ends_with("nothing is broken\n"));
    assert!(storage(launch, &["export"]).as_bytes() == released("export.jsonl"));
    let server = launch.start().unwrap();
    let responses: BTreeMap<String, Value> =
        serde_json::from_slice(&released("responses.json")).unwrap();
    assert_eq!(responses.len(), 15);
    for (path, expected) in responses {
        assert_eq!(call(&server, &Call::of("GET", &path)), expected, "{path}");
    }
    let create = Call::of("POST", "/api/v1/namespaces/shop/configmaps");
    let created =
        call(&server, &create.with_body(Body::Json(json!({ "metadata": { "name": "deleted" } }))));
    let revision: u64 = created["metadata"]["resourceVersion"].as_str().unwrap().parse().unwrap();
    assert!(revision > REVISION, "{created}");
    server
}

#[test]
fn a_data_directory_of_0_1_0_opens_whole_with_its_ca_and_tokens() {
    let directory = tempfile::tempdir().unwrap();
    let server = assert_whole(&launch(directory.path(), &[STORE, PKI].concat()));
    for name in PKI {
        assert_eq!(fs::read(directory.path().join(name)).unwrap(), released(name), "{name}");
    }
    let token = String::from_utf8(released("token")).unwrap();
    let review = Call::of("POST", "/apis/authentication.k8s.io/v1/tokenreviews");
    let review =
        call(&server, &review.with_body(Body::Json(json!({ "spec": { "token": token.trim() } }))));
    assert_eq!(review["status"]["user"]["username"], "system:serviceaccount:shop:default");
}

#[test]
fn an_export_of_0_1_0_imports_whole() {
    let directory = tempfile::tempdir().unwrap();
    let launch = launch(directory.path(), &["export.jsonl"]);
    storage(&launch, &["import", "-f", "export.jsonl"]);
    assert_whole(&launch);
}
