//! The `binding` subresource, with which schedulers assign a pod to a node.

use super::super::options::WriteVerb;
use super::super::{OBJECT_TYPES, ResourceRequest};
use super::{SubresourceInput, success_reply};
use crate::serving::response::{HandlerReply, RequestFailure};
use api::meta::GroupVersionKind;

/// Binds the pod named in the path, or in the body if the path has no name.
pub(crate) async fn bind(mut call: ResourceRequest) -> Result<HandlerReply, RequestFailure> {
    call.check_accept(&OBJECT_TYPES)?;
    if call.request.info.resource != "bindings" {
        call.check_name_and_namespace_given()?;
    }

    let kind = GroupVersionKind::new("", "v1", "Binding");
    let SubresourceInput { object: binding, options, accepted } =
        call.read_input(&kind, WriteVerb::Create).await?;
    call.check_body_namespace(&binding)?;
    let bound = call.context(&options, &call.name).bind(binding).await?;
    Ok(success_reply(&call, &bound.metadata.resource_version, accepted))
}
