//! Drives many connections from one thread, with one request in flight on each. Client and server
//! share the machine, so the client must be cheap: no thread wakes per response, and responses are
//! parsed only enough to count them.

use std::io::Write as _;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::clock::now;
use crate::error::Error;
use crate::http::{Connection, Timeouts, answered};
use crate::os::{PollFd, PollFlags, Timespec, poll};
use crate::target::Target;

/// The run fails if no response arrives for this many seconds.
const TIMEOUT_SECONDS: u64 = 60;

const READ_BYTES: usize = 64 << 10;

pub(super) trait RequestSource {
    /// Puts the next serialized request into `bytes`, which still holds the connection's previous
    /// one. `time` is the current time. Returns false if there are no more requests.
    fn next(&mut self, bytes: &mut Vec<u8>, time: Instant) -> Result<bool, Error>;
}

/// One connection and its in-flight request.
pub(super) struct Lane {
    connection: Connection,
    request: Vec<u8>,
    begin: Instant,
    received: Vec<u8>,
    active: bool,
}

/// Opens the connections in advance, so that handshakes are not measured.
pub(super) fn open(target: &Target, connections: usize) -> Result<Vec<Lane>, Error> {
    (0..connections).map(|_| Lane::open(target)).collect()
}

/// Sends all requests of `source` and returns their latencies. Every response must have the status
/// `expected`.
pub(super) fn run(
    lanes: &mut [Lane],
    expected: u16,
    source: &mut impl RequestSource,
) -> Result<Vec<Duration>, Error> {
    let mut sockets: Vec<TcpStream> = Vec::with_capacity(lanes.len());
    for lane in &mut *lanes {
        lane.send(source)?;
        let socket = lane.connection.socket().try_clone();
        sockets.push(socket.map_err(Error::io("polling"))?);
    }

    let mut watched: Vec<_> = sockets.iter().map(|s| PollFd::new(s, PollFlags::IN)).collect();
    let timeout = Timespec { tv_sec: TIMEOUT_SECONDS.cast_signed(), tv_nsec: 0 };
    let mut latencies = Vec::new();
    let mut buffer = vec![0; READ_BYTES];

    while lanes.iter().any(|lane| lane.active) {
        let ready = poll(&mut watched, Some(&timeout));
        if ready.map_err(|why| Error::io("polling")(why.into()))? == 0 {
            return Err(Error::Http(format!("no response in {TIMEOUT_SECONDS} seconds")));
        }
        for (lane, watch) in lanes.iter_mut().zip(&watched) {
            if lane.active && !watch.revents().is_empty() {
                lane.receive(&mut buffer, expected, source, &mut latencies)?;
            }
        }
    }
    Ok(latencies)
}

impl Lane {
    pub(super) fn open(target: &Target) -> Result<Self, Error> {
        let each = Duration::from_secs(TIMEOUT_SECONDS);
        let mut connection = target.address.connect(Timeouts { each, whole: None })?;
        // Flushing completes the TLS handshake.
        connection.flush().map_err(Error::io("connecting"))?;
        let request = Vec::new();
        let received = Vec::new();
        Ok(Self { connection, request, begin: now(), received, active: true })
    }

    fn send(&mut self, source: &mut impl RequestSource) -> Result<(), Error> {
        self.begin = now();
        self.active = source.next(&mut self.request, self.begin)?;
        if self.active {
            // Does not block: the request fits in the socket buffer, which is empty.
            self.connection.write_all(&self.request).map_err(Error::io("sending"))?;
        }
        Ok(())
    }

    /// Reads the available bytes, and sends the next request once the response is complete.
    fn receive(
        &mut self,
        buffer: &mut [u8],
        expected: u16,
        source: &mut impl RequestSource,
        latencies: &mut Vec<Duration>,
    ) -> Result<(), Error> {
        self.connection.read_at_once(buffer, &mut self.received).map_err(Error::io("reading"))?;
        let Some(status) = answered(&self.received)? else { return Ok(()) };
        if status != expected {
            let response = String::from_utf8_lossy(&self.received);
            return Err(Error::Http(format!("{status} instead of {expected}: {response}")));
        }
        latencies.push(self.begin.elapsed());
        self.received.clear();
        self.send(source)
    }
}
