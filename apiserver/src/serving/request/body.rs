//! Reads request bodies, up to a size limit.

use std::error::Error as _;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::status::Status;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;

use super::Record;
use crate::connections::Arriving;

/// The largest body of a request.
pub const BODY_BYTES_MAX: usize = 3 * 1024 * 1024;

/// A body that was not read yet.
pub struct RequestBody {
    incoming: Arriving,
    record: Arc<Record>,
}

impl RequestBody {
    pub(super) fn new(incoming: Arriving, record: Arc<Record>) -> Self {
        Self { incoming, record }
    }

    /// The body as a stream of any length, to be passed on.
    pub(crate) fn unread(self) -> Arriving {
        self.incoming
    }

    /// The body size that the client declared.
    pub(crate) fn announced_bytes(&self) -> Option<usize> {
        self.incoming.size_hint().exact()?.try_into().ok()
    }
}

/// Reads a whole body, and records its size.
///
/// # Errors
///
/// 413 if it is too large, 400 if its chunks are malformed, 500 if its connection or stream broke.
pub async fn read_body(body: &mut RequestBody) -> Result<Bytes, Status> {
    let too_large = || Status::request_entity_too_large(&format!("limit is {BODY_BYTES_MAX}"));
    let mut whole = BytesMut::new();
    while let Some(frame) = body.incoming.frame().await {
        let frame = frame.map_err(|error| unreadable(&error, &body.record))?;
        let Ok(data) = frame.into_data() else { continue };
        if whole.len() + data.len() > BODY_BYTES_MAX {
            return Err(too_large());
        }
        whole.extend_from_slice(&data);
    }
    // A body is read once.
    let _first = body.record.body_bytes.set(whole.len());
    Ok(whole.freeze())
}

fn unreadable(error: &hyper::Error, record: &Record) -> Status {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    match cause.map(io::Error::kind) {
        Some(io::ErrorKind::InvalidInput | io::ErrorKind::InvalidData) => {
            Status::bad_request(error.to_string())
        }
        // Only the audit log and the metrics see this code, which is kube-apiserver's.
        _ => {
            record.is_cut_off.store(true, Ordering::Relaxed);
            Status::failure(500, None, error.to_string())
        }
    }
}
