//! Tests connections from the client's side, over real sockets or over in-memory pipes with tokio's
//! clock paused.

mod certificates;
mod http;
mod limits;
mod stopping;
mod streams;
mod upgrades;
mod watches;

use std::net::SocketAddr;
use std::sync::Arc;

use ::http::header::{self, HeaderValue};
use ::http::{Request, Response, StatusCode, Version};
use axum::body::Body;
use hyper_util::rt::TokioIo;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::pem::PemObject as _;
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use settings::config::{Bounds, Protocol};
use system::shutdown::Shutdown;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{
    ClientAuthorities, ConnectionInfo, IncomingBody, LargeBody, RequestHandler, ServerTls,
    TlsError, TlsListener,
};
use crate::identity::pki::{Authority, Pair, PemFile, Subject};

const NOW: i64 = 1_780_000_000;

/// A response size that exceeds the socket buffers and HTTP/2 windows.
const LARGE_BYTES: usize = 8 << 20;

/// Responds with the protocol and client identity, or the headers if any are sensitive. `/wait`
/// never responds, `/watch` never ends, `/list` streams data without end, `/large` returns
/// [`LARGE_BYTES`], `/patient` does so without a write timeout, `/read` returns the body size,
/// `/close` closes the connection, and `/upgrade` upgrades it and waits for one byte.
#[derive(Clone)]
struct EchoHandler {
    waiting: Arc<Semaphore>,
}

impl EchoHandler {
    fn new() -> Self {
        Self { waiting: Arc::new(Semaphore::new(0)) }
    }

    fn upgrade(
        &self,
        request: &mut Request<IncomingBody>,
        connection: &ConnectionInfo,
    ) -> Response<Body> {
        let upgrade = hyper::upgrade::on(request);
        let heard = Arc::clone(&self.waiting);
        connection.continue_with(async move {
            let mut stream = TokioIo::new(upgrade.await.unwrap());
            stream.write_all(b"!").await.unwrap();
            stream.read_u8().await.unwrap();
            heard.add_permits(1);
            std::future::pending::<()>().await;
        });
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
        response.headers_mut().insert(header::UPGRADE, HeaderValue::from_static("x"));
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
        response
    }
}

impl RequestHandler for EchoHandler {
    async fn serve(
        &self,
        mut request: Request<IncomingBody>,
        connection: Arc<ConnectionInfo>,
    ) -> Response<Body> {
        match request.uri().path() {
            "/wait" => {
                self.waiting.add_permits(1);
                std::future::pending::<()>().await;
            }
            "/read" => {
                let body = http_body_util::BodyExt::collect(request.into_body()).await.unwrap();
                return Response::new(Body::from(body.to_bytes().len().to_string()));
            }
            "/close" => connection.close(),
            path @ ("/large" | "/patient") => {
                if path == "/patient" {
                    connection.write_timeout_waiver.grant();
                }
                return Response::new(Body::from(vec![b'x'; LARGE_BYTES]));
            }
            "/list" => {
                let chunks = std::iter::repeat_with(|| Ok::<_, std::io::Error>(vec![b'x'; 4096]));
                let mut response =
                    Response::new(Body::from_stream(futures_util::stream::iter(chunks)));
                response.extensions_mut().insert(LargeBody);
                return response;
            }
            "/watch" => {
                let first = futures_util::stream::iter([Ok::<_, std::io::Error>("started")]);
                let events = futures_util::StreamExt::chain(first, futures_util::stream::pending());
                return Response::new(Body::from_stream(events));
            }
            "/upgrade" => return self.upgrade(&mut request, &connection),
            _ => {}
        }

        if request.headers().values().any(HeaderValue::is_sensitive) {
            let shown = format!("{:?}", request.headers());
            return Response::new(Body::from(shown));
        }

        let version = match request.version() {
            Version::HTTP_2 => "HTTP/2",
            _ => "HTTP/1",
        };
        let now = jiff::Timestamp::now().as_second();
        let certificate = match connection.certificate.as_ref().map(|shown| shown.at(now)) {
            Some(certificate) if certificate.is_client => "verified",
            Some(certificate) if certificate.is_front_proxy => "proxied",
            Some(_) => "unverified",
            None => "anonymous",
        };
        Response::new(Body::from(format!("{version} {certificate}")))
    }
}

/// A CA with a serving certificate and a client certificate.
struct TestPki {
    authority: String,
    server: Pair,
    client: Pair,
}

fn new_pki() -> TestPki {
    let now = jiff::Timestamp::now().as_second().max(NOW);
    let authority = Authority::in_memory().unwrap();
    let issue = |subject: &Subject<'_>| authority.issue(subject, now).unwrap();
    let server = Subject::Server { names: vec!["localhost".to_owned()], addresses: Vec::new() };
    let server = issue(&server);
    let client = issue(&Subject::Client { user: "alice", groups: &["dev"] });
    TestPki { authority: authority.certificate, server, client }
}

fn file(name: &str, text: &str) -> PemFile {
    PemFile { path: name.into(), text: text.to_owned() }
}

/// A configuration with the default TLS versions and cipher suites.
fn server_tls(
    certificate: &PemFile,
    key: &PemFile,
    authorities: ClientAuthorities<'_>,
) -> Result<ServerTls, TlsError> {
    let protocol = Protocol::default();
    ServerTls::new(https::crypto::provider(), &protocol, certificate, key, authorities)
}

impl TestPki {
    fn tls(&self) -> ServerTls {
        server_tls(
            &file("server.crt", &self.server.certificate),
            &file("server.key", &self.server.key),
            ClientAuthorities {
                clients: Some(&file("ca.crt", &self.authority)),
                front_proxies: None,
            },
        )
        .unwrap()
    }

    /// A client that trusts this CA, offers `protocol` and may present a certificate.
    fn connector(&self, protocol: &str, certificate: Option<&Pair>) -> TlsConnector {
        self.connector_with_versions(rustls::DEFAULT_VERSIONS, protocol, certificate)
    }

    /// Like `connector`, but limited to these TLS versions.
    fn connector_with_versions(
        &self,
        versions: &[&'static rustls::SupportedProtocolVersion],
        protocol: &str,
        certificate: Option<&Pair>,
    ) -> TlsConnector {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.as_bytes()).unwrap()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(roots);

        let mut config = match certificate {
            Some(pair) => {
                let chain = crate::identity::pki::certificates(&pair.certificate);
                let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).unwrap();
                // `with_client_auth_cert` would reject an X.509 version 1 certificate.
                let key = rustls::crypto::aws_lc_rs::sign::any_supported_type(&key).unwrap();
                let shown = rustls::sign::CertifiedKey::new(chain, key);
                builder.with_client_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(
                    shown,
                )))
            }
            None => builder.with_no_client_auth(),
        };

        if !protocol.is_empty() {
            config.alpn_protocols = vec![protocol.as_bytes().to_vec()];
        }
        TlsConnector::from(Arc::new(config))
    }

    async fn connect(&self, server: &RunningListener, protocol: &str) -> TlsStream<TcpStream> {
        tls_handshake(&self.connector(protocol, None), server.socket().await).await
    }
}

async fn tls_handshake<IO>(connector: &TlsConnector, stream: IO) -> TlsStream<IO>
where
    IO: AsyncRead + AsyncWrite + Unpin,
{
    connector.connect(ServerName::try_from("localhost").unwrap(), stream).await.unwrap()
}

/// A server on a free port.
struct RunningListener {
    address: SocketAddr,
    shutdown: Shutdown,
    waiting: Arc<Semaphore>,
    ended: JoinHandle<()>,
}

impl RunningListener {
    fn start(tls: ServerTls) -> Self {
        let anywhere = SocketAddr::from(([127, 0, 0, 1], 0));
        Self::run(TlsListener::bind(anywhere, tls).unwrap())
    }

    fn run(listener: TlsListener) -> Self {
        let address = listener.local_address().unwrap();
        let shutdown = Shutdown::default();
        let echo = EchoHandler::new();
        let waiting = Arc::clone(&echo.waiting);
        let ended = tokio::spawn(listener.run(echo, shutdown.clone()));
        Self { address, shutdown, waiting, ended }
    }

    /// Waits until a request for `/wait`, or the first byte on an upgraded connection, has arrived.
    async fn until_request_waits(&self) {
        self.waiting.acquire().await.unwrap().forget();
    }

    async fn socket(&self) -> TcpStream {
        TcpStream::connect(self.address).await.unwrap()
    }
}

/// Sends a GET and keeps the connection open.
async fn send_get(stream: &mut (impl AsyncWrite + Unpin), path: &str) {
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
}

/// Reads until the response ends with `end`.
async fn read_until(stream: &mut (impl AsyncRead + Unpin), end: &str) -> String {
    let mut text = Vec::new();
    while !text.ends_with(end.as_bytes()) {
        text.push(stream.read_u8().await.unwrap());
    }
    String::from_utf8(text).unwrap()
}

/// Reads until the server closes the connection, ignoring errors.
async fn read_to_end(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut bytes = Vec::new();
    drop(stream.read_to_end(&mut bytes).await);
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Reads the body of an HTTP/2 response.
async fn read_body(response: h2::client::ResponseFuture) -> String {
    let mut body = response.await.unwrap().into_body();
    let mut bytes = Vec::new();
    while let Some(chunk) = body.data().await {
        bytes.extend_from_slice(&chunk.unwrap());
    }
    String::from_utf8(bytes).unwrap()
}

fn h2_get(path: &str) -> Request<()> {
    Request::get(format!("https://localhost{path}")).body(()).unwrap()
}
