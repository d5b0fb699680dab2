//! An HTTPS server for tests that responds with literal bytes.

#![allow(clippy::unwrap_used, missing_docs, reason = "only tests enable this module")]

use std::sync::Arc;

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls_pki_types::PrivateKeyDer;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::broadcast;
use tokio_rustls::TlsAcceptor;
use tokio_util::task::AbortOnDropHandle;

/// A request as it arrived.
#[derive(Debug, Clone)]
pub struct Seen {
    /// The index of the request's connection, counted from 0.
    pub connection: usize,
    /// The request line and the headers.
    pub head: String,
    pub body: String,
}

impl Seen {
    /// The path and the query.
    pub fn target(&self) -> &str {
        self.head.split(' ').nth(1).unwrap()
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

/// A response of known length. `head` is the status and any headers.
pub fn response(head: &str, body: &str) -> String {
    format!("HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// The head of a response that stays open, and whose body comes from [`Mock::stream`].
pub const STREAMED_RESPONSE: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n";

type Respond = dyn Fn(&Seen) -> String + Send + Sync;

/// Serves on loopback until it is dropped, with a certificate for 127.0.0.1 and `hook.default.svc`.
pub struct Mock {
    pub port: u16,
    pub certificate: String,
    pub seen: Arc<Mutex<Vec<Seen>>>,
    streamed: broadcast::Sender<String>,
    _task: AbortOnDropHandle<()>,
}

impl Mock {
    /// Starts the server. After a response that is not HTTP/1.1, it closes the connection without
    /// `close_notify`.
    pub async fn start(respond: impl Fn(&Seen) -> String + Send + Sync + 'static) -> Self {
        let (config, certificate) = server_config();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let seen = Arc::new(Mutex::new(Vec::new()));
        let noted = Arc::clone(&seen);
        let respond: Arc<Respond> = Arc::new(move |request| {
            noted.lock().push(request.clone());
            respond(request)
        });
        let streamed = broadcast::Sender::new(64);
        let texts = streamed.clone();
        let task = tokio::spawn(async move {
            for connection in 0..usize::MAX {
                let (socket, _) = listener.accept().await.unwrap();
                let respond = Arc::clone(&respond);
                tokio::spawn(serve(acceptor.clone(), socket, connection, respond, texts.clone()));
            }
        });
        Self { port, certificate, seen, streamed, _task: AbortOnDropHandle::new(task) }
    }

    /// Appends text to every open [`STREAMED_RESPONSE`], and returns their number.
    pub fn stream(&self, text: &str) -> usize {
        self.streamed.send(text.to_owned()).unwrap_or(0)
    }

    pub fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}{path}", self.port)
    }
}

/// TLS with a new certificate, and that certificate in PEM.
pub(crate) fn server_config() -> (ServerConfig, String) {
    let names = ["127.0.0.1", "hook.default.svc"].map(str::to_owned);
    let made = rcgen::generate_simple_self_signed(names).unwrap();
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(crate::crypto::provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key)
        .unwrap();
    (config, made.cert.pem())
}

async fn serve(
    acceptor: TlsAcceptor,
    socket: TcpStream,
    connection: usize,
    respond: Arc<Respond>,
    streamed: broadcast::Sender<String>,
) -> Option<()> {
    let mut stream = BufReader::new(acceptor.accept(socket).await.ok()?);
    loop {
        let mut seen = Seen { connection, head: String::new(), body: String::new() };
        while !seen.head.ends_with("\r\n\r\n") {
            stream.read_line(&mut seen.head).await.ok().filter(|read| *read > 0)?;
        }
        let length = seen.header("Content-Length").map_or(0, |length| length.parse().unwrap());
        (&mut stream).take(length).read_to_string(&mut seen.body).await.ok()?;

        let response = respond(&seen);
        stream.write_all(response.as_bytes()).await.ok()?;
        stream.flush().await.ok().filter(|()| response.starts_with("HTTP/1.1"))?;

        if response == STREAMED_RESPONSE {
            let mut texts = streamed.subscribe();
            drop(streamed);
            loop {
                stream.write_all(texts.recv().await.ok()?.as_bytes()).await.ok()?;
                stream.flush().await.ok()?;
            }
        }
    }
}
