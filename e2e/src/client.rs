//! A client with a keep-alive connection.

use std::io::BufReader;
use std::time::Duration;

use crate::case::Call;
use crate::error::Error;
use crate::http::{Connection, Response, Timeouts, read_response};
use crate::target::{Target, send};

const REQUEST_WAIT: Duration = Duration::from_secs(60);

/// A client that sends one request after the other.
pub struct Client {
    target: Target,
    connection: BufReader<Connection>,
}

impl Client {
    /// Connects to a server.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] or [`Error::Tls`], or `Error::Address` if the host is not a valid server name.
    pub fn connect(target: &Target) -> Result<Self, Error> {
        let timeouts = Timeouts::of_seconds(REQUEST_WAIT.as_secs());
        let connection = BufReader::new(target.address.connect(timeouts)?);
        Ok(Self { target: target.clone(), connection })
    }

    /// Sends a request and reads the whole response.
    ///
    /// # Errors
    ///
    /// [`Error::Io`], [`Error::Http`], [`Error::Token`]
    pub fn call(&mut self, call: &Call) -> Result<Response, Error> {
        let bytes = self.bytes(call)?;
        let connection = self.connection.get_mut();
        connection.renew(REQUEST_WAIT);
        send(connection, &bytes)?;
        read_response(&mut self.connection, &call.method)
    }

    fn bytes(&self, call: &Call) -> Result<Vec<u8>, Error> {
        Ok(self.target.message(call)?.to_bytes(&self.target.address))
    }
}
