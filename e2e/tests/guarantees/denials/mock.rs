//! A mock webhook with its own HTTP/1.1 and HTTP/2 code, because hyper and h2 refuse to send some
//! responses that Go's HTTP server sends.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use parking_lot::Mutex;
use rcgen::{CertificateParams, KeyPair, SignatureAlgorithm};
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{CipherSuite, NamedGroup, ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

use crate::support::kubeconfig_for;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const GO_AWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const INTERNAL_ERROR: u32 = 2;

type TlsStream = BufReader<StreamOwned<ServerConnection, TcpStream>>;

/// How a mock differs from a Go server with the default settings.
#[derive(Clone, Copy)]
pub(super) enum Quirk {
    Protocols(&'static [&'static str]),
    OnlySuite(CipherSuite),
    OnlyCurve(NamedGroup),
    Key(&'static SignatureAlgorithm),
    /// Sends more intermediate certificates than this server accepts. Go has no such limit.
    LongChain,
    Header(&'static str, &'static str),
    /// Responds to the ClientHello with these bytes, and closes the connection.
    Handshake(&'static [u8]),
    /// Resets the connection after the ClientHello.
    ResetsHandshake,
    /// Builds the whole HTTP/1 response from the body. The connection is then closed, unless the
    /// response starts with `HTTP/1.1`.
    Http1Response(fn(&str) -> String),
    /// Over HTTP/1.1, the first of every two requests gets this status and these headers, without a
    /// body.
    FirstResponds(&'static str),
    /// Resets each HTTP/2 stream, as Go does after a panic.
    Panics,
}

/// Serves reviews on loopback until it is dropped.
pub(super) struct MockWebhook {
    port: u16,
    ca_bundle: String,
    state: Arc<MockState>,
}

struct MockState {
    quirks: Vec<Quirk>,
    respond: Box<dyn Fn(&Value) -> String + Send + Sync>,
    tls: Arc<ServerConfig>,
    sockets: Mutex<BTreeMap<usize, TcpStream>>,
    closes_at_next_request: AtomicBool,
    is_second_request: AtomicBool,
    is_stopped: AtomicBool,
}

impl MockWebhook {
    pub(super) fn start(
        quirks: &[Quirk],
        respond: impl Fn(&Value) -> String + Send + Sync + 'static,
    ) -> Self {
        let (tls, certificate) = tls_settings(quirks);
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Arc::new(MockState {
            quirks: quirks.to_vec(),
            respond: Box::new(respond),
            tls: Arc::new(tls),
            sockets: Mutex::default(),
            closes_at_next_request: AtomicBool::new(false),
            is_second_request: AtomicBool::new(false),
            is_stopped: AtomicBool::new(false),
        });
        let accepting = Arc::clone(&state);
        std::thread::spawn(move || accepting.accept(&listener));
        Self { port, ca_bundle: STANDARD.encode(certificate), state }
    }

    fn url(&self) -> String {
        format!("https://127.0.0.1:{}/", self.port)
    }

    pub(super) fn client_config(&self) -> Value {
        json!({"url": self.url(), "caBundle": self.ca_bundle})
    }

    /// The `clientConfig` for calls through the Service `default/hook`.
    pub(super) fn service_config(&self) -> Value {
        let service = json!({"namespace": "default", "name": "hook", "port": self.port});
        json!({"service": service, "caBundle": self.ca_bundle})
    }

    pub(super) fn kubeconfig(&self) -> Value {
        let cluster = json!({"server": self.url(), "certificate-authority-data": self.ca_bundle});
        kubeconfig_for(&cluster, &json!({}))
    }

    /// Closes all connections, and waits until the client has noticed.
    pub(super) fn close_idle_connections(&self) {
        let close = || {
            let sockets = self.state.sockets.lock();
            for socket in sockets.values() {
                drop(socket.shutdown(Shutdown::Write));
            }
            sockets.len()
        };
        wait_for("the client to close its connections").until(close, |open| *open == 0);
    }

    /// Closes the connection instead of answering the next request, as if its idle timeout had just
    /// expired.
    pub(super) fn close_at_next_request(&self) {
        self.state.closes_at_next_request.store(true, Ordering::SeqCst);
    }
}

impl Drop for MockWebhook {
    fn drop(&mut self) {
        self.state.is_stopped.store(true, Ordering::SeqCst);
        // Unblock `accept`, so that the thread sees the flag.
        drop(TcpStream::connect(("127.0.0.1", self.port)));
    }
}

/// Returns the TLS configuration for `quirks`, and its self-signed certificate in PEM.
fn tls_settings(quirks: &[Quirk]) -> (ServerConfig, String) {
    let mut provider = aws_lc_rs::default_provider();
    let mut algorithm = &rcgen::PKCS_ECDSA_P256_SHA256;
    let mut protocols: &[&str] = &["h2", "http/1.1"];
    let mut chain_length = 1;
    for quirk in quirks {
        match *quirk {
            Quirk::LongChain => chain_length = 102,
            Quirk::Protocols(names) => protocols = names,
            Quirk::OnlySuite(name) => provider.cipher_suites.retain(|suite| suite.suite() == name),
            Quirk::OnlyCurve(name) => {
                provider.kx_groups = aws_lc_rs::ALL_KX_GROUPS.to_vec();
                provider.kx_groups.retain(|group| group.name() == name);
            }
            Quirk::Key(chosen) => algorithm = chosen,
            _ => {}
        }
    }

    let key = KeyPair::generate_for(algorithm).unwrap();
    let names = ["127.0.0.1", "hook.default.svc"].map(str::to_owned);
    let certificate = CertificateParams::new(names).unwrap().self_signed(&key).unwrap();
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());

    let mut tls = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone(); chain_length], key.into())
        .unwrap();
    tls.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
    (tls, certificate.pem())
}

impl MockState {
    fn accept(self: Arc<Self>, listener: &TcpListener) {
        for (number, socket) in listener.incoming().flatten().enumerate() {
            if self.is_stopped.load(Ordering::SeqCst) {
                return;
            }
            self.sockets.lock().insert(number, socket.try_clone().unwrap());
            let state = Arc::clone(&self);
            std::thread::spawn(move || {
                // An error means that the client has disconnected.
                drop(state.serve(socket));
                state.sockets.lock().remove(&number);
            });
        }
    }

    fn serve(&self, mut socket: TcpStream) -> io::Result<()> {
        socket.set_nodelay(true)?;
        match self.quirks[..] {
            // Closing a socket with unread data resets it.
            [Quirk::ResetsHandshake] => return socket.read_exact(&mut [0]),
            [Quirk::Handshake(bytes)] => socket.write_all(bytes)?,
            _ => {
                let tls = ServerConnection::new(Arc::clone(&self.tls)).unwrap();
                let mut stream = BufReader::new(StreamOwned::new(tls, socket.try_clone()?));
                stream.fill_buf()?;
                if stream.get_ref().conn.alpn_protocol() == Some(b"h2") {
                    self.serve_http2(&mut stream)?;
                } else {
                    self.serve_http1(&mut stream)?;
                }
            }
        }

        socket.shutdown(Shutdown::Write)?;
        io::copy(&mut socket, &mut io::sink()).map(drop)
    }

    fn serve_http1(&self, stream: &mut TlsStream) -> io::Result<()> {
        loop {
            let mut request = Vec::new();
            for line in stream.by_ref().lines() {
                match line?.to_lowercase().split_once(' ') {
                    Some(("content-length:", length)) => request.resize(length.parse().unwrap(), 0),
                    Some(_) => {}
                    None => break,
                }
            }

            stream.read_exact(&mut request)?;
            let body = (self.respond)(&serde_json::from_slice(&request)?);
            if self.closes_at_next_request.swap(false, Ordering::SeqCst) {
                return Ok(());
            }

            let response = self.http1_response(&body);
            stream.get_mut().write_all(response.as_bytes())?;
            if !response.starts_with("HTTP/1.1") {
                return Ok(());
            }
        }
    }

    fn http1_response(&self, body: &str) -> String {
        let mut head = "HTTP/1.1 200 OK\r\n".to_owned();
        for quirk in &self.quirks {
            match quirk {
                Quirk::Header(name, value) => head.push_str(&format!("{name}: {value}\r\n")),
                Quirk::Http1Response(make) => return make(body),
                Quirk::FirstResponds(status)
                    if !self.is_second_request.fetch_not(Ordering::SeqCst) =>
                {
                    return format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n");
                }
                _ => {}
            }
        }
        format!("{head}Content-Length: {}\r\n\r\n{body}", body.len())
    }

    fn serve_http2(&self, stream: &mut TlsStream) -> io::Result<()> {
        let mut preface = [0; 24];
        stream.read_exact(&mut preface)?;
        write_frame(stream, SETTINGS, 0, 0, &[])?;
        write_frame(stream, WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes())?;

        let mut request = Vec::new();
        loop {
            let mut head = [0; 9];
            stream.read_exact(&mut head)?;
            let [_, high, low, kind, flags, id @ ..] = head;
            let id = u32::from_be_bytes(id);
            let mut payload = vec![0; usize::from(u16::from_be_bytes([high, low]))];
            stream.read_exact(&mut payload)?;

            match kind {
                SETTINGS if flags != ACK => write_frame(stream, SETTINGS, ACK, 0, &[])?,
                DATA => request.extend(payload),
                _ => {}
            }
            if kind != DATA || flags != END_STREAM {
                continue;
            }

            let review = serde_json::from_slice(&std::mem::take(&mut request))?;
            if self.closes_at_next_request.swap(false, Ordering::SeqCst) {
                let last_processed = id.saturating_sub(2).to_be_bytes();
                return write_frame(stream, GO_AWAY, 0, 0, &[last_processed, [0; 4]].concat());
            }
            self.respond_over_http2(stream, id, &review)?;
        }
    }

    fn respond_over_http2(
        &self,
        stream: &mut TlsStream,
        id: u32,
        review: &Value,
    ) -> io::Result<()> {
        // In HPACK, 0x88 is `:status: 200`, and a zero byte begins a literal header.
        let mut headers = vec![0x88];
        for quirk in &self.quirks {
            match quirk {
                Quirk::Header(name, value) => {
                    headers.push(0);
                    for text in [name, value] {
                        headers.push(text.len().try_into().unwrap());
                        headers.extend(text.bytes());
                    }
                }
                Quirk::Panics => {
                    return write_frame(stream, RESET, 0, id, &INTERNAL_ERROR.to_be_bytes());
                }
                _ => {}
            }
        }

        write_frame(stream, HEADERS, END_HEADERS, id, &headers)?;
        write_frame(stream, DATA, END_STREAM, id, (self.respond)(review).as_bytes())
    }
}

fn write_frame(
    stream: &mut TlsStream,
    kind: u8,
    flags: u8,
    id: u32,
    payload: &[u8],
) -> io::Result<()> {
    let [high, low] = u16::try_from(payload.len()).unwrap().to_be_bytes();
    let head = [0, high, low, kind, flags];
    stream.get_mut().write_all(&[head.as_slice(), &id.to_be_bytes(), payload].concat())
}
