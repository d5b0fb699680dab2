//! Makes a [`Mock`] a webhook or an aggregated server.

use apiserver::TestServerBuilder;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use https::testing::Mock;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::{file, kubeconfig_for};

pub(crate) const ROOT: &str = "/apis/a.example.com/v1";
pub(crate) const API_SERVICE: &str = "/apis/apiregistration.k8s.io/v1/apiservices/v1.a.example.com";

/// Adds a Service and an APIService, so that the server forwards [`ROOT`] to the mock.
pub(crate) fn aggregating(builder: TestServerBuilder, mock: &Mock) -> TestServerBuilder {
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "hook"}, "spec": {"type": "ExternalName", "externalName": "localhost"}});
    let api_service = json!({"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": "v1.a.example.com"},
        "spec": {"group": "a.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "caBundle": STANDARD.encode(&mock.certificate), "service": {"namespace": "default", "name": "hook", "port": mock.port}}});
    builder.manifest_text(service.to_string()).manifest_text(api_service.to_string())
}

pub(crate) fn kubeconfig_of(mock: &Mock) -> NamedTempFile {
    let cluster = json!({"server": mock.url("/review"), "certificate-authority-data": STANDARD.encode(&mock.certificate)});
    file(&kubeconfig_for(&cluster, &json!({"token": "server"})))
}

pub(crate) fn reviews(mock: &Mock) -> Vec<Value> {
    mock.seen.lock().iter().map(|seen| serde_json::from_str(&seen.body).unwrap()).collect()
}

pub(crate) fn client_config(mock: &Mock) -> Value {
    json!({"url": mock.url("/"), "caBundle": STANDARD.encode(&mock.certificate)})
}

pub(crate) fn request_of(body: &str) -> Value {
    serde_json::from_str::<Value>(body).unwrap()["request"].take()
}
