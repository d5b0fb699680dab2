//! The headers that stand in almost every answer.

use apf::controller::Classification;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue};

use crate::request::Record;

pub(crate) const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");
const FLOW_SCHEMA_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-flowschema-uid");
const PRIORITY_LEVEL_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid");

const NOT_CACHED: HeaderValue = HeaderValue::from_static("no-cache, private");
/// Keeps the place of what each answer says for itself: a copied map has no room to spare.
const TO_BE_TOLD: HeaderValue = HeaderValue::from_static("");

/// The headers that answers begin with if their requests were classified alike. To copy a map is
/// cheaper than to fill one, which hashes long names byte by byte.
#[derive(Debug)]
pub struct ClassifiedHeaders(HeaderMap);

impl ClassifiedHeaders {
    pub(crate) fn of(classification: &Classification) -> Self {
        let usual =
            [(CONTENT_TYPE, TO_BE_TOLD), (CACHE_CONTROL, NOT_CACHED), (AUDIT_ID, TO_BE_TOLD)];
        let uids = [
            (FLOW_SCHEMA_UID, classification.flow_schema_uid()),
            (PRIORITY_LEVEL_UID, classification.priority_level_uid()),
        ];
        let uids = uids.into_iter().filter_map(|(name, uid)| Some((name, uid.try_into().ok()?)));
        Self(usual.into_iter().chain(uids).collect())
    }

    /// Those that tell how the request was classified.
    pub(crate) fn uids(&self) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
        let with_value = |name| self.0.get(&name).cloned().map(|uid| (name, uid));
        [FLOW_SCHEMA_UID, PRIORITY_LEVEL_UID].into_iter().filter_map(with_value)
    }
}

/// The first headers of an answer; [`insert_usual`] completes them.
pub(super) fn first(record: &Record, content_type: &'static str) -> HeaderMap {
    let mut headers = record.turn.get().map(|turn| turn.headers.0.clone()).unwrap_or_default();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers
}

/// For answers that may have begun otherwise than with [`first`].
pub(super) fn insert_classification(headers: &mut HeaderMap, record: &Record) {
    for (name, uid) in record.turn.get().into_iter().flat_map(|turn| turn.headers.uids()) {
        headers.insert(name, uid);
    }
}

pub(super) fn insert_usual(headers: &mut HeaderMap, record: &Record) {
    headers.entry(CACHE_CONTROL).or_insert(NOT_CACHED);
    insert_audit_id(headers, record);
}

pub(super) fn insert_audit_id(headers: &mut HeaderMap, record: &Record) {
    if let Ok(value) = HeaderValue::from_str(&record.audit_id) {
        headers.insert(AUDIT_ID, value);
    }
}
