//! Rejects plain HTTP requests on the TLS port.

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

/// The prefixes by which plain HTTP requests are recognized. None of them can begin a TLS record,
/// whose first byte is below 0x20.
const METHODS: [&[u8; 5]; 5] = [b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO"];

/// The response that kube-apiserver sends to plain HTTP on its TLS port.
const RESPONSE: &[u8] =
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/// Responds with 400 and returns true if the client's first bytes are one of `METHODS`. If the
/// client sends nothing, returns false, and the TLS handshake then times out at the same deadline.
pub(super) async fn reject(stream: &mut TcpStream, deadline: Instant) -> bool {
    let mut head = [0; 5];
    let peeked = timeout_at(deadline, stream.peek(&mut head)).await;
    if !matches!(peeked, Ok(Ok(5))) || !METHODS.contains(&&head) {
        return false;
    }
    // Read the request first: closing with unread data resets the socket and loses the response.
    drop(stream.try_read(&mut [0; 4096]));
    drop(stream.write_all(RESPONSE).await);
    drop(stream.shutdown().await);
    true
}
