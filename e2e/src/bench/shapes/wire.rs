//! A connection that reads large responses with few system calls, so that the client takes little
//! CPU time from the server.

use std::io::{self, BufRead, Read};
use std::time::Duration;

use flate2::read::MultiGzDecoder;
use regex::bytes::Regex;

use crate::case::Call;
use crate::error::Error;
use crate::http::{Connection, Head, Timeouts, read_head};
use crate::target::{Target, send};

/// The timeout of a read. It is longer than the servers' own request timeout.
const WAIT: Duration = Duration::from_secs(90);

const READ_BYTES: usize = 64 << 10;

/// How many bytes a search keeps between reads, to find a match that two reads split. It must be
/// longer than any match.
const OVERLAP_BYTES: usize = 32;

pub(super) struct Wire {
    connection: Connection,
    encrypted: Vec<u8>,
    received: Vec<u8>,
    consumed: usize,
}

impl Wire {
    pub(super) fn connect(target: &Target) -> Result<Self, Error> {
        let connection = target.address.connect(Timeouts { each: WAIT, whole: None })?;
        Ok(Self { connection, encrypted: vec![0; READ_BYTES], received: Vec::new(), consumed: 0 })
    }

    /// Sends a request, and reads the response's status and headers.
    pub(super) fn request(&mut self, target: &Target, call: &Call) -> Result<Head, Error> {
        send(&mut self.connection, &target.message(call)?.to_bytes(&target.address))?;
        read_head(self)
    }
}

impl BufRead for Wire {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.consumed == self.received.len() {
            self.received.clear();
            self.consumed = 0;
            self.connection.read_at_once(&mut self.encrypted, &mut self.received)?;
        }
        Ok(&self.received[self.consumed..])
    }

    fn consume(&mut self, length: usize) {
        self.consumed += length;
    }
}

impl Read for Wire {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

pub(super) fn is_compressed(head: &Head) -> bool {
    head.header("content-encoding") == Some("gzip")
}

/// The body of a watch.
pub(super) struct Stream {
    body: Box<dyn Read + Send>,
    buffer: Vec<u8>,
    unsearched: Vec<u8>,
}

impl Stream {
    pub(super) fn new(body: Box<dyn Read + Send>, head: &Head) -> Self {
        if is_compressed(head) { Self::of(MultiGzDecoder::new(body)) } else { Self::of(body) }
    }

    fn of(body: impl Read + Send + 'static) -> Self {
        Self { body: Box::new(body), buffer: vec![0; READ_BYTES], unsearched: Vec::new() }
    }

    /// Reads up to the next match of `mark`, and returns the match. `seen` is called with all bytes
    /// that are read.
    pub(super) fn find(
        &mut self,
        mark: &Regex,
        mut seen: impl FnMut(&[u8]),
    ) -> Result<Vec<u8>, Error> {
        loop {
            if let Some(range) = mark.find(&self.unsearched).map(|found| found.range()) {
                return Ok(self.unsearched.drain(..range.end).skip(range.start).collect());
            }
            self.unsearched.drain(..self.unsearched.len().saturating_sub(OVERLAP_BYTES));
            let length = self.body.read(&mut self.buffer).map_err(Error::io("reading a watch"))?;
            if length == 0 {
                let end = String::from_utf8_lossy(&self.unsearched);
                return Err(Error::Http(format!("the watch ended with {end:?}")));
            }
            seen(&self.buffer[..length]);
            self.unsearched.extend_from_slice(&self.buffer[..length]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mark_is_found_once_even_if_two_reads_split_it() {
        let first = io::Cursor::new("x".repeat(100) + "ma");
        let mut stream = Stream::of(first.chain(&b"rk1 mark2 end"[..]));
        let mark = Regex::new("mark[0-9]").unwrap();
        let mut seen = 0;
        assert_eq!(stream.find(&mark, |bytes| seen += bytes.len()).unwrap(), b"mark1");
        assert_eq!(seen, 115);
        assert_eq!(stream.find(&mark, |_| ()).unwrap(), b"mark2");
        assert!(stream.find(&mark, |_| ()).is_err());
    }
}
