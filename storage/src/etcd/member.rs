//! Reaches one member of etcd, over TCP or a unix socket, with or without TLS.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use http::Uri;
use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

/// Builds the URL of a unix socket for use in [`super::Settings::members`]. Returns `None` if the
/// path is empty or too long. As with etcd's own client, the TLS certificate must match the
/// socket's file name without any `:port` suffix.
#[must_use]
pub fn socket_member(path: &str, is_tls: bool) -> Option<Uri> {
    if path.is_empty() {
        return None;
    }
    let scheme = if is_tls { "unixs" } else { "unix" };
    let url = format!("{scheme}://localhost/{}", utf8_percent_encode(path, NON_ALPHANUMERIC));
    url.parse().ok()
}

pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

#[derive(Debug, Clone)]
pub(super) struct EtcdMember(pub(super) Uri);

impl EtcdMember {
    fn socket_path(&self) -> Option<String> {
        let encoded = self.0.path().strip_prefix('/')?;
        if !matches!(self.0.scheme_str(), Some("unix" | "unixs")) {
            return None;
        }
        Some(percent_decode_str(encoded).decode_utf8_lossy().into_owned())
    }

    /// The scheme and authority of requests.
    pub(super) fn origin(&self) -> Uri {
        match self.0.scheme_str() {
            Some("unix") => Uri::from_static("http://localhost"),
            Some("unixs") => Uri::from_static("https://localhost"),
            _ => self.0.clone(),
        }
    }

    /// Opens a socket to the member. The socket stores the current time in `last_received`
    /// whenever bytes arrive.
    pub(super) async fn dial(
        &self,
        tls: &Arc<rustls::ClientConfig>,
        last_received: Arc<Mutex<Instant>>,
    ) -> io::Result<Box<dyn Socket>> {
        let is_tls = matches!(self.0.scheme_str(), Some("https" | "unixs"));
        let (socket, name): (Box<dyn Socket>, _) = if let Some(path) = self.socket_path() {
            let file = path.rsplit('/').next().unwrap_or_default();
            let name = file.rsplit_once(':').map_or(file, |(name, _)| name);
            (Box::new(UnixStream::connect(&path).await?), name.to_owned())
        } else {
            let host = self.0.host().unwrap_or_default().trim_matches(['[', ']']);
            let port = self.0.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
            let socket = TcpStream::connect((host, port)).await?;
            socket.set_nodelay(true)?;
            (Box::new(socket), host.to_owned())
        };
        let socket = IdleTrackingSocket { socket, last_received };
        if !is_tls {
            return Ok(Box::new(socket));
        }
        let name = ServerName::try_from(name).map_err(io::Error::other)?;
        Ok(Box::new(TlsConnector::from(Arc::clone(tls)).connect(name, socket).await?))
    }
}

/// Omits any user and password of the URL.
impl std::fmt::Display for EtcdMember {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let authority =
            self.0.authority().and_then(|authority| authority.as_str().rsplit('@').next());
        out.write_str(self.socket_path().as_deref().or(authority).unwrap_or_default())
    }
}

/// A socket that records when data last arrived, for the idle timeout.
struct IdleTrackingSocket {
    socket: Box<dyn Socket>,
    last_received: Arc<Mutex<Instant>>,
}

impl AsyncRead for IdleTrackingSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = Pin::new(&mut self.socket).poll_read(context, buffer);
        if read.is_ready() {
            *self.last_received.lock() = Instant::now();
        }
        read
    }
}

impl AsyncWrite for IdleTrackingSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
