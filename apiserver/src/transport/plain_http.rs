//! An answer for clients that forgot the `s` of `https`.

use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

/// How requests begin. A TLS record begins with a byte below 0x20.
const METHODS: [&[u8; 5]; 5] = [b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO"];

/// What kube-apiserver says.
const ANSWER: &[u8] =
    b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/// Whether the client spoke HTTP without TLS; it was told so then. Whoever says nothing at all is
/// left to the handshake, which has the same deadline.
pub(super) async fn answered(stream: &mut TcpStream, deadline: Instant) -> bool {
    let mut head = [0; 5];
    let peeked = timeout_at(deadline, stream.peek(&mut head)).await;
    if !matches!(peeked, Ok(Ok(5))) || !METHODS.contains(&&head) {
        return false;
    }
    // What was sent has to be read, or closing the socket takes the answer back.
    drop(stream.try_read(&mut [0; 4096]));
    drop(stream.write_all(ANSWER).await);
    drop(stream.shutdown().await);
    true
}
