//! Helpers for load tests: the server, its clients and its metrics.

use std::io::{BufRead as _, BufReader, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use e2e::case::Call;
use e2e::clock::now;
use e2e::http::{Connection, Response, Timeouts, read_response};
use e2e::usage;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{FLOW_SCHEMAS, Requests as _, Running, json_call};

/// The request timeout, including the time in a queue.
const REQUEST_SECONDS: u64 = 90;
/// The time limit for what normally takes milliseconds. It is shorter than the server's one-minute
/// timeouts and periodic passes, which could otherwise produce the awaited result and hide a bug.
pub(crate) const PROMPT_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether to run the full load. A binary in `APISERVER_BINARY` is assumed to be a release build.
pub(crate) fn at_full_size() -> bool {
    std::env::var_os("APISERVER_BINARY").is_some()
}

pub(crate) struct LoadedServer {
    pub(crate) server: Running,
}

impl LoadedServer {
    /// Starts a server with `AlwaysAllow`, so that any user can send load.
    pub(crate) fn start(flags: &[&str]) -> Self {
        let flags = [&["--authorization-mode=AlwaysAllow"], flags].concat();
        Self { server: Running::with(&flags) }
    }

    pub(crate) fn create(&self, path: &str, name: &str, spec: &Value) {
        let object = json!({ "metadata": { "name": name }, "spec": spec });
        self.server.create(path, object);
    }

    /// Creates a FlowSchema that routes `users` (everyone if empty) to `level`, and waits for it.
    pub(crate) fn route(&self, name: &str, users: &[&str], level: &str, precedence: u32) {
        self.create(FLOW_SCHEMAS, name, &flow_schema(users, level, precedence));
        self.wait_in_use(name);
    }

    /// Waits until a FlowSchema's `Dangling` condition is false, which shows that it is in effect.
    fn wait_in_use(&self, name: &str) {
        let get = Call::of("GET", format!("{FLOW_SCHEMAS}/{name}"));
        wait_for(&format!("{name} to be in use")).within(PROMPT_TIMEOUT).until(
            || self.server.call(&get).1,
            |schema| schema["status"]["conditions"][0]["status"] == "False",
        );
    }

    /// Opens a keep-alive connection.
    pub(crate) fn client(&self) -> Client<'_> {
        let connection = self.server.target().address.connect(timeouts()).unwrap();
        Client { loaded: self, connection: BufReader::new(connection) }
    }

    /// Waits until at least `requests` requests are queued in `level`.
    pub(crate) fn wait_for_queue(&self, level: &str, requests: f64) {
        let name = "apiserver_flowcontrol_current_inqueue_requests";
        let queued = || self.metrics().sum(name, &[("priority_level", level)]);
        wait_for(&format!("{requests} requests in the queues of {level}"))
            .until(queued, |count| *count >= requests);
    }

    pub(crate) fn metrics(&self) -> Metrics {
        Metrics(self.server.metrics())
    }

    pub(crate) fn resident_kilobytes(&self) -> u64 {
        usage::kilobytes(self.server.pid(), "VmRSS").unwrap()
    }

    /// Asserts that the server is alive, has not panicked, and has no queued or executing requests.
    pub(crate) fn assert_idle(&mut self) {
        wait_for("an idle server").within(PROMPT_TIMEOUT).until(
            || Vec::from_iter(self.metrics().busy().iter().map(ToString::to_string)),
            Vec::is_empty,
        );
        assert_eq!(self.server.wait(Duration::ZERO), None, "it has ended");
        let log = self.server.log_tail();
        assert!(!log.contains("panicked"), "{log}");
    }
}

fn timeouts() -> Timeouts {
    Timeouts::of_seconds(REQUEST_SECONDS)
}

/// A FlowSchema spec that routes all requests of `users` (everyone if empty) to `level`.
pub(crate) fn flow_schema(users: &[&str], level: &str, precedence: u32) -> Value {
    let users = if users.is_empty() { &["*"] } else { users };
    let subjects: Vec<_> =
        users.iter().map(|name| json!({ "kind": "User", "user": { "name": name } })).collect();
    json!({
        "matchingPrecedence": precedence,
        "priorityLevelConfiguration": { "name": level },
        "distinguisherMethod": { "type": "ByUser" },
        "rules": [{
            "subjects": subjects,
            "resourceRules": [{
                "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"],
                "namespaces": ["*"], "clusterScope": true,
            }],
            "nonResourceRules": [{ "verbs": ["*"], "nonResourceURLs": ["*"] }],
        }],
    })
}

/// The spec of a priority level that cannot borrow. With zero `queues` it rejects instead of
/// queuing.
pub(crate) fn level(shares: u32, queues: u32) -> Value {
    let response = if queues == 0 {
        json!({ "type": "Reject" })
    } else {
        let queuing =
            json!({ "queues": queues, "handSize": queues.min(6), "queueLengthLimit": 50 });
        json!({ "type": "Queue", "queuing": queuing })
    };
    let limited = json!({
        "nominalConcurrencyShares": shares,
        "borrowingLimitPercent": 0,
        "limitResponse": response,
    });
    json!({ "type": "Limited", "limited": limited })
}

/// A client that sends requests in sequence over one connection.
pub(crate) struct Client<'a> {
    loaded: &'a LoadedServer,
    connection: BufReader<Connection>,
}

impl Client<'_> {
    /// Sends a request without reading the response.
    pub(crate) fn send(&mut self, call: &Call) {
        let target = self.loaded.server.target();
        self.write(&target.message(call).unwrap().to_bytes(&target.address));
    }

    /// Sends a request and reads the whole response.
    pub(crate) fn call(&mut self, call: &Call) -> Response {
        self.send(call);
        read_response(&mut self.connection, &call.method).unwrap()
    }
}

/// A request that holds its seat, because the server has read its headers and waits for its body.
pub(crate) struct HeldRequest<'a, 'b> {
    client: &'a mut Client<'b>,
    body: Vec<u8>,
}

impl<'b> Client<'b> {
    /// Sends a request's headers and waits for `100 Continue`, which shows that it has a seat. If
    /// the server responds instead, returns the status code as the error.
    pub(crate) fn begin(&mut self, user: &str) -> Result<HeldRequest<'_, 'b>, u16> {
        let review = json!({
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SelfSubjectAccessReview",
            "spec": { "nonResourceAttributes": { "path": "/version", "verb": "get" } },
        });
        let path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
        let call =
            as_user(json_call("POST", path, review), user).with_header("Expect", "100-continue");

        let target = self.loaded.server.target();
        let mut head = target.message(&call).unwrap().to_bytes(&target.address);
        let end = head.windows(4).position(|part| part == b"\r\n\r\n").unwrap() + 4;
        let body = head.split_off(end);
        self.write(&head);

        if !self.connection.fill_buf().unwrap().starts_with(b"HTTP/1.1 100") {
            return Err(read_response(&mut self.connection, "POST").unwrap().head.status);
        }
        let mut line = String::new();
        while line != "\r\n" {
            line.clear();
            self.connection.read_line(&mut line).unwrap();
        }
        Ok(HeldRequest { client: self, body })
    }

    /// Sends a request that holds its seat for `service`. Returns the status code.
    pub(crate) fn call_slowly(&mut self, user: &str, service: Duration) -> u16 {
        let held = match self.begin(user) {
            Ok(held) => held,
            Err(code) => return code,
        };
        sleep_for(service);
        held.finish()
    }

    fn write(&mut self, bytes: &[u8]) {
        let connection = self.connection.get_mut();
        connection.renew(Duration::from_secs(REQUEST_SECONDS));
        connection.write_all(bytes).and_then(|()| connection.flush()).unwrap();
    }
}

impl HeldRequest<'_, '_> {
    /// Sends the body, and returns the status code.
    pub(crate) fn finish(self) -> u16 {
        self.client.write(&self.body);
        read_response(&mut self.client.connection, "POST").unwrap().head.status
    }
}

/// Makes the request impersonate the named user.
pub(crate) fn as_user(call: Call, name: &str) -> Call {
    call.with_header("Impersonate-User", name)
}

/// Repeats `call` on each of `connections` connections until `stop` is set. Returns all status
/// codes.
pub(crate) fn hammer(
    loaded: &LoadedServer,
    connections: usize,
    stop: &StopFlag,
    call: impl Fn(&mut Client<'_>) -> u16 + Sync,
) -> Vec<u16> {
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..connections)
            .map(|_| {
                scope.spawn(|| {
                    let mut client = loaded.client();
                    let mut codes = Vec::new();
                    while !stop.is_set() {
                        codes.push(call(&mut client));
                    }
                    codes
                })
            })
            .collect();
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    })
}

/// A flag that tells threads to stop. Use `at_end` to set it on a panic too, or the test would
/// hang.
#[derive(Default)]
pub(crate) struct StopFlag(AtomicBool);

impl StopFlag {
    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Returns a guard that sets the flag when it is dropped.
    pub(crate) fn at_end(&self) -> impl Drop + '_ {
        struct AtEnd<'a>(&'a StopFlag);
        impl Drop for AtEnd<'_> {
            fn drop(&mut self) {
                self.0.set();
            }
        }
        AtEnd(self)
    }
}

/// Sleeps for at least `wait`.
pub(crate) fn sleep_for(wait: Duration) {
    let begin = now();
    while begin.elapsed() < wait {
        std::thread::sleep(wait.saturating_sub(begin.elapsed()));
    }
}

/// The text of a `/metrics` response.
pub(crate) struct Metrics(String);

impl Metrics {
    /// The sum over the series of a metric with all of these labels.
    pub(crate) fn sum(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let with = |line: &&str| {
            labels.iter().all(|(label, value)| line.contains(&format!("{label}=\"{value}\"")))
        };
        let series = self.0.lines().filter_map(|line| line.strip_prefix(name));
        let series = series.filter(|rest| rest.starts_with(['{', ' '])).filter(with);
        series.filter_map(|rest| rest.rsplit_once(' ')?.1.parse::<f64>().ok()).sum()
    }

    /// The mean of a histogram.
    pub(crate) fn mean(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        let part = |part: &str| self.sum(&format!("{name}_{part}"), labels);
        part("sum") / part("count").max(1.0)
    }

    /// The gauge lines that show queued or executing requests, other than the metrics request
    /// itself.
    pub(crate) fn busy(&self) -> Vec<&str> {
        let gauges = [
            "current_inqueue_requests",
            "current_inqueue_seats",
            "current_executing_requests",
            "current_executing_seats",
        ];
        let is_busy = |line: &&str| {
            let rest = line.strip_prefix("apiserver_flowcontrol_").unwrap_or_default();
            gauges.iter().any(|gauge| rest.starts_with(gauge))
                && !line.ends_with(" 0")
                && !(rest.contains("flow_schema=\"exempt\"") && line.ends_with(" 1"))
        };
        self.0.lines().filter(is_busy).collect()
    }
}
