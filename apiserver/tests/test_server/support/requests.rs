//! Requests that must succeed, at once or after a while.

use eventually::wait_for;
use http_body_util::BodyExt as _;
use serde_json::Value;

use super::Client;

impl Client {
    pub(crate) async fn call_ok(&mut self, method: &str, path: &str, object: &Value) -> Value {
        let (code, body) = self.call(method, path, object).await;
        assert!(code < 300, "{method} {path}: {body}");
        body
    }

    pub(crate) async fn create(&mut self, path: &str, object: &Value) -> Value {
        let (code, created) = self.call("POST", path, object).await;
        assert_eq!(code, 201, "{path}: {created}");
        created
    }

    pub(crate) async fn delete(&mut self, path: &str) -> Value {
        let (code, deleted) = self.call("DELETE", path, &Value::Null).await;
        assert_eq!(code, 200, "{path}: {deleted}");
        deleted
    }

    pub(crate) async fn metrics(&mut self) -> String {
        let body = self.send("GET", "/metrics", &Value::Null).await.collect().await.unwrap();
        String::from_utf8(body.to_bytes().into()).unwrap()
    }

    /// The sum of a metric's series whose labels contain all of `parts`.
    pub(crate) async fn metric(&mut self, name: &str, parts: &[&str]) -> f64 {
        let text = self.metrics().await;
        let lines = text.lines().filter_map(|line| line.strip_prefix(name));
        let lines = lines.filter(|line| {
            line.starts_with([' ', '{']) && parts.iter().all(|part| line.contains(part))
        });
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
    }
}

pub(crate) async fn wait_until_gone(client: &mut Client, path: &str) {
    wait_for_code(client, path, 404).await;
}

/// Repeats a GET until the response has this status code, and returns its body.
pub(crate) async fn wait_for_code(client: &mut Client, path: &str, code: u16) -> Value {
    wait_for(&format!("the status {code} of {path}"))
        .until_async(async || client.get(path).await, |(found, _)| *found == code)
        .await
        .1
}

/// Repeats a GET until the field at the JSON pointer has the expected value.
pub(crate) async fn wait_for_field(
    client: &mut Client,
    path: &str,
    pointer: &str,
    expected: &Value,
) {
    wait_for(&format!("{expected} at {pointer} of {path}"))
        .until_async(
            async || client.get(path).await,
            |(_, body)| body.pointer(pointer) == Some(expected),
        )
        .await;
}
