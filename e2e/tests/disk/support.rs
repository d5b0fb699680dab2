//! A server with a few ConfigMaps on disk.

use std::path::Path;

use e2e::binary;
use e2e::case::{Body, Call};
use e2e::server::{Backend, Launch, Server};
use eventually::wait_for;
use serde_json::{Value, json};

pub(crate) const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

pub(crate) fn launch(folder: &Path) -> Launch {
    let server = binary::server().unwrap_or_else(|why| panic!("{why}"));
    Launch::new(&server, folder, Backend::Sled)
}

pub(crate) fn start(launch: &Launch) -> Server {
    launch.start().unwrap_or_else(|why| panic!("{why}"))
}

pub(crate) fn call(server: &Server, call: &Call) -> (u16, Value) {
    let response = server.target().call(call).unwrap();
    let text = String::from_utf8_lossy(&response.body).into_owned();
    (response.head.status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
}

pub(crate) fn get(server: &Server, path: &str) -> (u16, Value) {
    call(server, &Call::of("GET", path))
}

pub(crate) fn create(server: &Server, name: &str, bytes: usize) -> (u16, Value) {
    let object = json!({ "metadata": { "name": name }, "data": { "filling": "x".repeat(bytes) } });
    call(server, &Call::of("POST", CONFIG_MAPS).with_body(Body::Json(object)))
}

pub(crate) fn overwrite(server: &Server, name: &str, bytes: usize) -> u16 {
    let object = json!({ "metadata": { "name": name }, "data": { "filling": "x".repeat(bytes) } });
    call(server, &Call::of("PUT", format!("{CONFIG_MAPS}/{name}")).with_body(Body::Json(object))).0
}

pub(crate) fn delete(server: &Server, name: &str) -> u16 {
    call(server, &Call::of("DELETE", format!("{CONFIG_MAPS}/{name}"))).0
}

/// The names of the ConfigMaps, except `kube-root-ca.crt`.
pub(crate) fn names(server: &Server) -> Vec<String> {
    let (status, list) = get(server, CONFIG_MAPS);
    assert_eq!(status, 200, "{list}");
    let names = list["items"].as_array().unwrap().iter().map(|it| &it["metadata"]["name"]);
    let names = names.map(|name| name.as_str().unwrap().to_owned());
    names.filter(|name| name != "kube-root-ca.crt").collect()
}

#[track_caller]
pub(crate) fn wait_for_status(server: &Server, path: &str, status: u16) {
    wait_for(&format!("the status {status} of {path}"))
        .with_log(&|| server.log_tail())
        .until(|| get(server, path), |(found, _)| *found == status);
}

#[track_caller]
pub(crate) fn until_ready(server: &Server) {
    wait_for_status(server, "/readyz", 200);
}

/// The failing checks in the response of a health endpoint.
pub(crate) fn failing(server: &Server, endpoint: &str) -> Vec<String> {
    let (_, text) = get(server, endpoint);
    let lines = text.as_str().unwrap_or_default().lines().filter(|line| line.starts_with("[-]"));
    lines.map(str::to_owned).collect()
}
