//! Tests that a whole server acts on its flags, runs its periodic tasks and updates its metrics.
//! The wall clock and tokio's clock are paused, so waiting is free, and a busy machine changes no
//! result.

mod audit;
mod flags;
mod metrics;
mod panics;
mod refusals;
mod simulated;
mod tasks;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use api::time::{Clock, SystemClock};
use axum::body::Body;
use http::Response;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use system::shutdown::Shutdown;
use tempfile::NamedTempFile;
use tokio::time::Instant;

use super::testing;
use crate::start::Ready;
use crate::start::load::RETRIES_MAX;

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const FLOW_SCHEMAS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas";
const LEVELS: &str = "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations";

/// A wall clock that advances with tokio's clock.
struct PausedClock {
    wall_start: SystemTime,
    start: Instant,
}

impl PausedClock {
    /// Begins at a whole second, so that timestamps are truncated in the same way in every run.
    fn new() -> Self {
        let seconds = SystemClock.timestamp().unix_seconds().unsigned_abs();
        Self {
            wall_start: SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
            start: Instant::now(),
        }
    }
}

impl Clock for PausedClock {
    fn now(&self) -> SystemTime {
        self.wall_start + self.start.elapsed()
    }
}

/// A server that is called directly, and not through a socket. Requests come from `admin`, unless
/// another user is named.
struct PausedServer {
    ready: Ready,
    shutdown: Shutdown,
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "its test needs Linux"))]
    url: String,
}

impl PausedServer {
    async fn start(flags: &[&str]) -> Self {
        let clock = Arc::new(PausedClock::new());
        let shutdown = Shutdown::default();
        let (ready, mut started) =
            testing::start_with_clock(&flags.join(" "), shutdown.clone(), clock).await;
        started.complete(RETRIES_MAX).await.unwrap();
        Self { ready, shutdown, url: started.kubeconfig.server }
    }

    /// Returns the response without reading its body.
    async fn send(&self, token: &str, method: &str, path: &str, body: &Value) -> Response<Body> {
        testing::send(&self.ready, testing::request(token, method, path, body)).await
    }

    async fn call(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let response = self.send("admin", method, path, body).await;
        let code = response.status().as_u16();
        (code, serde_json::from_str(&text(response).await).unwrap())
    }

    async fn succeed(&self, method: &str, path: &str, body: &Value) -> Value {
        let (code, response) = self.call(method, path, body).await;
        assert!(code < 300, "{method} {path}: {response}");
        response
    }

    async fn status(&self, path: &str) -> u16 {
        self.call("GET", path, &Value::Null).await.0
    }

    async fn get(&self, path: &str) -> Value {
        self.succeed("GET", path, &Value::Null).await
    }

    async fn create(&self, path: &str, object: &Value) -> Value {
        self.succeed("POST", path, object).await
    }

    async fn delete(&self, path: &str) -> Value {
        self.succeed("DELETE", path, &Value::Null).await
    }

    async fn metrics(&self) -> String {
        text(self.send("admin", "GET", "/metrics", &Value::Null).await).await
    }
}

async fn text(response: Response<Body>) -> String {
    String::from_utf8(response.into_body().collect().await.unwrap().to_bytes().into()).unwrap()
}

/// The value of the first series of the metric whose labels contain all of `parts`.
fn sample(metrics: &str, name: &str, parts: &[&str]) -> Option<f64> {
    let mut series = metrics.lines().filter_map(|line| line.strip_prefix(name));
    let found = series.find(|rest| {
        rest.starts_with([' ', '{']) && parts.iter().all(|part| rest.contains(part))
    })?;
    found.rsplit(' ').next()?.parse().ok()
}

async fn sleep_seconds(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

fn file(content: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    file
}

fn flag(name: &str, file: &NamedTempFile) -> String {
    format!("--{name}={}", file.path().display())
}

fn named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

/// An empty `node` leaves the pod unscheduled.
fn pod(name: &str, node: &str) -> Value {
    json!({"metadata": {"name": name},
        "spec": {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}})
}
