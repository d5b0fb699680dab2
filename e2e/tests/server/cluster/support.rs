//! Methods of `Running` that send requests and wait for controllers to act.

use std::io::{BufRead as _, BufReader};

use e2e::case::{Body, Call};
use e2e::http::Timeouts;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, Requests as _, Running, reference};

/// How long a controller may take to react. It is shorter than the interval of the controllers'
/// periodic resyncs, which would otherwise hide a missed event.
pub(crate) const PROMPTLY: std::time::Duration = std::time::Duration::from_secs(20);

impl Running {
    pub(crate) fn find(&self, path: &str) -> Option<Value> {
        let (status, object) = self.get(path);
        (status == 200).then_some(object)
    }

    /// Opens a watch and yields its events.
    pub(crate) fn watch(&self, path: &str) -> impl Iterator<Item = Value> + use<> {
        self.events(&Call::of("GET", path))
    }

    /// Like [`Self::watch`], for a request with headers.
    pub(crate) fn events(&self, watch: &Call) -> impl Iterator<Item = Value> + use<> {
        // The timeout applies to each read and not to the whole watch, because the test's own
        // writes can take long on a busy machine.
        let opened = self.target().open(watch, Timeouts { each: PROMPTLY, whole: None });
        let (head, body) = opened.unwrap();
        assert_eq!(head.status, 200);
        BufReader::new(body).lines().map(|line| serde_json::from_str(&line.unwrap()).unwrap())
    }

    /// Sends a create that must be rejected, and returns the error message.
    pub(crate) fn rejection(&self, path: &str, object: Value) -> String {
        let (status, response) = self.send("POST", path, object);
        assert!(status >= 400, "{response}");
        response["message"].as_str().unwrap_or_default().to_owned()
    }

    pub(crate) fn delete_with(&self, path: &str, propagation: &str) {
        let options = Body::Json(json!({ "propagationPolicy": propagation }));
        let (status, response) = self.call(&Call::of("DELETE", path).with_body(options));
        assert_eq!(status, 200, "{response}");
    }

    /// Sends a DELETE, and returns its first warning.
    pub(crate) fn warning_of_delete(&self, path: &str) -> Option<String> {
        let response = self.response(&Call::of("DELETE", path));
        assert_eq!(response.head.status, 200);
        response.head.header("warning").map(str::to_owned)
    }

    /// Creates a ConfigMap with a blocking owner reference to each of `owners`.
    pub(crate) fn dependent(&self, name: &str, owners: &[&Value]) -> Value {
        let references: Vec<Value> = owners.iter().map(|owner| reference(owner)).collect();
        let metadata = json!({ "name": name, "ownerReferences": references });
        self.create(CONFIG_MAPS, json!({ "metadata": metadata }))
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
