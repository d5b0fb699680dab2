//! Requests that are sent without their last byte, so that they keep holding their APF seats.

use std::io::BufReader;
use std::time::Duration;

use crate::case::Call;
use crate::error::Error;
use crate::http::{Connection, Head, Response, Timeouts, read_response};
use crate::target::{Target, send};

/// The response timeout after the last byte is sent.
const RESPONSE_WAIT: Duration = Duration::from_secs(90);

/// A request that lacks its last byte. Dropping it closes the connection.
pub(crate) struct PartialRequest {
    connection: Connection,
    method: String,
    last: Vec<u8>,
}

impl PartialRequest {
    pub(crate) fn begin(target: &Target, call: &Call) -> Result<Self, Error> {
        let mut message = target.message(call)?;
        message.default_header("Connection", "close");
        let mut bytes = message.to_bytes(&target.address);
        let last = bytes.split_off(bytes.len().saturating_sub(1));
        let timeouts = Timeouts { each: RESPONSE_WAIT, whole: None };
        let mut connection = target.address.connect(timeouts)?;
        send(&mut connection, &bytes)?;
        Ok(Self { connection, method: message.method, last })
    }

    /// Sends the last byte and reads the response. A connection that ends without one gives status
    /// 0.
    pub(crate) fn finish(mut self) -> Response {
        self.connection.renew(RESPONSE_WAIT);
        // The server may already have responded and closed, so read even if the write fails.
        let _sent = send(&mut self.connection, &self.last);
        read_response(&mut BufReader::new(self.connection), &self.method)
            .unwrap_or_else(|why| no_response(&why))
    }
}

/// A placeholder with status 0 for a response that never arrived.
pub(super) fn no_response(why: &Error) -> Response {
    let head = Head { status: 0, headers: Vec::new() };
    Response { head, body: why.to_string().into_bytes() }
}
