//! The `binding` subresource, with which schedulers assign a pod to a node.

use api::status::Status;
use registry::resources::GroupVersionKind;

use super::super::Call;
use super::super::options::Write;
use super::{Asked, done};
use crate::serving::response::Reply;

/// Binds the pod named in the path, or in the body if the path has no name.
pub(super) async fn bind(mut call: Call<'_>) -> Result<Reply, Status> {
    let kind = GroupVersionKind::new("", "v1", "Binding");
    let Asked { object: binding, options, accepted } = call.asked(&kind, Write::Create).await?;
    call.check_given_namespace(&binding)?;
    let bound = call.context(&options, &call.name).bind(binding).await?;
    Ok(done(&call, &bound.metadata.resource_version, accepted))
}
