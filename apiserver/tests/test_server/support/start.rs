//! Starts servers in this process.

use apiserver::{TestServer, TestServerBuilder};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::Client;

/// A server with these flags, and its administrator's client.
pub(crate) async fn start(flags: &[&str]) -> (TestServer, Client) {
    start_from(TestServer::builder().flags(flags)).await
}

pub(crate) async fn start_from(builder: TestServerBuilder) -> (TestServer, Client) {
    let server = builder.start().await.unwrap();
    let admin = Client::connect(server.kubeconfig()).await;
    (server, admin)
}

pub(crate) async fn start_error(flags: &[&str]) -> String {
    TestServer::builder().flags(flags).start().await.unwrap_err().to_string()
}

pub(crate) fn on_disk(directory: &tempfile::TempDir) -> TestServerBuilder {
    TestServer::builder().flags(["--storage-backend=sled", "--data-dir"]).flag(directory.path())
}

pub(crate) async fn connect_as(server: &TestServer, user: &str, groups: &[&str]) -> Client {
    Client::connect(&server.kubeconfig_as(user, groups)).await
}

pub(crate) fn file(content: &Value) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, content.to_string()).unwrap();
    file
}

pub(crate) fn flag(name: &str, file: &NamedTempFile) -> String {
    format!("--{name}={}", file.path().display())
}
