//! Converts an [`AuthorizedRequest`] to an HTTP request for axum's router, and back again for the
//! handler's extractor.

use std::sync::Arc;

use api::query::Query;
use auth::User;
use auth::request_info::RequestInfo;
use axum::extract::Request;
use http::Uri;
use tokio::time::Instant;

use super::body::SharedContent;
use super::{AuthorizationProof, AuthorizedRequest, RequestBody, RequestContext};
use crate::connections::ConnectionInfo;

/// The request extension with the results of the filters. Only an authorized request can make one.
#[derive(Clone)]
struct FilterResults {
    proof: AuthorizationProof,
    record: Arc<RequestContext>,
    info: Arc<RequestInfo>,
    user: Arc<User>,
    connection: Arc<ConnectionInfo>,
    deadline: Option<Instant>,
    /// The URI as the client sent it.
    uri: Uri,
    query: Query,
    shared_content: Option<SharedContent>,
}

impl AuthorizedRequest {
    /// Converts the request for the router, which matches `routed_uri`. The extractor restores the
    /// client's URI.
    pub(crate) fn into_http(self, routed_uri: Uri) -> Request {
        let Self { record, parts, query, info, user, body, deadline, connection, _proof: proof } =
            self;
        let (body, shared_content) = body.into_parts();
        let mut request = Request::from_parts(*parts, body);
        let uri = std::mem::replace(request.uri_mut(), routed_uri);
        request.extensions_mut().insert(FilterResults {
            proof,
            record,
            info,
            user,
            connection,
            deadline,
            uri,
            query,
            shared_content,
        });
        request
    }

    /// The reverse of [`Self::into_http`]. `None` if the request has not passed the filters.
    pub(crate) fn from_http(request: Request) -> Option<Self> {
        let (mut parts, body) = request.into_parts();
        let results = parts.extensions.remove::<FilterResults>()?;
        parts.uri = results.uri;
        let record = results.record;
        Some(Self {
            body: RequestBody::new(body, &parts, Arc::clone(&record), results.shared_content),
            parts: Box::new(parts),
            record,
            query: results.query,
            info: results.info,
            user: results.user,
            deadline: results.deadline,
            connection: results.connection,
            _proof: results.proof,
        })
    }
}
