//! Watches that stay open during a measurement, and checks that the expected events arrive.

use std::io::{self, BufRead as _, BufReader, Read};
use std::ops::Range;
use std::time::Duration;

use super::{Encoding, http_2, protobuf};
use crate::case::Call;
use crate::error::Error;
use crate::harness::join;
use crate::http::Timeouts;
use crate::target::Target;

/// How long a watcher waits for its next event, which may come only at the end of a phase.
const EVENT_WAIT: Duration = Duration::from_secs(600);

/// The stack size of the thread that `receive_during` starts for each watcher that expects events.
const STACK_BYTES: usize = 256 << 10;

/// The version of HTTP. client-go uses HTTP/2, and most other clients HTTP/1.1.
#[derive(Clone, Copy)]
pub(super) enum Http {
    One,
    Two,
}

/// Finds the text by which the events of one round of patches are recognized. The text must have
/// no regex metacharacters.
pub(super) type Mark = regex::bytes::Regex;

pub(super) struct Watcher {
    body: BufReader<Box<dyn Read + Send>>,
    event: Vec<u8>,
    encoding: Encoding,
    events: usize,
}

impl Watcher {
    /// Opens a watch on a new connection. `receive_during` reads `events` events from it.
    pub(super) fn open(
        target: &Target,
        path: &str,
        encoding: Encoding,
        http: Http,
        events: usize,
    ) -> Result<Self, Error> {
        let call = Call::get(path).with_header("Accept", encoding.media_type());
        let timeouts = Timeouts { each: EVENT_WAIT, whole: None };
        let body: Box<dyn Read + Send> = match http {
            Http::One => {
                let (head, body) = target.open(&call, timeouts)?;
                let media_type = head.header("content-type").unwrap_or_default();
                if head.status != 200 || !media_type.starts_with(encoding.media_type()) {
                    return Err(Error::Http(format!("{} {media_type} for {path}", head.status)));
                }
                Box::new(body)
            }
            Http::Two => Box::new(http_2::Body::open(target, &call, timeouts)?),
        };
        Ok(Self { body: BufReader::new(body), event: Vec::new(), encoding, events })
    }

    /// Reads one event for each of `numbers`. Each event must contain `mark`.
    pub(super) fn receive(&mut self, numbers: Range<usize>, mark: &Mark) -> Result<(), Error> {
        for number in numbers {
            self.next().map_err(Error::io("reading an event"))?;
            if !mark.is_match(&self.event) {
                let event = String::from_utf8_lossy(&self.event);
                return Err(Error::Http(format!("expected event {number}, got {event:?}")));
            }
        }
        Ok(())
    }

    pub(super) fn last_event(&self) -> &[u8] {
        &self.event
    }

    pub(super) fn next(&mut self) -> io::Result<usize> {
        let event = &mut self.event;
        event.clear();
        match self.encoding {
            Encoding::Json => self.body.read_until(b'\n', event),
            Encoding::Protobuf => protobuf::read_frame(&mut self.body, event),
        }
    }
}

/// Runs `write` while the watchers read, and returns once each has all its events.
pub(super) fn receive_during(
    watchers: &mut [Watcher],
    mark: &Mark,
    write: impl FnOnce() -> Result<(), Error>,
) -> Result<(), Error> {
    std::thread::scope(|scope| {
        let mut threads = Vec::new();
        for watcher in watchers.iter_mut().filter(|watcher| watcher.events > 0) {
            let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
            let thread = thread.spawn_scoped(scope, || watcher.receive(0..watcher.events, mark));
            threads.push(thread.map_err(Error::io("starting a watcher"))?);
        }
        write()?;
        threads.into_iter().try_for_each(join)
    })
}
