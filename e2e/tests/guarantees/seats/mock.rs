//! One mock for everything that the server calls: authorization and admission webhooks, and an
//! aggregated API server. It allows every call at once, unless a test intercepts the call.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use parking_lot::Mutex;
use rustls::{ServerConnection, StreamOwned};
use serde_json::{Value, json};

use super::table::patience;
use crate::support::{admission_review, tls};

pub(super) const AUTHORIZE: &str = "/authorize";
pub(super) const ADMIT: &str = "/admit";
pub(super) const AGGREGATED: &str = "/apis/remote.example.com/v1/things";

type TlsStream = StreamOwned<ServerConnection, TcpStream>;

pub(super) struct MockServer {
    pub(super) port: u16,
    pub(super) ca_bundle: String,
    filters: Arc<Mutex<Vec<CallFilter>>>,
}

struct CallFilter {
    path: &'static str,
    text: String,
    sender: SyncSender<MockCall>,
}

impl MockServer {
    pub(super) fn start() -> Self {
        let names = ["127.0.0.1", "remote.default.svc"].map(str::to_owned);
        let signed = rcgen::generate_simple_self_signed(names).unwrap();
        let certificate = signed.cert.pem();
        let key = signed.signing_key.serialize_pem();
        let config = Arc::new(tls(certificate.as_bytes(), key.as_bytes()));

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let mock = Self { port, ca_bundle: STANDARD.encode(certificate), filters: Arc::default() };

        let filters = Arc::downgrade(&mock.filters);
        std::thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let Some(filters) = filters.upgrade() else { return };
                let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
                std::thread::spawn(move || serve(StreamOwned::new(connection, socket), &filters));
            }
        });
        mock
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }

    /// Hands the test the next call to `path` that has `text` in its headers or body.
    pub(super) fn intercept(&self, path: &'static str, text: &str) -> ExpectedCall {
        let (sender, receiver) = sync_channel(1);
        self.filters.lock().push(CallFilter { path, text: text.to_owned(), sender });
        ExpectedCall(receiver)
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        // Drop the filters, and connect once to wake the listener thread, which then exits.
        self.filters = Arc::default();
        drop(TcpStream::connect(("127.0.0.1", self.port)));
    }
}

fn serve(stream: TlsStream, filters: &Mutex<Vec<CallFilter>>) -> io::Result<()> {
    let call = MockCall::read(stream)?;
    let matches = |filter: &mut CallFilter| {
        call.head.contains(filter.path)
            && (call.head.contains(&filter.text) || call.body.contains(&filter.text))
    };
    let filter = filters.lock().extract_if(.., matches).next();
    match filter {
        Some(filter) => drop(filter.sender.send(call)),
        None => call.allow(),
    }
    Ok(())
}

pub(super) struct ExpectedCall(Receiver<MockCall>);

impl ExpectedCall {
    #[track_caller]
    pub(super) fn wait(&self) -> MockCall {
        match self.0.recv_timeout(patience()) {
            Ok(call) => call,
            Err(why) => panic!("the request did not get as far as the mock: {why}"),
        }
    }
}

/// A call whose response the server is waiting for.
pub(super) struct MockCall {
    head: String,
    body: String,
    stream: TlsStream,
}

impl MockCall {
    fn read(stream: TlsStream) -> io::Result<Self> {
        stream.sock.set_nodelay(true)?;
        let mut reader = BufReader::new(stream);
        let mut head = String::new();
        while reader.read_line(&mut head)? > "\r\n".len() {}
        let length = head
            .lines()
            .find_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok());
        let body = io::read_to_string(reader.by_ref().take(length.unwrap_or(0)))?;
        Ok(Self { head, body, stream: reader.into_inner() })
    }

    pub(super) fn allow(self) {
        self.respond(true);
    }

    pub(super) fn deny(self) {
        self.respond(false);
    }

    fn respond(mut self, allowed: bool) {
        let mut review: Value = self.body.parse().unwrap_or_default();
        let response = if self.head.contains(AUTHORIZE) {
            review["status"] = json!({ "allowed": allowed });
            review
        } else if self.head.contains(ADMIT) {
            admission_review(&json!({ "uid": review["request"]["uid"], "allowed": allowed }))
        } else {
            json!({ "kind": "APIResourceList", "groupVersion": "remote.example.com/v1", "resources": [] })
        };
        self.begin_response(&response.to_string());
        self.end_response();
    }

    pub(super) fn begin_response(&mut self, text: &str) {
        self.write(&format!(
            "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: application/json\r\n\
             Transfer-Encoding: chunked\r\n\r\n{:x}\r\n{text}\r\n",
            text.len()
        ));
    }

    pub(super) fn end_response(mut self) {
        self.write("0\r\n\r\n");
    }

    fn write(&mut self, text: &str) {
        // Ignore errors: the server closes this connection if its own client has disconnected.
        drop(self.stream.write_all(text.as_bytes()).and_then(|()| self.stream.flush()));
    }
}
