//! TCP and TLS connections with timeouts.

use std::io::{self, BufRead as _, Read, Write};
use std::net::{TcpStream, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use rustls::client::WantsClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{
    ClientConfig, ClientConnection, ConfigBuilder, DigitallySignedStruct, SignatureScheme,
    StreamOwned,
};

use crate::clock::Deadline;
use crate::error::Error;

/// How long [`Connection::send_watching`] waits for a response after each write.
const POLL_TIMEOUT: Duration = Duration::from_millis(1);

/// The size of each write in [`Connection::send_watching`].
const PIECE_BYTES: usize = 32 << 10;

/// The scheme, host and port of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    tls: bool,
    host: String,
    port: u16,
}

impl Address {
    /// Parses `http://host:port` or `https://host:port`. Anything after the port is ignored.
    ///
    /// # Errors
    ///
    /// [`Error::Address`]
    pub fn parse(url: &str) -> Result<Self, Error> {
        let wrong = || Error::Address(url.to_owned());
        let (scheme, rest) = url.split_once("://").ok_or_else(wrong)?;
        let tls = match scheme {
            "https" => true,
            "http" => false,
            _ => return Err(wrong()),
        };
        let (host, rest) = rest.split_once(':').ok_or_else(wrong)?;
        let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let port = rest[..digits].parse().map_err(|_| wrong())?;
        if host.is_empty() { Err(wrong()) } else { Ok(Self { tls, host: host.to_owned(), port }) }
    }

    /// `host:port`
    #[must_use]
    pub fn authority(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// `https://host:port`, or `http://host:port` without TLS.
    #[must_use]
    pub fn url(&self) -> String {
        format!("{}://{}", if self.tls { "https" } else { "http" }, self.authority())
    }

    /// The port.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Opens a plain TCP connection, regardless of the scheme.
    ///
    /// # Errors
    ///
    /// [`Error::Io`]
    pub fn tcp(&self, timeout: Duration) -> Result<TcpStream, Error> {
        let failed = Error::io("connecting");
        let mut addresses = self.authority().to_socket_addrs().map_err(&failed)?;
        let address = addresses
            .next()
            .ok_or_else(|| failed(io::Error::from(io::ErrorKind::AddrNotAvailable)))?;
        let socket = TcpStream::connect_timeout(&address, timeout).map_err(&failed)?;
        socket.set_nodelay(true).map_err(&failed)?;
        socket.set_read_timeout(Some(timeout)).map_err(&failed)?;
        socket.set_write_timeout(Some(timeout)).map_err(&failed)?;
        Ok(socket)
    }

    /// Opens a connection, with TLS if the scheme is `https`.
    ///
    /// # Errors
    ///
    /// [`Error::Io`] or [`Error::Tls`], or `Error::Address` if the host is not a valid server name.
    pub fn connect(&self, timeouts: Timeouts) -> Result<Connection, Error> {
        self.connect_as(timeouts, &Introduction::default())
    }

    /// Like [`Self::connect`], with ALPN protocols and a client certificate if TLS is used.
    ///
    /// # Errors
    ///
    /// Those of `connect`, or `Error::Http` if the client certificate or key is not valid PEM.
    pub fn connect_as(
        &self,
        timeouts: Timeouts,
        client: &Introduction,
    ) -> Result<Connection, Error> {
        let socket = self.tcp(timeouts.each)?;
        let name = ServerName::try_from(self.host.clone())
            .map_err(|_| Error::Address(self.host.clone()))?;
        let kind = if self.tls {
            let client = ClientConnection::new(client.config()?, name)?;
            Transport::Tls(Box::new(StreamOwned::new(client, socket)))
        } else {
            Transport::Plain(socket)
        };
        Ok(Connection { kind, each: timeouts.each, whole: timeouts.whole.map(Deadline::after) })
    }
}

/// The client's TLS handshake options.
#[derive(Debug, Default)]
pub struct Introduction {
    /// The ALPN protocols to offer, such as `h2`. Without any, HTTP/1.1 is used.
    pub protocols: Vec<&'static str>,
    /// The client certificate and its private key, in PEM.
    pub identity: Option<(String, String)>,
}

impl Introduction {
    pub(super) fn config(&self) -> Result<Arc<ClientConfig>, Error> {
        if self.protocols.is_empty() && self.identity.is_none() {
            return Ok(Arc::clone(&*TLS));
        }
        let mut config = match &self.identity {
            None => builder().with_no_client_auth(),
            Some((certificate, key)) => {
                let wrong = |why: pem::Error| {
                    Error::Http(format!("invalid client certificate or key: {why}"))
                };
                let chain = CertificateDer::pem_slice_iter(certificate.as_bytes());
                let chain = chain.collect::<Result<_, _>>().map_err(wrong)?;
                let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(wrong)?;
                builder().with_client_auth_cert(chain, key)?
            }
        };
        config.alpn_protocols =
            self.protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        Ok(Arc::new(config))
    }
}

/// The timeouts of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Timeouts {
    /// The timeout of each read or write.
    pub each: Duration,
    /// The timeout of all reads together; `None` for long-running streams.
    pub whole: Option<Duration>,
}

impl Timeouts {
    /// Sets both timeouts to `seconds`.
    #[must_use]
    pub fn of_seconds(seconds: u64) -> Self {
        let wait = Duration::from_secs(seconds);
        Self { each: wait, whole: Some(wait) }
    }
}

/// A connection to a server.
pub struct Connection {
    kind: Transport,
    each: Duration,
    whole: Option<Deadline>,
}

enum Transport {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Connection {
    /// The underlying TCP socket.
    #[must_use]
    pub fn socket(&self) -> &TcpStream {
        match &self.kind {
            Transport::Plain(socket) => socket,
            Transport::Tls(stream) => &stream.sock,
        }
    }

    /// The server's certificate in DER; `None` without TLS or before the handshake.
    #[must_use]
    pub fn server_certificate(&self) -> Option<&[u8]> {
        match &self.kind {
            Transport::Plain(_) => None,
            Transport::Tls(stream) => Some(stream.conn.peer_certificates()?.first()?),
        }
    }

    /// Sends a large message, checking for an early response between writes. A server may respond
    /// and close the connection before it has read everything, and a client that keeps sending
    /// would lose that response. Returns the response bytes received so far.
    ///
    /// # Errors
    ///
    /// If the socket fails and no response has arrived.
    pub(crate) fn send_watching(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let mut rest = bytes;
        while !rest.is_empty() {
            self.socket().set_write_timeout(Some(POLL_TIMEOUT))?;
            let piece = &rest[..rest.len().min(PIECE_BYTES)];
            let sent = self.write(piece);
            let response = self.read_available()?;
            if !response.is_empty() {
                return Ok(response);
            }
            match sent {
                Ok(sent) => rest = &rest[sent..],
                Err(why) if why.kind() == io::ErrorKind::WouldBlock => {}
                Err(why) => return Err(why),
            }
            if self.whole.is_some_and(Deadline::passed) {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
        self.socket().set_write_timeout(Some(self.each))?;
        self.flush()?;
        Ok(Vec::new())
    }

    /// Reads the bytes that have already arrived, if any.
    fn read_available(&mut self) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; PIECE_BYTES];
        self.socket().set_read_timeout(Some(POLL_TIMEOUT))?;
        let read = self.receive(&mut buffer);
        self.socket().set_read_timeout(Some(self.each))?;
        match read {
            Ok(length) => {
                buffer.truncate(length);
                Ok(buffer)
            }
            Err(why) if why.kind() == io::ErrorKind::TimedOut => Ok(Vec::new()),
            Err(why) => Err(why),
        }
    }

    fn receive(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = match &mut self.kind {
            Transport::Plain(socket) => socket.read(buffer),
            Transport::Tls(stream) => stream.read(buffer).or_else(|why| {
                let is_gone = matches!(
                    why.kind(),
                    io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
                );
                if !is_gone || !stream.conn.wants_write() {
                    return Err(why);
                }
                // Discard unsendable data, so that the write error does not hide an earlier
                // response.
                while stream.conn.wants_write() {
                    stream.conn.write_tls(&mut io::sink())?;
                }
                stream.read(buffer)
            }),
        };

        match read {
            // Treat a close without TLS `close_notify` as the end of the stream.
            Err(why) if why.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
            Err(why) if why.kind() == io::ErrorKind::WouldBlock => {
                Err(io::ErrorKind::TimedOut.into())
            }
            read => read,
        }
    }

    /// Reads from the socket once, using `buffer`, and appends the plaintext to `received`. On its
    /// own, rustls would read only 4 KiB per system call.
    ///
    /// # Errors
    ///
    /// If the socket or TLS fails, or the connection has ended.
    pub(crate) fn read_at_once(
        &mut self,
        buffer: &mut [u8],
        received: &mut Vec<u8>,
    ) -> io::Result<()> {
        let mut arrived = match self.socket().read(buffer)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            length => &buffer[..length],
        };
        let Transport::Tls(stream) = &mut self.kind else { return received.write_all(arrived) };
        while !arrived.is_empty() && stream.conn.read_tls(&mut arrived)? > 0 {
            stream.conn.process_new_packets().map_err(io::Error::other)?;
            let mut reader = stream.conn.reader();
            while let Ok(text @ [_, ..]) = reader.fill_buf() {
                let length = received.write(text)?;
                reader.consume(length);
            }
        }
        Ok(())
    }

    /// Restarts the overall read timeout, for the next request on a keep-alive connection.
    pub fn renew(&mut self, whole: Duration) {
        self.whole = Some(Deadline::after(whole));
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(whole) = self.whole {
            let wait = self.each.min(whole.left());
            if wait.is_zero() {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.socket().set_read_timeout(Some(wait))?;
        }
        self.receive(buffer)
    }
}

impl Write for Connection {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        match &mut self.kind {
            Transport::Plain(socket) => socket.write(buffer),
            Transport::Tls(stream) => stream.write(buffer),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.kind {
            Transport::Plain(socket) => socket.flush(),
            Transport::Tls(stream) => stream.flush(),
        }
    }
}

static TLS: LazyLock<Arc<ClientConfig>> =
    LazyLock::new(|| Arc::new(builder().with_no_client_auth()));

fn builder() -> ConfigBuilder<ClientConfig, WantsClientCert> {
    #[expect(deprecated, reason = "AWS-LC's first random number takes over 100 ms")]
    let mut provider = ring::default_provider();
    // The first gets the key share. ring's own list begins with P-384, which is much slower.
    provider.kx_groups =
        vec![ring::kx_group::X25519, ring::kx_group::SECP256R1, ring::kx_group::SECP384R1];
    let provider = Arc::new(provider);
    let verifier = Arc::new(AnyCertificate(Arc::clone(&provider)));
    #[expect(clippy::expect_used, reason = "the provider has suites for the default versions")]
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("default versions");
    builder.dangerous().with_custom_certificate_verifier(verifier)
}

/// Accepts every certificate: the servers under test generate their own at first start.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_from_urls() {
        let address = Address::parse("https://127.0.0.1:6443/ and more").unwrap();
        assert_eq!(address.url(), "https://127.0.0.1:6443");
        assert_eq!(address.port(), 6443);
        for wrong in ["127.0.0.1:1", "ftp://h:1", "http://h", "https://:1", "https://h:99999"] {
            assert!(Address::parse(wrong).is_err(), "{wrong}");
        }
    }
}
