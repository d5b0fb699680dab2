//! A proxy between kubectl and a server that records the responses, because kubectl prints neither
//! status codes nor causes.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use serde_json::Value;

use crate::case::{Body, Call};
use crate::client::Client;
use crate::diff::compare::Outcome;
use crate::error::Error;
use crate::http::{Message, Response, read_request};
use crate::target::Target;

/// The capacity for recorded requests, which is more than one run of kubectl sends.
const NOTED_MAX: usize = 4096;

/// The headers that are not forwarded, because they describe a connection or a body's encoding.
const OWN_HEADERS: [&str; 5] =
    ["accept-encoding", "connection", "content-length", "host", "transfer-encoding"];

/// A request about one object, and its response.
#[derive(Debug)]
pub(super) struct SeenRequest {
    /// The body; `None` for a read.
    pub(super) sent: Option<Value>,
    pub(super) outcome: Outcome,
}

/// Listens on loopback until the process ends, and passes each request on as `admin`.
pub(super) struct Relay {
    pub(super) address: SocketAddr,
    noted: Receiver<(String, SeenRequest)>,
}

impl Relay {
    pub(super) fn start(target: &Target) -> Result<Self, Error> {
        let listener = TcpListener::bind(("127.0.0.1", 0)).map_err(Error::io("relaying"))?;
        let address = listener.local_addr().map_err(Error::io("relaying"))?;
        let target = target.clone();
        let (notes, noted) = sync_channel(NOTED_MAX);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let target = target.clone();
                let notes = notes.clone();
                std::thread::spawn(move || serve(&stream, &target, &notes));
            }
        });
        Ok(Self { address, noted })
    }

    /// The last request for each object's path since the previous call.
    pub(super) fn take(&self) -> BTreeMap<String, SeenRequest> {
        let mut last = BTreeMap::new();
        last.extend(self.noted.try_iter());
        last
    }
}

fn serve(
    mut stream: &TcpStream,
    target: &Target,
    notes: &SyncSender<(String, SeenRequest)>,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut client = Client::connect(target).map_err(io::Error::other)?;
    let mut reader = BufReader::new(stream);
    while let Some(request) = read_request(&mut reader)? {
        let response = client.call(&forwarded(&request));
        if !request.path.starts_with("/openapi") {
            let outcome = response.as_ref().map_or_else(Outcome::without_response, Outcome::of);
            notes.try_send(note(&request, outcome)).map_err(io::Error::other)?;
        }
        stream.write_all(&encoded(&response.map_err(io::Error::other)?))?;
    }
    Ok(())
}

fn passed_on(headers: &[(String, String)]) -> impl Iterator<Item = &(String, String)> {
    headers.iter().filter(|(name, _)| !OWN_HEADERS.contains(&name.to_lowercase().as_str()))
}

fn forwarded(request: &Message) -> Call {
    let body = request.body.clone().map_or(Body::None, Body::Bytes);
    let call = Call::of(&request.method, request.path.as_str()).with_body(body);
    passed_on(&request.headers).fold(call, |call, (name, value)| call.with_header(name, value))
}

fn encoded(response: &Response) -> Vec<u8> {
    let status = response.head.status;
    let length = response.body.len();
    let mut head = format!("HTTP/1.1 {status} Relayed\r\nContent-Length: {length}\r\n");
    for (name, value) in passed_on(&response.head.headers) {
        head.extend([name, ": ", value, "\r\n"]);
    }
    [head.as_bytes(), b"\r\n", &response.body].concat()
}

fn note(request: &Message, outcome: Outcome) -> (String, SeenRequest) {
    let sent: Option<Value> =
        request.body.as_ref().and_then(|body| serde_json::from_slice(body).ok());
    let path = request.path.split('?').next().unwrap_or_default();
    let created = sent.as_ref().filter(|_| request.method == "POST");
    let path = match created.and_then(|object| object["metadata"]["name"].as_str()) {
        Some(name) => format!("{path}/{name}"),
        None => path.to_owned(),
    };
    (path, SeenRequest { sent, outcome })
}
