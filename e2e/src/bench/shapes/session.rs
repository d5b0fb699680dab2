//! A client that sends one request at a time. It checks every status code, and discards response
//! bodies unless it is asked to check them or needs them for its next request.

use std::io::{self, Read};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use flate2::read::MultiGzDecoder;
use regex::bytes::Regex;
use serde_json::{Value, json};

use super::form::{Form, JSON, pattern};
use super::wire::{Stream, Wire, is_compressed};
use crate::bench::common::version;
use crate::case::{Body, Call, Sender};
use crate::error::Error;
use crate::harness::{APPLY_PATCH, MERGE_PATCH};
use crate::http::{BodyReader, Head, Multiplexed, Response};
use crate::target::Target;

/// The size of kubectl's pages.
pub(super) const PAGE: usize = 500;

/// How much of a discarded body is kept: enough for an error's message or a continue token.
const START_BYTES: u64 = 2 << 10;

static TURN: LazyLock<Regex> = LazyLock::new(|| pattern("turn-[0-9]{9}"));
static INITIAL_EVENTS_END: LazyLock<Regex> = LazyLock::new(|| pattern("initial-events-end"));
static CONTINUE: LazyLock<Regex> = LazyLock::new(|| pattern(r#""continue":"([^"]+)""#));

/// A new text on each call, so that no write is a no-op. All have the same length, so one can
/// replace another in encoded protobuf.
pub(super) fn unique_marker() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("turn-{:09}", NEXT.fetch_add(1, Ordering::Relaxed))
}

pub(super) struct Session {
    /// Selects the session's object, so that concurrent sessions can write to different ones.
    pub(super) number: usize,
    /// Whether the bodies of reads are decompressed and checked.
    pub(super) checks_bodies: bool,
    /// How long the client waits between a response's headers and its body.
    pub(super) read_delay: Duration,
    /// What a shape remembers between its requests, such as an object or a token.
    pub(super) remembered: Option<Vec<u8>>,
    target: Target,
    user: Sender,
    uses_http_2: bool,
    /// The open connection, in one of the two protocols.
    wire: Option<Wire>,
    multiplexed: Option<Multiplexed>,
    watches: Vec<Stream>,
}

impl Session {
    pub(super) fn new(target: &Target, user: &str, number: usize) -> Self {
        Self {
            number,
            checks_bodies: false,
            read_delay: Duration::ZERO,
            remembered: None,
            target: target.clone(),
            user: Sender::Named(user.to_owned()),
            uses_http_2: false,
            wire: None,
            multiplexed: None,
            watches: Vec::new(),
        }
    }

    pub(super) fn over_http_2(self) -> Self {
        Self { uses_http_2: true, ..self }
    }

    /// Closes the connection, so that the next request opens a new one.
    pub(super) fn disconnect(&mut self) {
        self.wire = None;
        self.multiplexed = None;
    }

    /// Sends a request that must succeed, and discards the response's body.
    pub(super) fn send(&mut self, call: Call) -> Result<Head, Error> {
        self.exchange(call, START_BYTES).map(|response| response.head)
    }

    /// Sends a request that must succeed, and returns the decompressed response.
    pub(super) fn fetch(&mut self, call: Call) -> Result<Response, Error> {
        let mut response = self.exchange(call, u64::MAX)?;
        if is_compressed(&response.head) {
            response.body = decompress(&response.body, u64::MAX)?;
        }
        Ok(response)
    }

    pub(super) fn fetch_json(&mut self, call: Call) -> Result<Value, Error> {
        serde_json::from_slice(&self.fetch(call)?.body).map_err(|why| Error::Http(why.to_string()))
    }

    /// Sends a request whose response has `form` and names `objects` stored objects.
    pub(super) fn read(&mut self, call: Call, form: Form, objects: usize) -> Result<(), Error> {
        if !self.checks_bodies {
            return self.send(call).map(drop);
        }
        form.check(&self.fetch(call)?, objects)
    }

    /// Lists a built-in resource in JSON page by page.
    pub(super) fn read_pages(
        &mut self,
        path: &str,
        form: Form,
        objects: usize,
    ) -> Result<(), Error> {
        let mut query = String::new();
        for first in (0..objects).step_by(PAGE) {
            let call = form.request("GET", &format!("{path}?limit={PAGE}{query}"));
            let start = if self.checks_bodies {
                let response = self.fetch(call)?;
                form.check(&response, PAGE.min(objects - first))?;
                response.body
            } else {
                let Response { head, body } = self.exchange(call, START_BYTES)?;
                if is_compressed(&head) { decompress(&body, START_BYTES / 2)? } else { body }
            };

            if first + PAGE < objects {
                let missing = || Error::Http(format!("no continue token for {path}"));
                let token = CONTINUE.captures(&start).ok_or_else(missing)?;
                query = format!("&continue={}", String::from_utf8_lossy(&token[1]));
            }
        }
        Ok(())
    }

    /// Reads a streaming list up to the end of its initial events. With HTTP/1.1 that takes a new
    /// connection.
    pub(super) fn stream(&mut self, path: &str, form: Form, objects: usize) -> Result<(), Error> {
        let query = "allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan\
                     &sendInitialEvents=true&watch=true";
        let (head, mut stream) = self.open_watch(&format!("{path}?{query}"), form)?;
        std::thread::sleep(self.read_delay);
        if !self.checks_bodies {
            return stream.find(&INITIAL_EVENTS_END, |_| ()).map(drop);
        }
        let mut events = Vec::new();
        stream.find(&INITIAL_EVENTS_END, |bytes| events.extend_from_slice(bytes))?;
        form.check(&Response { head, body: events }, objects)
    }

    pub(super) fn write(
        &mut self,
        method: &str,
        path: &str,
        media_type: &str,
        body: String,
    ) -> Result<(), Error> {
        let call = JSON.gzip().request(method, path).with_header("Content-Type", media_type);
        self.send(call.with_body(Body::Text(body))).map(drop)
    }

    pub(super) fn create(&mut self, path: &str, object: &Value) -> Result<(), Error> {
        self.write("POST", path, JSON.media_type, object.to_string())
    }

    pub(super) fn delete(&mut self, path: &str) -> Result<(), Error> {
        self.send(JSON.gzip().request("DELETE", path)).map(drop)
    }

    /// A server-side apply.
    pub(super) fn apply(&mut self, path: &str, body: String) -> Result<(), Error> {
        let path = format!("{path}?fieldManager=bench&fieldValidation=Strict&force=true");
        self.write("PATCH", &path, APPLY_PATCH, body)
    }

    /// Sets a label of the object at `path` to a new [`unique_marker`], and returns the marker.
    pub(super) fn label(&mut self, path: &str) -> Result<String, Error> {
        let turn = unique_marker();
        let patch = json!({ "metadata": { "labels": { "turn": turn } } });
        self.write("PATCH", path, MERGE_PATCH, patch.to_string()).map(|()| turn)
    }

    /// Replaces the [`unique_marker`] in an object with a new one, by a PUT. The object is read
    /// first, unless it is remembered from the last update.
    pub(super) fn update(&mut self, path: &str, form: Form) -> Result<(), Error> {
        let old = match self.remembered.take() {
            Some(object) => object,
            None => self.fetch(form.request("GET", path))?.body,
        };
        let new = TURN.replace_all(&old, unique_marker().as_bytes()).into_owned();
        if new == old {
            return Err(Error::Http(format!("an update of {path} would change nothing")));
        }
        let call = form.request("PUT", path).with_header("Content-Type", form.media_type);
        self.remembered = Some(self.fetch(call.with_body(Body::Bytes(new)))?.body);
        Ok(())
    }

    /// Opens `count` watches from the current resourceVersion, unless the session has them already.
    /// Each stands for another client, so it has a connection of its own.
    pub(super) fn keep_watching(
        &mut self,
        path: &str,
        form: Form,
        count: usize,
    ) -> Result<(), Error> {
        if self.watches.is_empty() {
            let list = self.fetch_json(JSON.request("GET", &format!("{path}?limit=1")))?;
            let now = version(&list).unwrap_or_default();
            let path = format!("{path}?resourceVersion={now}&watch=true");
            let watches = (0..count).map(|_| {
                self.disconnect();
                Ok(self.open_watch(&path, form)?.1)
            });
            self.watches = watches.collect::<Result<_, Error>>()?;
            self.disconnect();
        }
        Ok(())
    }

    /// Reads each watch's next event, which must contain `turn`.
    pub(super) fn receive(&mut self, turn: &str) -> Result<(), Error> {
        for watch in &mut self.watches {
            if watch.find(&TURN, |_| ())? != turn.as_bytes() {
                return Err(Error::Http(format!("a watch got another event than that of {turn}")));
            }
        }
        Ok(())
    }

    fn open_watch(&mut self, path: &str, form: Form) -> Result<(Head, Stream), Error> {
        let call = form.request("GET", path).sent_by(self.user.clone());
        let (head, body) = if self.uses_http_2 {
            self.open_http_2(&call)?
        } else {
            let mut wire = Wire::connect(&self.target)?;
            let head = wire.request(&self.target, &call)?;
            let body: Box<dyn Read + Send> = Box::new(BodyReader::new(wire, &head, "GET")?);
            (head, body)
        };

        let media_type = head.header("content-type").unwrap_or_default();
        if head.status != 200 || !media_type.starts_with(form.media_type) {
            return Err(Error::Http(format!("{} {media_type} for {path}", head.status)));
        }
        let stream = Stream::new(body, &head);
        Ok((head, stream))
    }

    fn open_http_2(&mut self, call: &Call) -> Result<(Head, Box<dyn Read + Send>), Error> {
        let connect = || Multiplexed::connect(&self.target.address, Duration::ZERO);
        let connection = self.multiplexed.take().map_or_else(connect, Ok);
        let connection = self.multiplexed.insert(connection.map_err(Error::io("connecting"))?);
        connection.open(self.target.message(call)?).map_err(Error::io("sending"))
    }

    /// Reads a whole body, and returns its first `kept_bytes`.
    fn read_body(&self, mut reader: impl Read, kept_bytes: u64) -> Result<Vec<u8>, Error> {
        std::thread::sleep(self.read_delay);
        let mut body = Vec::new();
        let failed = Error::io("reading a body");
        reader.by_ref().take(kept_bytes).read_to_end(&mut body).map_err(&failed)?;
        io::copy(&mut reader, &mut io::sink()).map_err(&failed)?;
        Ok(body)
    }

    /// Reads the whole response, and keeps the first `kept_bytes` of its body.
    fn exchange(&mut self, call: Call, kept_bytes: u64) -> Result<Response, Error> {
        let call = call.sent_by(self.user.clone());
        let (head, body) = if self.uses_http_2 {
            let (head, reader) = self.open_http_2(&call)?;
            (head, self.read_body(reader, kept_bytes)?)
        } else {
            let mut wire = self.wire.take().map_or_else(|| Wire::connect(&self.target), Ok)?;
            let head = wire.request(&self.target, &call)?;
            let body =
                self.read_body(BodyReader::new(&mut wire, &head, &call.method)?, kept_bytes)?;
            if head.header("connection") != Some("close") {
                self.wire = Some(wire);
            }
            (head, body)
        };

        if !(200..300).contains(&head.status) {
            let start = String::from_utf8_lossy(&body[..body.len().min(400)]);
            let Call { method, path, .. } = call;
            return Err(Error::Http(format!(
                "{} for {method} {path:.200}: {start:?}",
                head.status
            )));
        }
        Ok(Response { head, body })
    }
}

fn decompress(compressed: &[u8], most_bytes: u64) -> Result<Vec<u8>, Error> {
    let mut plain = Vec::new();
    let read = MultiGzDecoder::new(compressed).take(most_bytes).read_to_end(&mut plain);
    read.map(|_| plain).map_err(Error::io("decompressing a body"))
}
