//! The response headers that depend on a request's classification.

use apf::controller::Classification;
use http::header::{CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue};

pub(crate) const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");
const FLOW_SCHEMA_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-flowschema-uid");
const PRIORITY_LEVEL_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid");

pub(crate) const NOT_CACHED: HeaderValue = HeaderValue::from_static("no-cache, private");
/// Reserves the entry for a per-response value, because a cloned map has no spare capacity.
const PLACEHOLDER: HeaderValue = HeaderValue::from_static("");

/// The initial response headers, shared by requests with the same classification. Cloning a map is
/// cheaper than filling one, which hashes long names byte by byte.
#[derive(Debug)]
pub struct ClassifiedHeaders(HeaderMap);

impl ClassifiedHeaders {
    pub(crate) fn of(classification: &Classification) -> Self {
        let usual =
            [(CONTENT_TYPE, PLACEHOLDER), (CACHE_CONTROL, NOT_CACHED), (AUDIT_ID, PLACEHOLDER)];
        let uids = [
            (FLOW_SCHEMA_UID, classification.flow_schema_uid()),
            (PRIORITY_LEVEL_UID, classification.priority_level_uid()),
        ];
        let uids = uids.into_iter().filter_map(|(name, uid)| Some((name, uid.try_into().ok()?)));
        Self(usual.into_iter().chain(uids).collect())
    }

    /// A copy to start a response with.
    pub(crate) fn to_map(&self) -> HeaderMap {
        self.0.clone()
    }

    /// The FlowSchema and priority level UID headers.
    pub(crate) fn uids(&self) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
        let with_value = |name| self.0.get(&name).cloned().map(|uid| (name, uid));
        [FLOW_SCHEMA_UID, PRIORITY_LEVEL_UID].into_iter().filter_map(with_value)
    }
}
