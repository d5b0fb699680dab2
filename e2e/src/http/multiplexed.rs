//! An HTTP/2 connection that many threads share, as the watches and workers of a controller do.

use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use h2::RecvStream;
use h2::client::SendRequest;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use super::{Address, Head, Introduction, Message};

/// The timeout of each wait for the server.
const WAIT: Duration = Duration::from_secs(60);
/// The flow-control windows are those of Go's HTTP/2 client.
const STREAM_WINDOW: u32 = 4 << 20;
const CONNECTION_WINDOW: u32 = 1 << 30;
const BYTES_IN_TRANSIT: usize = 1 << 20;

pub(crate) struct Multiplexed {
    requests: SendRequest<Bytes>,
    url: String,
    latency: Duration,
    runtime: Arc<Runtime>,
}

impl Multiplexed {
    /// Connects with simulated latency: everything that the server sends arrives `latency` later,
    /// and a request's body follows its headers after half of that. Frames then cross each other
    /// in flight, as they do on a real network but hardly ever on loopback.
    pub(crate) fn connect(address: &Address, latency: Duration) -> io::Result<Self> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let tls = Introduction { protocols: vec!["h2"], identity: None }.config();
        let tls = TlsConnector::from(tls.map_err(io::Error::other)?);

        let requests = block_on(&runtime, async {
            let socket = TcpStream::connect(address.authority()).await?;
            socket.set_nodelay(true)?;
            let name = ServerName::from(socket.peer_addr()?.ip());
            let (mut incoming, outgoing) = socket.into_split();

            let (delayed, mut in_transit) = tokio::io::duplex(BYTES_IN_TRANSIT);
            tokio::spawn(async move {
                let mut buffer = vec![0; BYTES_IN_TRANSIT];
                while let length @ 1.. = incoming.read(&mut buffer).await? {
                    delay(latency).await;
                    in_transit.write_all(&buffer[..length]).await?;
                }
                io::Result::Ok(())
            });

            let stream = tls.connect(name, tokio::io::join(delayed, outgoing)).await?;
            let handshake = h2::client::Builder::new()
                .initial_window_size(STREAM_WINDOW)
                .initial_connection_window_size(CONNECTION_WINDOW)
                .max_local_error_reset_streams(None)
                .handshake(stream);
            let (requests, connection) = handshake.await.map_err(io::Error::other)?;
            tokio::spawn(connection);
            Ok(requests)
        })?;

        Ok(Self { requests, url: address.url(), latency, runtime: Arc::new(runtime) })
    }

    /// The error that has closed the connection, or `None` if it still accepts requests.
    pub(crate) fn why_closed(&self) -> Option<h2::Error> {
        self.runtime.block_on(self.requests.clone().ready()).err()
    }

    /// Sends a request, and reads the response's headers.
    pub(crate) fn open(&self, message: Message) -> io::Result<(Head, Box<dyn Read + Send>)> {
        let Message { method, path, mut headers, body } = message;
        if let Some(body) = &body {
            headers.push(("content-length".to_owned(), body.len().to_string()));
        }
        let request = http::Request::builder().method(&*method).uri(format!("{}{path}", self.url));
        let request =
            headers.iter().fold(request, |it, (name, value)| it.header(name, value.as_bytes()));
        let request = request.body(()).map_err(io::Error::other)?;

        let exchange = async {
            let mut requests = self.requests.clone().ready().await?;
            let (response, mut stream) = requests.send_request(request, body.is_none())?;
            if let Some(body) = body {
                delay(self.latency / 2).await;
                // Sending fails if the server has already responded and reset the stream.
                let _unwanted = stream.send_data(body.into(), true);
            }
            response.await
        };
        let response = block_on(&self.runtime, async { exchange.await.map_err(io::Error::other) })?;

        let (parts, stream) = response.into_parts();
        let headers = parts.headers.iter().map(|(name, value)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        let head = Head { status: parts.status.as_u16(), headers: headers.collect() };
        Ok((
            head,
            Box::new(ResponseBody {
                stream,
                unread: Bytes::new(),
                runtime: Arc::clone(&self.runtime),
            }),
        ))
    }
}

struct ResponseBody {
    stream: RecvStream,
    unread: Bytes,
    runtime: Arc<Runtime>,
}

impl Read for ResponseBody {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            self.unread = match block_on(&self.runtime, async { Ok(self.stream.data().await) })? {
                None => return Ok(0),
                // A server that has not read the whole request resets the stream with `NO_ERROR`
                // after a complete response.
                Some(Err(why)) if why.is_reset() && why.reason() == Some(h2::Reason::NO_ERROR) => {
                    return Ok(0);
                }
                Some(data) => data.map_err(io::Error::other)?,
            };
            let _closed = self.stream.flow_control().release_capacity(self.unread.len());
        }
        (&mut self.unread).reader().read(buffer)
    }
}

fn block_on<T>(runtime: &Runtime, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    runtime.block_on(async { timeout(WAIT, work).await? })
}

/// Sleeps unless `time` is zero: even a sleep of zero would last until the timer's next tick.
async fn delay(time: Duration) {
    if !time.is_zero() {
        sleep(time).await;
    }
}
