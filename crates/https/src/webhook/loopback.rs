//! Calls to a webhook behind the Service `default/kubernetes`, which is this server.
//!
//! They are made with all permissions. So they stay in the process and follow no redirect: there is
//! no credential that an endpoint or a `caBundle` could lead elsewhere.

use std::fmt::Debug;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};

use crate::client::Cause;

/// How deep these calls may be nested. The request of a call can match its own webhook, and flow
/// control would not stop that loop.
const DEPTH_MAX: u8 = 2;

tokio::task_local! {
    static DEPTH: u8;
}

/// The server that calls the webhooks.
pub trait Loopback: Debug + Send + Sync {
    /// `--enable-aggregator-routing`
    fn routes_to_endpoints(&self) -> bool;

    /// Serves a request as the server's own user. The response's body may have up to `bytes_max`.
    fn serve(
        &self,
        request: Request<Bytes>,
        bytes_max: usize,
    ) -> Pin<Box<dyn Future<Output = Result<Response<Bytes>, Cause>> + Send + '_>>;
}

pub(super) struct LoopbackCall {
    server: Arc<dyn Loopback>,
    depth: u8,
}

impl LoopbackCall {
    /// It must be made in the task of the request that needs the webhook.
    pub(super) fn new(server: Arc<dyn Loopback>) -> Self {
        Self { server, depth: DEPTH.try_with(|depth| *depth).unwrap_or(0) + 1 }
    }

    pub(super) async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Cause> {
        if self.depth > DEPTH_MAX {
            let why = "too many nested calls to webhooks behind the Service default/kubernetes";
            return Err(Cause::Other(why.to_owned()));
        }
        DEPTH.scope(self.depth, self.server.serve(request, super::RESPONSE_BYTES_MAX)).await
    }
}
