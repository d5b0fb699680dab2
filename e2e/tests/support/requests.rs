//! Sends requests, each on a new connection. The sender is `admin` unless a [`Call`] names another.

use e2e::case::{Body, Call};
use e2e::http::Response;
use e2e::server::Server;
use e2e::target::Target;
use eventually::wait_for;
use serde_json::Value;

pub(crate) fn json_call(method: &str, path: impl Into<String>, body: Value) -> Call {
    Call::of(method, path).with_body(Body::Json(body))
}

/// A request with a JSON body, except that a GET has no body. A PATCH is a JSON merge patch.
pub(crate) fn usual_call(method: &str, path: &str, body: Value) -> Call {
    match method {
        "GET" => Call::of(method, path),
        "PATCH" => json_call(method, path, body)
            .with_header("Content-Type", "application/merge-patch+json"),
        _ => json_call(method, path, body),
    }
}

/// [`Requests::send`] for a server that is known only by its address, such as kube-apiserver.
pub(crate) fn send(target: &Target, method: &str, path: &str, body: &Value) -> (u16, Value) {
    parsed(&target.call(&usual_call(method, path, body.clone())).unwrap())
}

fn parsed(response: &Response) -> (u16, Value) {
    let body = match std::str::from_utf8(&response.body) {
        Ok("") | Err(_) => Value::Null,
        // `Value`'s `FromStr` is compiled in serde_json, which is optimised even in a debug build.
        // The generic `from_str` would be compiled in this unoptimised crate.
        Ok(text) => text.parse::<Value>().unwrap_or_else(|_| text.into()),
    };
    (response.head.status, body)
}

/// Shorthands for requests. `call_ok`, `create` and `metrics` assert that the request succeeds.
pub(crate) trait Requests {
    fn server(&self) -> &Server;

    #[track_caller]
    fn response(&self, call: &Call) -> Response {
        self.server().target().call(call).unwrap()
    }

    fn status(&self, call: &Call) -> u16 {
        self.response(call).head.status
    }

    fn text(&self, call: &Call) -> (u16, String) {
        let response = self.response(call);
        (response.head.status, String::from_utf8_lossy(&response.body).into_owned())
    }

    /// Returns the status code and the parsed body. A body that is not JSON is returned as a JSON
    /// string, and one that is empty or not UTF-8 as null.
    fn call(&self, call: &Call) -> (u16, Value) {
        parsed(&self.response(call))
    }

    fn send(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        self.call(&usual_call(method, path, body))
    }

    fn get(&self, path: &str) -> (u16, Value) {
        self.call(&Call::of("GET", path))
    }

    /// Sends a JSON merge patch.
    fn patch(&self, path: &str, patch: Value) -> (u16, Value) {
        self.send("PATCH", path, patch)
    }

    fn delete(&self, path: &str) -> (u16, Value) {
        self.call(&Call::of("DELETE", path))
    }

    #[track_caller]
    fn call_ok(&self, method: &str, path: &str, body: Value) -> Value {
        let (status, response) = self.send(method, path, body);
        assert!((200..300).contains(&status), "{method} {path}: {response}");
        response
    }

    #[track_caller]
    fn create(&self, path: &str, object: Value) -> Value {
        let (status, created) = self.send("POST", path, object);
        assert_eq!(status, 201, "{created}");
        created
    }

    #[track_caller]
    fn metrics(&self) -> String {
        let response = self.response(&Call::of("GET", "/metrics"));
        assert_eq!(response.head.status, 200);
        String::from_utf8(response.body).unwrap()
    }

    /// The value of the first series that begins with `start`.
    fn metric(&self, start: &str) -> Option<f64> {
        let text = self.metrics();
        text.lines().find(|line| line.starts_with(start))?.rsplit(' ').next()?.parse().ok()
    }

    /// Repeats a GET until the response satisfies `is_expected`, and returns its body.
    #[track_caller]
    fn until(&self, path: &str, is_expected: impl Fn(u16, &Value) -> bool) -> Value {
        wait_for(&format!("the expected response to GET {path}"))
            .with_log(&|| self.server().log_tail())
            .until(|| self.get(path), |(status, value)| is_expected(*status, value))
            .1
    }

    #[track_caller]
    fn wait_for_status(&self, path: &str, status: u16) {
        self.until(path, |found, _| found == status);
    }
}

impl Requests for Server {
    fn server(&self) -> &Server {
        self
    }
}
