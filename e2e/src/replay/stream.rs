//! Open watches and pending GETs. A thread reads each one, and steps collect what it has received.

use std::io::{BufRead as _, BufReader, ErrorKind, Read as _};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::case::Call;
use crate::clock::Deadline;
use crate::error::Error;
use crate::http::{BodyReader, Connection, Head, Timeouts, read_head};
use crate::target::{Target, send};

const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// The default wait for the response headers.
const SETTLE: Duration = Duration::from_millis(400);

/// A short pause after the headers, for data that is in flight.
const GRACE: Duration = Duration::from_millis(100);

/// After the expected events, how long to wait for unexpected ones.
const STRAY_EVENTS: Duration = Duration::from_millis(150);

/// A stream ends if it buffers more events than this.
const MAX_LINES: usize = 100_000;

/// At most this many bytes are read as one line.
const MAX_LINE_BYTES: u64 = 64 << 20;

#[derive(Default)]
struct StreamState {
    head: Option<Head>,
    lines: Vec<Vec<u8>>,
    ended: bool,
}

#[derive(Default)]
struct SharedStreamState {
    state: Mutex<StreamState>,
    changed: Condvar,
}

impl SharedStreamState {
    fn change(&self, change: impl FnOnce(&mut StreamState)) {
        change(&mut self.state.lock());
        self.changed.notify_all();
    }

    /// Waits up to `wait` for the state to satisfy `holds`, and returns whether it does.
    fn wait(&self, wait: Duration, holds: impl Fn(&StreamState) -> bool) -> bool {
        let deadline = Deadline::after(wait);
        let mut state = self.state.lock();
        while !holds(&state) && !deadline.passed() {
            let _timed_out = self.changed.wait_for(&mut state, deadline.left());
        }
        holds(&state)
    }
}

/// An open stream. Dropping it closes the connection.
pub(super) struct Stream {
    shared: Arc<SharedStreamState>,
    socket: TcpStream,
    reader: Option<JoinHandle<()>>,
}

impl Stream {
    /// Sends the request, and waits up to `settle` for the response headers.
    pub(super) fn open(
        target: &Target,
        call: &Call,
        settle: Option<Duration>,
    ) -> Result<Self, Error> {
        let message = target.message(call)?;
        let timeouts = Timeouts { each: READ_TIMEOUT, whole: None };
        let mut connection = target.address.connect(timeouts)?;
        send(&mut connection, &message.to_bytes(&target.address))?;

        let socket = connection.socket().try_clone().map_err(Error::io("opening a stream"))?;
        let shared = Arc::new(SharedStreamState::default());
        let reader = std::thread::spawn({
            let shared = Arc::clone(&shared);
            move || {
                // A read error also ends the stream, and the lines so far are still compared. The
                // exception is a timeout, after which the server still has the stream open.
                if !read(connection, &shared).is_err_and(|error| is_timeout(&error)) {
                    shared.change(|state| state.ended = true);
                }
            }
        });

        let stream = Self { shared, socket, reader: Some(reader) };
        let settle = settle.unwrap_or(SETTLE);
        stream.shared.wait(settle, |state| state.head.is_some());
        std::thread::sleep(GRACE.min(settle));
        Ok(stream)
    }

    /// The response's status and headers, if they have arrived.
    pub(super) fn head(&self) -> Option<Head> {
        self.shared.state.lock().head.clone()
    }

    /// Waits until there are `count` lines, the stream ends or `wait` elapses, then takes all
    /// lines.
    pub(super) fn collect(&self, count: Option<usize>, wait: Duration) -> Vec<Vec<u8>> {
        let enough = |state: &StreamState| count.is_some_and(|count| state.lines.len() >= count);
        self.shared.wait(wait, |state| state.ended || enough(state));
        if count.is_some() {
            std::thread::sleep(STRAY_EVENTS);
        }
        std::mem::take(&mut self.shared.state.lock().lines)
    }

    /// Whether the server ends the stream within `wait`.
    pub(super) fn ends_within(&self, wait: Duration) -> bool {
        self.shared.wait(wait, |state| state.ended)
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        // Fails if the server has already closed the connection.
        let _closed = self.socket.shutdown(Shutdown::Both);
        if let Some(reader) = self.reader.take() {
            // A panic in the reader is ignored; it only has to have ended.
            let _joined = reader.join();
        }
    }
}

fn is_timeout(error: &Error) -> bool {
    let Error::Io { source, .. } = error else { return false };
    matches!(source.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock)
}

fn read(connection: Connection, shared: &SharedStreamState) -> Result<(), Error> {
    let mut from = BufReader::new(connection);
    let head = read_head(&mut from)?;
    let streams = head.status == 200;
    let body = BodyReader::new(from, &head, "GET")?;
    shared.change(|state| state.head = Some(head));

    let mut body = BufReader::new(body);
    if !streams {
        let mut whole = Vec::new();
        body.take(MAX_LINE_BYTES).read_to_end(&mut whole).map_err(Error::io("reading"))?;
        shared.change(|state| state.lines.push(whole));
        return Ok(());
    }

    loop {
        let mut line = Vec::new();
        let read = (&mut body).take(MAX_LINE_BYTES).read_until(b'\n', &mut line);
        if read.map_err(Error::io("reading a stream"))? == 0 {
            return Ok(());
        }
        if !line.trim_ascii().is_empty() {
            shared.change(|state| state.lines.push(line));
        }
        if shared.state.lock().lines.len() > MAX_LINES {
            return Err(Error::Http("too many uncollected events".to_owned()));
        }
    }
}
