//! The `binding` subresource, with which schedulers assign a pod to a node.

use api::status::Status;
use registry::resources::GroupVersionKind;

use super::super::ResourceRequest;
use super::super::options::WriteVerb;
use super::{SubresourceInput, success_reply};
use crate::serving::response::HandlerReply;

/// Binds the pod named in the path, or in the body if the path has no name.
pub(super) async fn bind(mut call: ResourceRequest<'_>) -> Result<HandlerReply, Status> {
    let kind = GroupVersionKind::new("", "v1", "Binding");
    let SubresourceInput { object: binding, options, accepted } =
        call.read_input(&kind, WriteVerb::Create).await?;
    call.check_body_namespace(&binding)?;
    let bound = call.context(&options, &call.name).bind(binding).await?;
    Ok(success_reply(&call, &bound.metadata.resource_version, accepted))
}
