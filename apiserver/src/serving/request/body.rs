//! Reads request bodies, up to a size limit.

use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use api::status::Status;
use axum::BoxError;
use axum::body::{Body, HttpBody};
use bytes::{Bytes, BytesMut};
use codec::body::{BODY_BYTES_MAX, too_large};
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http_body_util::BodyExt as _;
use https::header_text;
use registry::work::{self, CpuCost};
use sync_wrapper::SyncWrapper;

use super::RequestContext;

/// The content of a body once it is read, shared by the attempts of a request.
pub(super) type SharedContent = Arc<OnceLock<Bytes>>;

/// A request body that has not been read yet.
pub(crate) struct RequestBody {
    /// `Body` is not `Sync`. The wrapper is, so handlers can hold a reference to their request
    /// across an await.
    incoming: SyncWrapper<Body>,
    record: Arc<RequestContext>,
    format: BodyFormat,
    /// Keeps the body after it is read, so that the request can be retried. `None` if no retry is
    /// possible.
    shared: Option<SharedContent>,
}

/// Distinguishes the formats in which a small body can expand to a large object: YAML through
/// aliases, and JSON Patch through `copy`.
#[derive(Clone, Copy)]
enum BodyFormat {
    Yaml,
    JsonPatch,
    Other,
}

impl BodyFormat {
    /// Whether the body may have YAML aliases or `copy` operations.
    fn may_expand(self, body: &[u8]) -> bool {
        match self {
            Self::Yaml => body.contains(&b'&') && body.contains(&b'*'),
            Self::JsonPatch => body.windows(4).any(|word| word == b"copy"),
            Self::Other => false,
        }
    }
}

impl RequestBody {
    pub(super) fn new(
        incoming: Body,
        head: &Parts,
        record: Arc<RequestContext>,
        shared: Option<SharedContent>,
    ) -> Self {
        let format = match header_text(&head.headers, &CONTENT_TYPE) {
            name if name.contains("yaml") => BodyFormat::Yaml,
            name if name.contains("json-patch") => BodyFormat::JsonPatch,
            _ => BodyFormat::Other,
        };
        Self { incoming: SyncWrapper::new(incoming), record, format, shared }
    }

    pub(super) fn into_parts(self) -> (Body, Option<SharedContent>) {
        (self.incoming.into_inner(), self.shared)
    }

    /// Returns a second handle for retrying the request. Once `self` has been read, that handle
    /// yields the same bytes.
    pub(super) fn share_for_retry(&mut self) -> Self {
        Self {
            incoming: SyncWrapper::new(Body::empty()),
            record: Arc::clone(&self.record),
            format: self.format,
            shared: Some(Arc::clone(self.shared.get_or_insert_default())),
        }
    }

    /// The content, if an earlier attempt has read it.
    pub(super) fn buffered_content(&self) -> Option<Bytes> {
        self.shared.as_ref()?.get().cloned()
    }

    /// Returns the body as a stream without a size limit, for proxying to a backend.
    pub(crate) fn unread(self) -> impl HttpBody<Data = Bytes, Error = BoxError> {
        let body = self.buffered_content().map_or(self.incoming.into_inner(), Body::from);
        body.map_err(axum::Error::into_inner)
    }
}

/// Reads a whole body, records its size, and reports the estimated cost of decoding it to the CPU
/// scheduler.
///
/// # Errors
///
/// 413 if it is too large, 400 if its chunks are malformed, 500 if its connection or stream broke.
pub(crate) async fn read_body(body: &mut RequestBody) -> Result<Bytes, Status> {
    let whole = match body.buffered_content() {
        Some(whole) => whole,
        None => work::without_turns(receive(body)).await?,
    };
    if let Some(shared) = &body.shared {
        shared.get_or_init(|| whole.clone());
    }
    let cost =
        if body.format.may_expand(&whole) { CpuCost::LONG } else { CpuCost::parsing(whole.len()) };
    work::announce(cost).await;
    Ok(whole)
}

/// Collects the frames of the body, and stops as soon as it exceeds the limit.
async fn receive(body: &mut RequestBody) -> Result<Bytes, Status> {
    let mut whole = BytesMut::new();
    while let Some(frame) = body.incoming.get_mut().frame().await {
        let frame = frame.map_err(|error| body_read_error(error, &body.record))?;
        let Ok(data) = frame.into_data() else { continue };
        if whole.len() + data.len() > BODY_BYTES_MAX {
            return Err(too_large());
        }
        whole.extend_from_slice(&data);
    }
    // The size is for the metrics, and for estimating the CPU cost of the audit event. Setting it
    // cannot fail, because a body is received only once.
    let _first = body.record.body_bytes.set(whole.len());
    Ok(whole.freeze())
}

/// The error for a body that cannot be read to its end.
fn body_read_error(error: axum::Error, record: &RequestContext) -> Status {
    let error = error.into_inner();
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    match cause.map(io::Error::kind) {
        Some(io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData) => {
            Status::bad_request(error.to_string())
        }
        // The connection broke, so no response is sent. Only the audit log and the metrics see this
        // 500, as in kube-apiserver.
        _ => {
            record.is_body_cut_off.store(true, Ordering::Relaxed);
            Status::failure(500, None, error.to_string())
        }
    }
}
