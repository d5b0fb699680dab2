//! Serves webhook calls that target the API server's own Service, `default/kubernetes`, in process.
//! These calls go through the filter chain as the user `system:apiserver`.
//!
//! A delay or rejection here counts as the webhook's failure, which `failurePolicy: Ignore` lets
//! through. So a call that this server only forwards takes the shorter chain in
//! `filters::webhook_call`, and is exempt from the stream limit and the end of streams at
//! shutdown. As in kube-apiserver, it is still audited, and admission still runs for `proxy`.

#[cfg(test)]
mod tests;

use std::sync::{Arc, Weak};

use auth::User;
use auth::user::{AUTHENTICATED_GROUP, MASTERS_GROUP};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::USER_AGENT;
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use https::client::Cause;
use https::webhook::Loopback;
use https::webhook_threads::WebhookThreads;

use super::filters::FilterChain;
use super::server::Server;
use crate::connections::{AbortResponse, ConnectionInfo, IncomingBody, RequestHandler as _};

/// The `User-Agent` of loopback calls. Requests with the `kube-apiserver/` prefix are still served
/// during shutdown, when in-flight writes may need their webhooks.
const AGENT: &str = "kube-apiserver/loopback";

/// Registers the handler for webhook calls that target this server itself.
pub(crate) fn connect(server: &Arc<Server>) {
    let mut user = User::new("system:apiserver").with_groups([MASTERS_GROUP, AUTHENTICATED_GROUP]);
    user.uid = uuid::Uuid::new_v4().to_string();
    let own = LoopbackServer {
        server: Arc::downgrade(server),
        user: Arc::new(user),
        _threads: WebhookThreads::shared(),
    };
    server.registry.catalog.set_loopback(Arc::new(own));
}

#[derive(Debug)]
struct LoopbackServer {
    /// A weak reference avoids a cycle: the server owns the catalog, which owns this struct.
    server: Weak<Server>,
    user: Arc<User>,
    /// A call can leave tasks on these threads, for example to release seats. Those tasks must
    /// finish even if the last webhook is deleted.
    _threads: Arc<WebhookThreads>,
}

impl Loopback for LoopbackServer {
    fn routes_to_endpoints(&self) -> bool {
        self.server.upgrade().is_some_and(|server| server.settings.aggregation.routes_to_endpoints)
    }

    fn serve(
        &self,
        mut request: Request<Bytes>,
        bytes_max: usize,
    ) -> BoxFuture<'_, Result<Response<Bytes>, Cause>> {
        *request.uri_mut() =
            request.uri().path_and_query().cloned().map(Uri::from).unwrap_or_default();
        request.headers_mut().insert(USER_AGENT, HeaderValue::from_static(AGENT));
        let connection = Arc::new(ConnectionInfo::of_server(Arc::clone(&self.user)));
        Box::pin(async move {
            let service = FilterChain(self.server.upgrade().ok_or(Cause::Closed)?);
            let response =
                Box::pin(service.serve(request.map(IncomingBody::whole), connection)).await;
            let (head, body) = response.into_parts();
            if head.extensions.get::<AbortResponse>().is_some() {
                return Err(Cause::Closed);
            }
            match Limited::new(body, bytes_max).collect().await {
                Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
                Err(error) if error.is::<LengthLimitError>() => Err(Cause::TooLarge(bytes_max)),
                Err(_) => Err(Cause::BodyCutOff),
            }
        })
    }
}
