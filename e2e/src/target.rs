//! Sends requests to a server as one of the test users.

use std::collections::BTreeMap;
use std::io::{BufReader, Read as _, Write as _};

use crate::case::{Body, Call, Sender};
use crate::error::Error;
use crate::http::{
    Address, BodyReader, Connection, Head, Message, Response, Timeouts, read_head, read_response,
};
use crate::json::{Members, ascii};

/// The bearer tokens of the recorded cases, as comma-separated `name=token` pairs.
pub const TOKENS: &str = "admin=admintoken,alice=alicetoken,bob=bobtoken,node=nodetoken,\
                          kcm=kcmtoken,sched=schedtoken";

/// The overall timeout of a request, in seconds. It is longer than the server's default request
/// timeout.
const CALL_SECONDS: u64 = 90;

/// The server may respond to a message larger than this before it is completely sent.
const LARGE_BYTES: usize = 64 << 10;

/// A streaming response body.
pub type OpenBody = BodyReader<BufReader<Connection>>;

/// A server, and the bearer tokens that it knows.
#[derive(Debug, Clone)]
pub struct Target {
    /// The server's address.
    pub address: Address,
    tokens: BTreeMap<String, String>,
}

impl Target {
    /// A server at an address, with tokens as `name=token,name=token`.
    #[must_use]
    pub fn new(address: Address, tokens: &str) -> Self {
        let pairs = tokens.split(',').filter_map(|pair| pair.split_once('='));
        let tokens = pairs.map(|(name, token)| (name.to_owned(), token.to_owned())).collect();
        Self { address, tokens }
    }

    /// The token of a sender, `None` for anonymous.
    ///
    /// # Errors
    ///
    /// [`Error::Token`]
    pub fn token(&self, sender: &Sender) -> Result<Option<&str>, Error> {
        match sender {
            Sender::Anonymous => Ok(None),
            Sender::Named(name) => {
                let token = self.tokens.get(name).ok_or_else(|| Error::Token(name.clone()))?;
                Ok(Some(token))
            }
        }
    }

    /// Builds the HTTP message for `call`, whose variables must already be substituted.
    ///
    /// # Errors
    ///
    /// [`Error::Token`]
    pub fn message(&self, call: &Call) -> Result<Message, Error> {
        let mut headers = vec![("User-Agent".to_owned(), "conformance/1.0".to_owned())];
        if let Some(token) = self.token(&call.sender)? {
            headers.push(("Authorization".to_owned(), format!("Bearer {token}")));
        }
        for (name, value) in &call.headers {
            headers.retain(|(given, _)| given != name);
            if let Some(value) = value {
                headers.push((name.clone(), value.clone()));
            }
        }

        let body = match &call.body {
            Body::None => None,
            Body::Json(value) => Some(ascii(value, Members::AsTheyStand).into_bytes()),
            Body::Text(text) => Some(text.clone().into_bytes()),
            Body::Bytes(bytes) => Some(bytes.clone()),
        };

        let mut message =
            Message { method: call.method.clone(), path: call.path.clone(), headers, body };
        if matches!(call.body, Body::Json(_)) {
            message.default_header("Content-Type", "application/json");
        }
        Ok(message)
    }

    /// Sends a request on a new connection, and reads the whole response.
    ///
    /// # Errors
    ///
    /// [`Error::Io`], [`Error::Http`], [`Error::Token`]
    pub fn call(&self, call: &Call) -> Result<Response, Error> {
        self.send(&self.message(call)?)
    }

    /// Sends a request on a new connection, and reads only the response headers. The caller streams
    /// the body, for example that of a watch.
    ///
    /// # Errors
    ///
    /// [`Error::Io`], [`Error::Http`], [`Error::Token`]
    pub fn open(&self, call: &Call, timeouts: Timeouts) -> Result<(Head, OpenBody), Error> {
        let mut connection = self.address.connect(timeouts)?;
        send(&mut connection, &self.message(call)?.to_bytes(&self.address))?;
        let mut response = BufReader::new(connection);
        let head = read_head(&mut response)?;
        let body = BodyReader::new(response, &head, &call.method)?;
        Ok((head, body))
    }

    /// Sends a message on a new connection, and reads the whole response.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] or [`Error::Http`]
    pub fn send(&self, message: &Message) -> Result<Response, Error> {
        let mut connection = self.address.connect(Timeouts::of_seconds(CALL_SECONDS))?;
        let bytes = message.to_bytes(&self.address);
        let sent = if bytes.len() > LARGE_BYTES {
            connection.send_watching(&bytes).map_err(Error::io("sending"))
        } else {
            send(&mut connection, &bytes).map(|()| Vec::new())
        };
        // The server may respond and close before it has read everything; prefer that response.
        let (early, failed) = match sent {
            Ok(early) => (early, None),
            Err(why) => (Vec::new(), Some(why)),
        };
        let mut response = BufReader::new(early.as_slice().chain(connection));
        read_response(&mut response, &message.method).map_err(|why| failed.unwrap_or(why))
    }
}

/// Writes and flushes all of `bytes`.
pub(crate) fn send(connection: &mut Connection, bytes: &[u8]) -> Result<(), Error> {
    connection.write_all(bytes).and_then(|()| connection.flush()).map_err(Error::io("sending"))
}

impl Call {
    /// A request without a body, sent as `admin`.
    #[must_use]
    pub fn of(method: &str, path: impl Into<String>) -> Self {
        Self {
            method: method.to_owned(),
            path: path.into(),
            sender: Sender::Named("admin".to_owned()),
            headers: Vec::new(),
            body: Body::None,
        }
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), Some(value.to_owned())));
        self
    }

    /// Sets the body.
    #[must_use]
    pub fn with_body(mut self, body: Body) -> Self {
        self.body = body;
        self
    }

    /// Sets the user who sends the request.
    #[must_use]
    pub fn sent_by(mut self, sender: Sender) -> Self {
        self.sender = sender;
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn target() -> Target {
        Target::new(Address::parse("https://h:1").unwrap(), TOKENS)
    }

    #[test]
    fn a_header_without_a_value_is_left_out() {
        let mut call = Call::of("GET", "/x").with_header("Accept", "a/b");
        call.headers.push(("Authorization".to_owned(), None));
        let message = target().message(&call).unwrap();
        let names: Vec<_> = message.headers.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["User-Agent", "Accept"]);
    }

    #[test]
    fn json_is_sent_in_ascii_with_its_media_type() {
        let call = Call::of("POST", "/x").with_body(Body::Json(json!({"b": "é", "a": 1})));
        let message = target().message(&call).unwrap();
        assert_eq!(message.body.unwrap(), br#"{"b": "\u00e9", "a": 1}"#);
        assert_eq!(message.headers.last().unwrap().1, "application/json");
    }

    #[test]
    fn an_unknown_sender_is_an_error() {
        let call = Call::of("GET", "/x").sent_by(Sender::Named("eve".to_owned()));
        assert!(matches!(target().message(&call), Err(Error::Token(name)) if name == "eve"));
    }
}
