//! Helpers that write and list ConfigMaps, and read the server's health checks.

use e2e::server::Server;
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Requests as _};

pub(crate) fn create(server: &Server, name: &str, bytes: usize) -> (u16, Value) {
    let object = json!({ "metadata": { "name": name }, "data": { "filling": "x".repeat(bytes) } });
    server.send("POST", CONFIG_MAPS, object)
}

pub(crate) fn overwrite(server: &Server, name: &str, bytes: usize) -> u16 {
    let object = json!({ "metadata": { "name": name }, "data": { "filling": "x".repeat(bytes) } });
    server.send("PUT", &format!("{CONFIG_MAPS}/{name}"), object).0
}

pub(crate) fn delete(server: &Server, name: &str) -> u16 {
    server.delete(&format!("{CONFIG_MAPS}/{name}")).0
}

/// The names of the ConfigMaps, except `kube-root-ca.crt`.
pub(crate) fn names(server: &Server) -> Vec<String> {
    let (status, list) = server.get(CONFIG_MAPS);
    assert_eq!(status, 200, "{list}");
    let names = list["items"].as_array().unwrap().iter().map(|it| &it["metadata"]["name"]);
    let names = names.map(|name| name.as_str().unwrap().to_owned());
    names.filter(|name| name != "kube-root-ca.crt").collect()
}

#[track_caller]
pub(crate) fn wait_until_ready(server: &Server) {
    server.wait_for_status("/readyz", 200);
}

/// The failing checks in the response of a health endpoint.
pub(crate) fn failing(server: &Server, endpoint: &str) -> Vec<String> {
    let (_, text) = server.get(endpoint);
    let lines = text.as_str().unwrap_or_default().lines().filter(|line| line.starts_with("[-]"));
    lines.map(str::to_owned).collect()
}
