//! One user's connection to one replica. It decides which errors a correct server may return.

use std::io::{ErrorKind, Read};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::configuration::ADMIN;
use super::connections::Connections;
use super::control::{SuspectWait, WaitAllowance};
use super::findings::Property;
use super::stage::{LATE_COMMIT, Shared};
use super::tally::Count;
use super::throttling::ThrottlingCause;
use crate::case::{Body, Call};
use crate::client::Client;
use crate::clock::{Deadline, now};
use crate::error::Error;
use crate::harness::{APPLY_PATCH, MERGE_PATCH};
use crate::http::{Head, Response, Timeouts};
use crate::target::{Target, send};

/// How long to wait for something that a correct server does even on a very busy machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(120);
/// A request that has taken this long may have met the server's request timeout.
const TIMED_OUT: Duration = Duration::from_secs(50);
/// The limit for a request that timed out, or that got a 429 while waiting for changed rules.
/// If it took longer than this, that is a violation, unless a failure was injected meanwhile.
const HANG: WaitAllowance = WaitAllowance { fixed: Duration::from_secs(20), work: 1_000 };
/// The server may reject a body above this size without reading it, and then closes an HTTP/1.1
/// connection.
const DRAINED_BYTES: usize = 200_000;
const REQUESTS_PER_CONNECTION: u32 = 100;
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(30);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);
const SLOW_READER_PAUSES: usize = 8;
const STREAM_TIMEOUTS: Timeouts = Timeouts { each: Duration::from_secs(60), whole: None };

/// Why a request did not get an expected response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestFailure {
    /// It had no effect: it was not sent, or it got a 429 or (on etcd) a 503 with `Retry-After`. A
    /// list that got a 410 also counts as rejected.
    Rejected,
    /// It may or may not have had its effect.
    Unknown,
    /// The response is wrong, which has been reported.
    Wrong,
}

struct Connection {
    client: Client,
    epoch: u64,
    opened: Instant,
    requests: u32,
}

pub(super) struct Session<'a> {
    pub(super) shared: &'a Shared,
    pub(super) user: &'static str,
    pub(super) replica: usize,
    connection: Option<Connection>,
}

impl<'a> Session<'a> {
    pub(super) fn new(shared: &'a Shared, user: &'static str, replica: usize) -> Self {
        Self { shared, user, replica, connection: None }
    }

    pub(super) fn admin(shared: &'a Shared) -> Self {
        Self::new(shared, ADMIN, 0)
    }

    pub(super) fn move_to(&mut self, replica: usize) {
        *self = Self::new(self.shared, self.user, replica);
    }

    /// Describes a request, for the report of a violation.
    pub(super) fn describe(&self, call: &Call) -> String {
        format!("{} {} as {} on replica {}", call.method, call.path, self.user, self.replica)
    }

    /// Sends a request whose response must have one of the `expected` status codes.
    pub(super) fn send(
        &mut self,
        call: &Call,
        expected: &[u16],
    ) -> Result<Response, RequestFailure> {
        if Connections::latency(self).is_some() {
            return self.send_and_read(call, expected, 0);
        }

        let epoch = self.shared.addresses.epoch();
        let begin = now();
        let kept = self.connection.take().filter(|it| {
            it.epoch == epoch
                && it.requests < REQUESTS_PER_CONNECTION
                && it.opened.elapsed() < CONNECTION_AGE_MAX
        });

        let connect = || {
            let client = Client::connect(&self.target()?);
            let client =
                client.map_err(|why| self.judge_broken_connection(call, &why, epoch, begin))?;
            Ok::<_, RequestFailure>(Connection { client, epoch, opened: begin, requests: 0 })
        };
        let mut connection = kept.map_or_else(connect, Ok)?;

        connection.requests += 1;
        let response = connection.client.call(&self.as_user(call));
        let response =
            response.map_err(|why| self.judge_broken_connection(call, &why, epoch, begin))?;
        if response.head.header("connection") != Some("close") {
            self.connection = Some(connection);
        }

        self.shared.tally.record_response(begin.elapsed());
        self.judge(call, &response.head, &response.body, expected, (epoch, begin))?;
        Ok(response)
    }

    /// Like [`Self::send`], but pauses while it reads the beginning of the response.
    pub(super) fn send_and_read_slowly(
        &self,
        call: &Call,
        expected: &[u16],
    ) -> Result<Response, RequestFailure> {
        self.send_and_read(call, expected, SLOW_READER_PAUSES)
    }

    fn send_and_read(
        &self,
        call: &Call,
        expected: &[u16],
        pauses: usize,
    ) -> Result<Response, RequestFailure> {
        let epoch = self.shared.addresses.epoch();
        let begin = now();
        let (head, mut stream) = self.open(call, expected)?;

        let mut body = Vec::new();
        let mut read = || {
            for _ in 0..pauses {
                std::thread::sleep(Duration::from_millis(150));
                stream.by_ref().take(50_000).read_to_end(&mut body)?;
            }
            stream.read_to_end(&mut body)
        };
        read().map_err(|why| {
            self.judge_broken_connection(call, &Error::io("reading")(why), epoch, begin)
        })?;
        Ok(Response { head, body })
    }

    /// Like [`Self::send`], but the caller reads the body. On HTTP/1.1 it opens a connection.
    pub(super) fn open(
        &self,
        call: &Call,
        expected: &[u16],
    ) -> Result<(Head, Box<dyn Read>), RequestFailure> {
        let epoch = self.shared.addresses.epoch();
        let begin = now();
        let target = self.target()?;
        let user_call = self.as_user(call);

        let open = || -> Result<(Head, Box<dyn Read>), Error> {
            if Connections::latency(self).is_none() {
                let (head, body) = target.open(&user_call, STREAM_TIMEOUTS)?;
                return Ok((head, Box::new(body)));
            }
            let connection = self.shared.connections.of(self, &target.address, epoch)?;
            let opened = connection.open(target.message(&user_call)?);
            let (head, body) = opened.map_err(Error::io("HTTP/2"))?;
            Ok((head, body))
        };

        let (head, mut stream) =
            open().map_err(|why| self.judge_broken_connection(call, &why, epoch, begin))?;
        let mut body = Vec::new();
        if !expected.contains(&head.status) {
            let _partial = stream.read_to_end(&mut body);
        }
        self.judge(call, &head, &body, expected, (epoch, begin)).map(|()| (head, stream))
    }

    /// Sends a request without its last `missing` bytes, and closes the connection after `wait`.
    pub(super) fn send_and_disconnect(&self, call: &Call, missing: usize, wait: Duration) {
        let attempt = |target: Target| {
            let bytes = target.message(&self.as_user(call))?.to_bytes(&target.address);
            let mut connection = target.address.connect(STREAM_TIMEOUTS)?;
            send(&mut connection, &bytes[..bytes.len() - missing])?;
            std::thread::sleep(wait);
            Ok::<_, Error>(())
        };
        let _outcome = self.target().map(attempt);
    }

    /// Repeats an idempotent request until it gets an expected response. Fails after a wrong
    /// response, or when `Shared::retry` gives up.
    pub(super) fn insist(&mut self, call: &Call, expected: &[u16]) -> Result<Response, Error> {
        let shared = self.shared;
        let mut late_commit = None;
        // An outer `Err` is retried, and an inner `Err` is final.
        let outcome = shared.retry(|| {
            let begin = now();
            match self.send(call, expected) {
                Err(RequestFailure::Unknown)
                    if call.method != "GET" && shared.has_timeout_since(begin) =>
                {
                    late_commit = Some(Deadline::after(LATE_COMMIT));
                    Err(())
                }
                Err(RequestFailure::Rejected | RequestFailure::Unknown) => Err(()),
                outcome => Ok(outcome),
            }
        });
        // An attempt that has timed out could still be stored, and undo the caller's next write.
        if let Some(deadline) = late_commit {
            std::thread::sleep(deadline.left());
        }
        let response = outcome.ok().and_then(Result::ok);
        response.ok_or_else(|| Error::Http(format!("{} fails", self.describe(call))))
    }

    fn as_user(&self, call: &Call) -> Call {
        call.clone().by(self.user)
    }

    fn target(&self) -> Result<Target, RequestFailure> {
        self.shared
            .addresses
            .target(self.replica)
            .ok_or_else(|| self.excuse(RequestFailure::Rejected))
    }

    fn judge(
        &self,
        call: &Call,
        head: &Head,
        body: &[u8],
        expected: &[u16],
        (epoch, begin): (u64, Instant),
    ) -> Result<(), RequestFailure> {
        if expected.contains(&head.status) {
            return Ok(());
        }

        let text = String::from_utf8_lossy(body);
        let is_on_etcd = self.shared.scenario.setup.is_on_etcd();
        Err(match head.status {
            429 if head.header("retry-after").is_some() => {
                match ThrottlingCause::of(&text, begin.elapsed()) {
                    None if self.shared.scenario.has_control => {
                        let example = format!(
                            "{}, after {:.2?}: {text}",
                            self.describe(call),
                            begin.elapsed()
                        );
                        self.shared.report(Property::Throttled, "too early or unknown", example);
                    }
                    Some(ThrottlingCause::Rules) => {
                        self.suspect_hang("a wait for rules", call, epoch, begin);
                    }
                    _ => {}
                }
                self.excuse(RequestFailure::Rejected)
            }
            504 => self.excuse_timeout(call, epoch, begin),
            // On a busy machine etcd is slow, or a replica falls behind etcd. With `Retry-After`,
            // the server promises that etcd has not received the write.
            503 if is_on_etcd && head.header("retry-after").is_some() => {
                self.excuse(RequestFailure::Rejected)
            }
            503 if is_on_etcd => self.excuse_timeout(call, epoch, begin),
            500 if is_on_etcd && text.contains("etcdserver: request timed out") => {
                self.excuse_timeout(call, epoch, begin)
            }
            status => {
                let example = format!("{}: {text}", self.describe(call));
                self.shared.report(Property::Responds, format!("status {status}"), example);
                std::thread::sleep(PAUSE_AFTER_FAILURE);
                RequestFailure::Wrong
            }
        })
    }

    fn judge_broken_connection(
        &self,
        call: &Call,
        why: &Error,
        epoch: u64,
        begin: Instant,
    ) -> RequestFailure {
        let is_large = matches!(&call.body, Body::Bytes(bytes) if bytes.len() > DRAINED_BYTES)
            && Connections::latency(self).is_none();
        if begin.elapsed() > TIMED_OUT {
            return self.excuse_timeout(call, epoch, begin);
        }
        let is_refused = matches!(why, Error::Io { source, .. } if source.kind() == ErrorKind::ConnectionRefused);
        if (is_refused || !is_large) && !self.shared.addresses.has_failed_since(epoch) {
            if is_refused {
                self.shared.addresses.forget(self.replica);
            }
            let example = format!("{}: {why}", self.describe(call));
            self.shared.report(Property::Responds, "a broken connection", example);
        }
        self.excuse(RequestFailure::Unknown)
    }

    fn excuse_timeout(&self, call: &Call, epoch: u64, begin: Instant) -> RequestFailure {
        if call.method != "GET" {
            *self.shared.last_timeout.lock() = Some(now());
        }
        self.suspect_hang("a timeout", call, epoch, begin);
        self.excuse(RequestFailure::Unknown)
    }

    fn suspect_hang(&self, subject: &str, call: &Call, epoch: u64, begin: Instant) {
        if !self.shared.addresses.has_failed_since(epoch) {
            let waited = begin.elapsed();
            self.shared.suspects.lock().push(SuspectWait {
                property: Property::Responds,
                subject: subject.to_owned(),
                example: format!("{}: it failed after {waited:.2?}", self.describe(call)),
                begin,
                waited,
                allowance: HANG,
            });
        }
    }

    fn excuse(&self, failed: RequestFailure) -> RequestFailure {
        self.shared.tally.add(Count::Excused, 1);
        std::thread::sleep(PAUSE_AFTER_FAILURE);
        failed
    }
}

/// Builds a request with a JSON body. It serializes with `Display`, which unlike serde_json's
/// generic functions is optimised in a debug build too.
pub(super) fn with_json(
    method: &str,
    path: impl Into<String>,
    media_type: &str,
    body: &Value,
) -> Call {
    let body = Body::Bytes(body.to_string().into_bytes());
    Call::of(method, path).with_header("Content-Type", media_type).with_body(body)
}

pub(super) fn post(path: impl Into<String>, object: &Value) -> Call {
    with_json("POST", path, "application/json", object)
}

pub(super) fn merge_patch(path: impl Into<String>, patch: &Value) -> Call {
    with_json("PATCH", path, MERGE_PATCH, patch)
}

pub(super) fn apply(object: &Value) -> Call {
    let path = format!("{}?fieldManager=robustness&force=true", path_of(object));
    with_json("PATCH", path, APPLY_PATCH, object)
}

/// The URL path of the collection to which a manifest belongs.
pub(super) fn collection_of(object: &Value) -> String {
    let version = object["apiVersion"].as_str().unwrap_or_default();
    let prefix = if version == "v1" { "api" } else { "apis" };
    let namespace = object["metadata"]["namespace"].as_str();
    let namespace = namespace.map(|name| format!("/namespaces/{name}")).unwrap_or_default();
    let kind = object["kind"].as_str().unwrap_or_default().to_lowercase();
    let stem = kind.strip_suffix('y').map_or_else(|| kind.clone(), |stem| format!("{stem}ie"));
    format!("/{prefix}/{version}{namespace}/{stem}s")
}

pub(super) fn path_of(object: &Value) -> String {
    format!("{}/{}", collection_of(object), object["metadata"]["name"].as_str().unwrap_or_default())
}
