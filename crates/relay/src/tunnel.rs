//! The tunnel of port-forward: the client's WebSocket messages carry the bytes of SPDY.

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};

use crate::splice::write;
use crate::{CHUNK_BYTES, web_socket};

pub(crate) async fn run(
    client: impl AsyncRead + AsyncWrite + Unpin,
    backend: impl AsyncRead + AsyncWrite,
) {
    let (mut sender, mut receiver) = web_socket::open(client).await;
    let (mut from_backend, mut to_backend) = tokio::io::split(backend);
    let input = async {
        while let Some(bytes) = receiver.next().await {
            // A backend that has left may still have output to be read.
            drop(write(&mut to_backend, &bytes).await);
        }
    };
    let output = async {
        let mut buffer = Vec::with_capacity(CHUNK_BYTES);
        while from_backend.read_buf(&mut buffer).await.is_ok_and(|read| read > 0)
            && sender.send(buffer.clone()).await.is_some()
        {
            buffer.clear();
        }
    };
    tokio::select! {
        () = input => {}
        () = output => {}
    }
    drop((from_backend, to_backend));
    sender.close(receiver).await;
}
