//! A test server with request helpers.

use std::io::{BufRead as _, BufReader};

use e2e::case::{Body, Call};
use e2e::fresh::Fresh;
use e2e::http::Timeouts;
use eventually::wait_for;
use serde_json::{Value, json};

pub(crate) const NAMESPACES: &str = "/api/v1/namespaces";
pub(crate) const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// How long a controller may take to react. It is shorter than their periodic passes, which would
/// otherwise hide a missed event.
pub(crate) const PROMPTLY: std::time::Duration = std::time::Duration::from_secs(20);

pub(crate) struct Running(Fresh);

impl Running {
    pub(crate) fn with(flags: &[&str]) -> Self {
        Self(Fresh::start(flags).unwrap_or_else(|why| panic!("{why}")))
    }

    pub(crate) fn call(&self, call: &Call) -> (u16, Value) {
        self.0.call(call).unwrap()
    }

    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        let (status, object) = self.call(&Call::of("GET", path));
        (status == 200).then_some(object)
    }

    pub(crate) fn create(&self, path: &str, object: Value) -> Value {
        let (status, created) = self.call(&Call::of("POST", path).with_body(Body::Json(object)));
        assert_eq!(status, 201, "{created}");
        created
    }

    /// Opens a watch and yields its events.
    pub(crate) fn watch(&self, path: &str) -> impl Iterator<Item = Value> + use<> {
        self.events(&Call::of("GET", path))
    }

    /// Like [`Self::watch`], for a request with headers.
    pub(crate) fn events(&self, watch: &Call) -> impl Iterator<Item = Value> + use<> {
        let opened = self.0.target().open(watch, Timeouts::of_seconds(20));
        let (head, body) = opened.unwrap();
        assert_eq!(head.status, 200);
        BufReader::new(body).lines().map(|line| serde_json::from_str(&line.unwrap()).unwrap())
    }

    /// Sends a JSON merge patch.
    pub(crate) fn patch(&self, path: &str, patch: Value) -> (u16, Value) {
        let call = Call::of("PATCH", path)
            .with_header("Content-Type", "application/merge-patch+json")
            .with_body(Body::Json(patch));
        self.call(&call)
    }

    /// Sends a create that must be rejected, and returns the error message.
    pub(crate) fn rejection(&self, path: &str, object: Value) -> String {
        let (status, response) = self.call(&Call::of("POST", path).with_body(Body::Json(object)));
        assert!(status >= 400, "{response}");
        response["message"].as_str().unwrap_or_default().to_owned()
    }

    pub(crate) fn delete(&self, path: &str, propagation: &str) {
        let options = Body::Json(json!({ "propagationPolicy": propagation }));
        let (status, response) = self.call(&Call::of("DELETE", path).with_body(options));
        assert_eq!(status, 200, "{response}");
    }

    /// Sends a DELETE, and returns its first warning.
    pub(crate) fn warning_of_delete(&self, path: &str) -> Option<String> {
        let response = self.0.target().call(&Call::of("DELETE", path)).unwrap();
        assert_eq!(response.head.status, 200);
        response.head.header("warning").map(str::to_owned)
    }

    /// Creates a ConfigMap with a blocking owner reference to each of `owners`.
    pub(crate) fn dependent(&self, name: &str, owners: &[&Value]) -> Value {
        let references: Vec<Value> = owners.iter().map(|owner| reference(owner)).collect();
        let metadata = json!({ "name": name, "ownerReferences": references });
        self.create(CONFIG_MAPS, json!({ "metadata": metadata }))
    }

    pub(crate) fn log_tail(&self) -> String {
        self.0.log_tail()
    }

    /// Repeats a request until its status and body are as expected, and returns them.
    #[track_caller]
    pub(crate) fn repeat(
        &self,
        call: &Call,
        is_expected: impl Fn(u16, &Value) -> bool,
    ) -> (u16, Value) {
        wait_for(&format!("the expected response to {} {}", call.method, call.path))
            .within(PROMPTLY)
            .with_log(&|| self.log_tail())
            .until(|| self.call(call), |(status, body)| is_expected(*status, body))
    }

    #[track_caller]
    pub(crate) fn wait_for_object(
        &self,
        path: &str,
        is_expected: impl Fn(&Value) -> bool,
    ) -> Value {
        self.repeat(&Call::of("GET", path), |status, object| status == 200 && is_expected(object)).1
    }

    #[track_caller]
    pub(crate) fn wait_until_found(&self, path: &str) -> Value {
        self.wait_for_object(path, |_| true)
    }

    #[track_caller]
    pub(crate) fn wait_until_not_found(&self, path: &str) {
        self.repeat(&Call::of("GET", path), |status, _| status == 404);
    }

    /// Waits until the ConfigMap `name` has been deleted.
    #[track_caller]
    pub(crate) fn wait_until_gone(&self, name: &str) {
        self.wait_until_not_found(&format!("{CONFIG_MAPS}/{name}"));
    }
}

pub(crate) fn reference(owner: &Value) -> Value {
    json!({
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": owner["metadata"]["name"],
        "uid": owner["metadata"]["uid"],
        "blockOwnerDeletion": true,
    })
}
