//! Copies bytes in both directions.

use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::source::ChunkReader;

/// How long one direction may be idle once the other has ended. The limit is needed because a peer
/// that has disconnected looks the same as one that has only half-closed its socket.
const HALF_CLOSED_IDLE_MAX: Duration = Duration::from_secs(300);
/// How long a client's input is discarded after the backend has left. Closing a socket with unread
/// input resets it, and the client would lose the output that it has not read yet.
pub(crate) const LINGER: Duration = Duration::from_secs(30);

enum BrokenSide {
    Reader,
    Writer,
}

/// Copies bytes in both directions. Unlike tokio's `copy_bidirectional`, this delivers the
/// backend's last output even if the backend accepts no more input.
pub(crate) async fn run(client: impl AsyncRead + AsyncWrite, backend: impl AsyncRead + AsyncWrite) {
    let (mut from_client, mut to_client) = tokio::io::split(client);
    let (mut from_backend, mut to_backend) = tokio::io::split(backend);
    let half_closed = CancellationToken::new();
    // An error means that the client has left.
    let input = pin!(async {
        match copy(&mut from_client, &mut to_backend, &half_closed).await {
            Err(BrokenSide::Reader) => return Err(()),
            Err(BrokenSide::Writer) => {
                let mut sink = tokio::io::sink();
                drop(timeout(LINGER, tokio::io::copy(&mut from_client, &mut sink)).await);
            }
            Ok(()) => {}
        }
        Ok(())
    });
    let output = pin!(async {
        match copy(&mut from_backend, &mut to_client, &half_closed).await {
            Err(BrokenSide::Writer) => Err(()),
            Err(BrokenSide::Reader) | Ok(()) => Ok(()),
        }
    });
    let _ended = tokio::try_join!(input, output);
}

/// Copies until the reader ends, and then closes the writer's half.
async fn copy(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    half_closed: &CancellationToken,
) -> Result<(), BrokenSide> {
    let _ends = half_closed.clone().drop_guard();
    let mut source = ChunkReader::new(reader);

    let end = loop {
        source.buffer.clear();
        let idle = async {
            half_closed.cancelled().await;
            sleep(HALF_CLOSED_IDLE_MAX).await;
        };
        let read = tokio::select! {
            biased;
            read = source.read() => read,
            () = idle => Err(ErrorKind::TimedOut.into()),
        };

        match read {
            Ok(0) => break Ok(()),
            Ok(_) => write(writer, &source.buffer).await.map_err(|_| BrokenSide::Writer)?,
            // Many peers end TLS without `close_notify`.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => break Ok(()),
            Err(_) => break Err(BrokenSide::Reader),
        }
    };

    drop(timeout(HALF_CLOSED_IDLE_MAX, writer.shutdown()).await);
    end
}

pub(crate) async fn write(writer: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    writer.write_all(bytes).await?;
    writer.flush().await
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
    use tokio::task::JoinHandle;

    use super::*;
    use crate::CHUNK_BYTES;

    const PIPE_BYTES: usize = 1024;

    fn spliced() -> (DuplexStream, DuplexStream, JoinHandle<()>) {
        let (client, near) = duplex(PIPE_BYTES);
        let (backend, far) = duplex(PIPE_BYTES);
        (client, backend, tokio::spawn(run(near, far)))
    }

    #[tokio::test(start_paused = true)]
    async fn a_reader_that_has_stopped_stops_the_writer() {
        let (_client, mut backend, _task) = spliced();
        let mut taken = 0;
        while let Ok(written) = timeout(LINGER, backend.write(&[0; 100])).await {
            taken += written.unwrap();
            assert!(taken <= CHUNK_BYTES + 2 * PIPE_BYTES);
        }
        assert!(taken >= 2 * PIPE_BYTES);
    }

    #[tokio::test(start_paused = true)]
    async fn a_half_closed_stream_lasts_until_it_is_silent() {
        let (mut client, mut backend, task) = spliced();
        sleep(HALF_CLOSED_IDLE_MAX * 10).await;
        client.shutdown().await.unwrap();
        assert_eq!(backend.read(&mut [0]).await.unwrap(), 0);
        for byte in 0..5 {
            sleep(HALF_CLOSED_IDLE_MAX / 2).await;
            backend.write_u8(byte).await.unwrap();
            assert_eq!(client.read_u8().await.unwrap(), byte);
        }
        task.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_output_arrives_although_input_is_refused() {
        let (mut client, mut backend, _task) = spliced();
        backend.write_all(&[1; 2 * PIPE_BYTES]).await.unwrap();
        drop(backend);
        client.write_all(&[0; 4 * PIPE_BYTES]).await.unwrap();
        assert_eq!(client.read_to_end(&mut Vec::new()).await.unwrap(), 2 * PIPE_BYTES);
    }
}
