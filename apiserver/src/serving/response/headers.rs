//! Sets the headers that almost all responses share.

use http::header::{CACHE_CONTROL, WARNING};
use http::{HeaderMap, HeaderValue};

use crate::connections::classified_headers::{AUDIT_ID, NOT_CACHED};
use crate::serving::request::RequestContext;

/// The initial headers of a response; [`insert_common`] completes them.
pub(super) fn initial_headers(record: &RequestContext) -> HeaderMap {
    record.turn.get().map(|turn| turn.headers.to_map()).unwrap_or_default()
}

/// Adds the flow control UID headers to a response that may not have been built with
/// [`initial_headers`].
pub(super) fn insert_classification(headers: &mut HeaderMap, record: &RequestContext) {
    for (name, uid) in record.turn.get().into_iter().flat_map(|turn| turn.headers.uids()) {
        headers.insert(name, uid);
    }
}

pub(super) fn insert_common(headers: &mut HeaderMap, record: &RequestContext) {
    headers.entry(CACHE_CONTROL).or_insert(NOT_CACHED);
    insert_audit_id(headers, record);
}

pub(super) fn insert_audit_id(headers: &mut HeaderMap, record: &RequestContext) {
    if let Ok(value) = HeaderValue::from_bytes(record.audit_id_bytes()) {
        headers.insert(AUDIT_ID, value);
    }
}

pub(super) fn append_warnings(headers: &mut HeaderMap, record: &RequestContext) {
    for warning in record.warnings() {
        if let Ok(value) = HeaderValue::from_bytes(warning.as_bytes()) {
            headers.append(WARNING, value);
        }
    }
}
