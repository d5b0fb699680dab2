//! Clients that read a response only when the test tells them to.

use std::io::{BufReader, Read as _, Write as _};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use e2e::case::Call;
use e2e::http::{Connection, Message, Timeouts, read_head, read_response};
use e2e::server::Signal;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, RecvStream, SendStream};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};
use tokio_rustls::TlsConnector;

use super::table::patience;
use crate::support::Running;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocol {
    Http1,
    Http2,
}

pub(super) const PROTOCOLS: [Protocol; 2] = [Protocol::Http1, Protocol::Http2];

/// A request on a connection of its own.
pub(super) trait SentRequest {
    /// Reads the response's headers, and returns its status code.
    fn status(&mut self) -> u16;
    /// Reads some of the response's body, and returns how many bytes that was.
    fn read_some(&mut self) -> usize;
    /// Closes an HTTP/1.1 connection, but only resets an HTTP/2 stream.
    fn leave(&mut self);
}

impl Protocol {
    /// If `call` has a `Content-Length` and no body, the server keeps waiting for the body.
    pub(super) fn send(self, server: &Running, call: &Call) -> Box<dyn SentRequest> {
        let message = server.target().message(call).unwrap();
        if self == Self::Http2 {
            return Box::new(block_on(Http2Request::send(server, message)));
        }
        let address = &server.target().address;
        let mut connection = address.connect(Timeouts { each: patience(), whole: None }).unwrap();
        connection.write_all(&message.to_bytes(address)).unwrap();
        connection.flush().unwrap();
        Box::new(Http1Request(Some(BufReader::new(connection))))
    }

    /// Sends `count` copies of a request without a body at once, and returns their status codes.
    pub(super) fn burst(self, server: &Running, call: &Call, count: usize) -> Vec<u16> {
        let message = server.target().message(call).unwrap();
        match self {
            Self::Http1 => burst_over_http1(server, &message, count),
            Self::Http2 => block_on(burst_over_http2(server, &message, count)),
        }
    }
}

fn burst_over_http1(server: &Running, message: &Message, count: usize) -> Vec<u16> {
    let address = &server.target().address;
    let request = message.to_bytes(address);
    let send = |connection: &mut BufReader<Connection>| {
        connection.get_mut().write_all(&request).unwrap();
        connection.get_mut().flush().unwrap();
    };
    let status = |connection: &mut BufReader<Connection>| {
        read_response(connection, &message.method).unwrap().head.status
    };

    // A first request on each connection completes its TLS handshake.
    let mut connections = Vec::new();
    for _ in 0..count {
        let connection = address.connect(Timeouts { each: patience(), whole: None }).unwrap();
        let mut connection = BufReader::new(connection);
        send(&mut connection);
        assert_eq!(status(&mut connection), 200);
        connections.push(connection);
    }

    // Pause the server, so that all requests have arrived before it reads the first.
    server.signal(Signal::STOP);
    for connection in &mut connections {
        send(connection);
    }
    server.signal(Signal::CONT);
    connections.iter_mut().map(status).collect()
}

async fn burst_over_http2(server: &Running, message: &Message, count: usize) -> Vec<u16> {
    let mut connection = connect_http2(server).await;
    let mut responses = Vec::new();
    for _ in 0..count {
        connection = connection.ready().await.unwrap();
        responses.push(connection.send_request(http2_head(server, message), true).unwrap().0);
    }

    let mut statuses = Vec::new();
    for response in responses {
        statuses.push(response.await.unwrap().status().as_u16());
    }
    statuses
}

fn http2_head(server: &Running, message: &Message) -> http::Request<()> {
    let url = server.target().address.url() + &message.path;
    let mut request = http::Request::builder().method(&*message.method).uri(url);
    for (name, value) in &message.headers {
        request = request.header(name, value);
    }
    request.body(()).unwrap()
}

struct Http1Request(Option<BufReader<Connection>>);

impl SentRequest for Http1Request {
    fn status(&mut self) -> u16 {
        read_head(self.0.as_mut().unwrap()).unwrap().status
    }

    fn read_some(&mut self) -> usize {
        self.0.as_mut().unwrap().read(&mut [0; 16 << 10]).unwrap()
    }

    fn leave(&mut self) {
        self.0 = None;
    }
}

struct Http2Request {
    response: ResponseFuture,
    outgoing: SendStream<Bytes>,
    incoming: Option<RecvStream>,
    _connection: SendRequest<Bytes>,
}

impl Http2Request {
    async fn send(server: &Running, message: Message) -> Self {
        let request = http2_head(server, &message);
        let has_body = message.body.is_some() || request.headers().contains_key("content-length");
        let mut connection = connect_http2(server).await;
        let (response, mut outgoing) = connection.send_request(request, !has_body).unwrap();
        if let Some(body) = message.body {
            outgoing.send_data(body.into(), true).unwrap();
        }
        Self { response, outgoing, incoming: None, _connection: connection }
    }
}

impl SentRequest for Http2Request {
    fn status(&mut self) -> u16 {
        let (head, body) = block_on(&mut self.response).unwrap().into_parts();
        self.incoming = Some(body);
        head.status.as_u16()
    }

    fn read_some(&mut self) -> usize {
        let incoming = self.incoming.as_mut().unwrap();
        let length = block_on(incoming.data()).map_or(0, |data| data.unwrap().len());
        incoming.flow_control().release_capacity(length).unwrap();
        length
    }

    fn leave(&mut self) {
        self.outgoing.send_reset(Reason::CANCEL);
    }
}

/// Opens an HTTP/2 connection with the default flow control window of 64 KiB.
async fn connect_http2(server: &Running) -> SendRequest<Bytes> {
    let authority = CertificateDer::from_pem_file(server.folder().join("data/pki/ca.crt"));
    let mut roots = RootCertStore::empty();
    roots.add(authority.unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];

    let socket = TcpStream::connect(server.target().address.authority()).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let name = ServerName::from(socket.peer_addr().unwrap().ip());
    let stream = TlsConnector::from(Arc::new(config)).connect(name, socket).await.unwrap();

    let (requests, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    requests.ready().await.unwrap()
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
    });
    RUNTIME.block_on(async { tokio::time::timeout(patience(), work).await }).unwrap()
}
