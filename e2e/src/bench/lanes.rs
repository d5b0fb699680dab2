//! Many connections on one thread, each with one request under way. Client and server share the
//! machine, so a client that costs little shows more of the server: no thread wakes for an answer,
//! and answers are only looked at as far as counting them needs.

use std::io::Write as _;
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::clock::now;
use crate::error::Error;
use crate::http::{Connection, Timeouts, answered};
use crate::os::{PollFd, PollFlags, Timespec, poll};
use crate::target::Target;

/// How long nothing may be answered, in seconds.
const PATIENCE_SECONDS: u64 = 60;

/// The most that is read at once.
const READ_BYTES: usize = 64 << 10;

/// What is sent next, or nothing more; told when it is asked.
pub(super) trait Source {
    /// The next request, from its first line to the end of its body, for a connection that sent
    /// the one in `bytes` before; false where there is none.
    fn next(&mut self, bytes: &mut Vec<u8>, time: Instant) -> Result<bool, Error>;
}

/// One connection, and what is under way on it.
pub(super) struct Lane {
    connection: Connection,
    request: Vec<u8>,
    begin: Instant,
    received: Vec<u8>,
    active: bool,
}

/// Connects so many times; handshakes are no part of what is measured.
pub(super) fn open(target: &Target, connections: usize) -> Result<Vec<Lane>, Error> {
    (0..connections).map(|_| Lane::open(target)).collect()
}

/// Sends what there is to send on these connections, and returns how long each answer took.
/// All of them must have the status that is expected.
pub(super) fn run(
    lanes: &mut [Lane],
    expected: u16,
    source: &mut impl Source,
) -> Result<Vec<Duration>, Error> {
    let mut sockets: Vec<TcpStream> = Vec::with_capacity(lanes.len());
    for lane in &mut *lanes {
        lane.send(source)?;
        let socket = lane.connection.socket().try_clone();
        sockets.push(socket.map_err(Error::io("polling"))?);
    }
    let mut watched: Vec<_> = sockets.iter().map(|s| PollFd::new(s, PollFlags::IN)).collect();
    let patience = Timespec { tv_sec: PATIENCE_SECONDS.cast_signed(), tv_nsec: 0 };
    let mut latencies = Vec::new();
    let mut buffer = vec![0; READ_BYTES];
    while lanes.iter().any(|lane| lane.active) {
        let ready = poll(&mut watched, Some(&patience));
        if ready.map_err(|why| Error::io("polling")(why.into()))? == 0 {
            return Err(Error::Http(format!("no answer in {PATIENCE_SECONDS} seconds")));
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
        let each = Duration::from_secs(PATIENCE_SECONDS);
        let mut connection = target.address.connect(Timeouts { each, whole: None })?;
        // The handshake is made here.
        connection.flush().map_err(Error::io("connecting"))?;
        let (request, received) = (Vec::new(), Vec::new());
        Ok(Self { connection, request, begin: now(), received, active: true })
    }

    fn send(&mut self, source: &mut impl Source) -> Result<(), Error> {
        self.begin = now();
        self.active = source.next(&mut self.request, self.begin)?;
        if self.active {
            // Small enough for the socket's own buffer, since nothing else is under way.
            self.connection.write_all(&self.request).map_err(Error::io("sending"))?;
        }
        Ok(())
    }

    /// Takes what has come, and sends the next request after a whole answer.
    fn receive(
        &mut self,
        buffer: &mut [u8],
        expected: u16,
        source: &mut impl Source,
        latencies: &mut Vec<Duration>,
    ) -> Result<(), Error> {
        self.connection.read_at_once(buffer, &mut self.received).map_err(Error::io("reading"))?;
        let Some(status) = answered(&self.received)? else { return Ok(()) };
        if status != expected {
            let answer = String::from_utf8_lossy(&self.received);
            return Err(Error::Http(format!("{status} instead of {expected}: {answer}")));
        }
        latencies.push(self.begin.elapsed());
        self.received.clear();
        self.send(source)
    }
}
