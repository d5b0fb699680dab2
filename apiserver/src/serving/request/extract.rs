//! Passes an [`AuthorizedRequest`] through axum: as an HTTP request with its own head and body, and
//! back as a handler's extractor.

use std::sync::Arc;

use api::status::Status;
use auth::User;
use auth::request_info::RequestInfo;
use axum::extract::{FromRequest, Request};
use http::Uri;
use tokio::time::Instant;

use super::body::SharedContent;
use super::query::Query;
use super::{AuthorizationProof, AuthorizedRequest, RequestBody, RequestContext};
use crate::connections::ConnectionInfo;
use crate::serving::response::RequestFailure;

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
}

#[doc(hidden)]
impl FromRequest<()> for AuthorizedRequest {
    type Rejection = RequestFailure;

    async fn from_request(request: Request, (): &()) -> Result<Self, RequestFailure> {
        let (mut parts, body) = request.into_parts();
        let Some(results) = parts.extensions.remove::<FilterResults>() else {
            return Err(Status::internal_error("the request has not passed the filters").into());
        };
        parts.uri = results.uri;
        let record = results.record;
        Ok(Self {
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
