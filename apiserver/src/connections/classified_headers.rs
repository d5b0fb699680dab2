//! The response headers that report a request's API Priority and Fairness classification.

use apf::controller::Classification;
use http::header::CACHE_CONTROL;
use http::{HeaderMap, HeaderName, HeaderValue};

pub(crate) const AUDIT_ID: HeaderName = HeaderName::from_static("audit-id");
const FLOW_SCHEMA_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-flowschema-uid");
const PRIORITY_LEVEL_UID: HeaderName = HeaderName::from_static("x-kubernetes-pf-prioritylevel-uid");

pub(crate) const NOT_CACHED: HeaderValue = HeaderValue::from_static("no-cache, private");

/// The UIDs of a request's FlowSchema and priority level, as header values.
#[derive(Debug)]
pub(crate) struct ClassifiedHeaders([Option<HeaderValue>; 2]);

impl ClassifiedHeaders {
    pub(crate) fn of(classification: &Classification) -> Self {
        let uids = [classification.flow_schema_uid(), classification.priority_level_uid()];
        Self(uids.map(|uid| uid.try_into().ok()))
    }

    /// Builds a response's initial headers: `Cache-Control` and the two UIDs.
    pub(crate) fn to_map(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(CACHE_CONTROL, NOT_CACHED);
        headers.extend(self.uids());
        headers
    }

    /// The FlowSchema and priority level UID headers.
    pub(crate) fn uids(&self) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
        let named = [FLOW_SCHEMA_UID, PRIORITY_LEVEL_UID].into_iter().zip(&self.0);
        named.filter_map(|(name, uid)| Some((name, uid.clone()?)))
    }
}
