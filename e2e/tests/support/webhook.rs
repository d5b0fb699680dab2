//! A test webhook that serves with a certificate from the server's own CA.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};

type TlsStream = BufReader<StreamOwned<ServerConnection, TcpStream>>;

/// An admission or conversion webhook, which serves on its own thread until it is dropped.
pub(crate) struct Webhook {
    port: u16,
    ca_bundle: String,
    stopped: Arc<AtomicBool>,
    task: Option<JoinHandle<()>>,
}

impl Webhook {
    /// Responds to each review with the result of `handler`. On `None` the request is left hanging.
    /// `folder` is the API server's folder, whose serving certificate the webhook reuses.
    pub(crate) fn start(
        folder: &Path,
        handler: impl Fn(&Value) -> Option<Value> + Send + 'static,
    ) -> Self {
        let read = |name: &str| std::fs::read(folder.join("data/pki").join(name)).unwrap();
        let config = Arc::new(tls(&read("apiserver.crt"), &read("apiserver.key")));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();

        let stopped = Arc::new(AtomicBool::new(false));
        let stop = Arc::clone(&stopped);
        let task = std::thread::spawn(move || {
            let mut hanging = Vec::new();
            for stream in listener.incoming() {
                if stop.load(Ordering::Acquire) {
                    return;
                }

                let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
                let mut stream = BufReader::new(StreamOwned::new(connection, stream.unwrap()));
                // A client may disconnect early; that is not an error.
                let Ok(review) = read_review(&mut stream) else { continue };
                match handler(&review) {
                    Some(response) => drop(respond(stream, &response)),
                    None => hanging.push(stream),
                }
            }
        });

        Self { port, ca_bundle: STANDARD.encode(read("ca.crt")), stopped, task: Some(task) }
    }

    /// The `clientConfig` that points to this webhook at `path`.
    pub(crate) fn client_config(&self, path: &str) -> Value {
        let url = format!("https://127.0.0.1:{}{path}", self.port);
        json!({ "url": url, "caBundle": self.ca_bundle })
    }
}

impl Drop for Webhook {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Release);
        // Unblock `accept`, so that the thread sees the flag.
        drop(TcpStream::connect(("127.0.0.1", self.port)));
        if let Some(task) = self.task.take() {
            drop(task.join());
        }
    }
}

/// The TLS settings of a server, from PEM.
pub(crate) fn tls(chain: &[u8], key: &[u8]) -> ServerConfig {
    let chain = CertificateDer::pem_slice_iter(chain).collect::<Result<Vec<_>, _>>().unwrap();
    let key = PrivateKeyDer::from_pem_slice(key).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap()
}

/// Reads a request's JSON body, and adds the request path to it as the field `path`.
fn read_review(stream: &mut TlsStream) -> std::io::Result<Value> {
    let mut length = 0;
    let mut path = String::new();
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line)? == 0 || line == "\r\n" {
            break;
        }
        if let Some(target) = line.strip_prefix("POST ") {
            path = target.split(['?', ' ']).next().unwrap_or_default().to_owned();
        }
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
    }

    let mut body = vec![0; length];
    stream.read_exact(&mut body)?;
    let mut document: Value = serde_json::from_slice(&body)?;
    document["path"] = json!(path);
    Ok(document)
}

fn respond(stream: TlsStream, response: &Value) -> std::io::Result<()> {
    let text = response.to_string();
    let mut stream = stream.into_inner();
    let length = text.len();
    let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n");
    stream.write_all(head.as_bytes())?;
    stream.write_all(text.as_bytes())?;
    stream.flush()
}
