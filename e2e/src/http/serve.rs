//! The server side of a connection.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::Value;

use super::Message;
use crate::error::Error;

/// Reads a request whose body is not chunked. `None` at the end of the connection.
pub(crate) fn read_request(reader: &mut impl BufRead) -> io::Result<Option<Message>> {
    let mut lines = reader.by_ref().lines();
    let Some(first) = lines.next().transpose()? else { return Ok(None) };
    let mut words = first.split(' ').map(str::to_owned);
    let method = words.next().unwrap_or_default();
    let path = words.next().unwrap_or_default();
    let mut headers = Vec::new();
    let mut body = None;

    for line in lines {
        let line = line?;
        let Some((name, value)) = line.split_once(':') else { break };
        if name.eq_ignore_ascii_case("content-length") {
            body = Some(vec![0; value.trim().parse().map_err(io::Error::other)?]);
        }
        headers.push((name.to_owned(), value.trim().to_owned()));
    }

    if let Some(body) = &mut body {
        reader.read_exact(body)?;
    }
    Ok(Some(Message { method, path, headers, body }))
}

/// Responds to each request with the request's own JSON body, after `respond` has changed it. A
/// request whose path starts with `/close` is the last on its connection.
pub(crate) fn serve_json(
    stream: impl Read + Write,
    respond: impl Fn(&mut Value),
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    while let Some(request) = read_request(&mut reader)? {
        let mut review: Value = serde_json::from_slice(&request.body.unwrap_or_default())?;
        respond(&mut review);

        let body = review.to_string();
        let is_last = request.path.starts_with("/close");
        let connection = if is_last { "Connection: close\r\n" } else { "" };
        let head = format!("HTTP/1.1 200 OK\r\n{connection}Content-Type: application/json");
        let response = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        reader.get_mut().write_all(response.as_bytes())?;
        reader.get_mut().flush()?;
        if is_last {
            break;
        }
    }
    Ok(())
}

/// Runs [`serve_json`] as a webhook on loopback, until the process ends. Returns its URL and its
/// `caBundle`.
pub(crate) fn serve_json_over_tls(
    respond: impl Fn(&mut Value) + Clone + Send + 'static,
) -> Result<(String, String), Error> {
    listen(respond).map_err(|why| Error::program("a webhook", why.to_string()))
}

fn listen(respond: impl Fn(&mut Value) + Clone + Send + 'static) -> io::Result<(String, String)> {
    let (config, certificate) = self_signed_tls(aws_lc_rs::default_provider())?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("https://{}/", listener.local_addr()?);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let tls = ServerConnection::new(Arc::clone(&config)).map_err(io::Error::other);
            let respond = respond.clone();
            std::thread::spawn(move || {
                stream.set_nodelay(true)?;
                serve_json(StreamOwned::new(tls?, stream), respond)
            });
        }
    });
    Ok((url, STANDARD.encode(certificate)))
}

/// Returns TLS settings with a self-signed certificate for 127.0.0.1, and that certificate in PEM.
pub(crate) fn self_signed_tls(provider: CryptoProvider) -> io::Result<(Arc<ServerConfig>, String)> {
    let signed = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]);
    let signed = signed.map_err(io::Error::other)?;
    let key = PrivatePkcs8KeyDer::from(signed.signing_key.serialize_der());
    let config = ServerConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_single_cert(vec![signed.cert.der().clone()], key.into())
        .map_err(io::Error::other)?;
    Ok((Arc::new(config), signed.cert.pem()))
}
