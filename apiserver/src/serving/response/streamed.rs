//! Streams a large response while it is being encoded, so that the whole body need not be in
//! memory. YAML over HTTP/1.0 is encoded in full first, because it needs a `Content-Length`.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use codec::MediaType;
use http::Version;
use registry::work::{self, CpuCost};
use tokio::time::Instant;
use tuning::Tunable;

use super::gzip::GzipEncoder;
use super::{GZIP_BYTES_MIN, HandlerReply, marked_as_gzip, with_body};
use crate::connections::LargeBody;
use crate::serving::cpu::{CpuScheduler, StreamJob};
use crate::serving::request::AuthorizedRequest;

/// The target size of a chunk. Whole objects are appended until the chunk exceeds it.
const CHUNK_BYTES: Tunable = Tunable::new(GZIP_BYTES_MIN);
/// Extra capacity, so that the last object of a chunk seldom makes its buffer grow.
const SPARE_BYTES: usize = 32 * 1024;

/// Marks a response whose body is encoded, or read from an aggregated server, while it is sent. The
/// request keeps its flow control seats until the body ends or the request timeout passes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnfinishedBody;

/// A response extension with the deadline for sending a streamed body. If the body is not read to
/// its end by then, the metrics count the request as terminated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BodyDeadline(pub(crate) Option<Instant>);

/// The source of a response body.
pub(crate) trait ChunkSource: Send + 'static {
    /// Appends the next part, until `out` is longer than `bytes` or the body has ended.
    fn fill(&mut self, out: &mut Vec<u8>, bytes: usize) -> impl Future<Output = ()> + Send;

    /// An estimate of the body's size, for allocating the first chunk.
    fn expected_bytes(&self) -> usize;

    /// Whether the whole body has been written.
    fn has_ended(&self) -> bool;
}

/// A 200 response with the body from `source`. A small body is sent whole, with its length.
pub(crate) async fn stream_if_large(
    cpu: &Arc<CpuScheduler>,
    request: &AuthorizedRequest,
    content_type: &'static str,
    mut source: impl ChunkSource,
) -> HandlerReply {
    let record = &request.record;

    let mut first =
        Vec::with_capacity(source.expected_bytes().min(CHUNK_BYTES.get() + SPARE_BYTES));
    // HTTP/1.0 ends a stream only by closing the connection, and a truncated YAML list is still
    // valid YAML. So such a client needs `Content-Length` to know that it has all items.
    let needs_length =
        request.parts.version == Version::HTTP_10 && content_type == MediaType::Yaml.name();
    let first_bytes = if needs_length {
        usize::MAX
    } else if record.accepts_gzip() {
        // The first chunk must show whether the response is large enough to be compressed.
        GZIP_BYTES_MIN
    } else {
        CHUNK_BYTES.get()
    };

    source.fill(&mut first, first_bytes).await;
    if first.len() <= first_bytes {
        return HandlerReply::Raw(Box::new(with_body(record, 200, content_type, first.into())));
    }

    let gzip = record.accepts_gzip().then(GzipEncoder::default);
    let sender = Box::new(ChunkSender { source, chunk: first, gzip, deadline: request.deadline });
    let state = (sender, Arc::clone(cpu), StreamJob::of(request));
    // An error or a panic aborts the body instead of ending it normally, so the client can tell
    // that it is incomplete.
    let chunks = futures_util::stream::try_unfold(state, |(mut sender, cpu, job)| async move {
        let chunk = cpu.run_response(&job, pin!(sender.next())).await?;
        io::Result::Ok(chunk.map(|chunk| (chunk, (sender, cpu, job))))
    });

    let mut response = with_body(record, 200, content_type, Body::from_stream(chunks));
    response.extensions_mut().insert(UnfinishedBody);
    response.extensions_mut().insert(BodyDeadline(request.deadline));
    response.extensions_mut().insert(LargeBody);
    HandlerReply::Raw(Box::new(if record.accepts_gzip() {
        marked_as_gzip(response)
    } else {
        response
    }))
}

struct ChunkSender<S> {
    source: S,
    /// The bytes that are encoded but not sent yet.
    chunk: Vec<u8>,
    gzip: Option<GzipEncoder>,
    /// The request's deadline. Encoding stops then, so that it does not go on after the request has
    /// lost its seats.
    deadline: Option<Instant>,
}

impl<S: ChunkSource> ChunkSender<S> {
    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        if self.chunk.is_empty() {
            if self.source.has_ended() {
                return Ok(None);
            }
            if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                return Err(io::ErrorKind::TimedOut.into());
            }
            self.chunk = Vec::with_capacity(CHUNK_BYTES.get() + SPARE_BYTES);
            self.source.fill(&mut self.chunk, CHUNK_BYTES.get()).await;
        }
        let chunk = Bytes::from(std::mem::take(&mut self.chunk));
        let Some(gzip) = &mut self.gzip else { return Ok(Some(chunk)) };
        work::announce(CpuCost::scanning(chunk.len())).await;
        let mut compressed = Vec::with_capacity(chunk.len());
        gzip.push(&chunk, &mut compressed)?;
        if self.source.has_ended() {
            gzip.finish(&mut compressed);
        }
        Ok(Some(Bytes::from(compressed)))
    }
}
