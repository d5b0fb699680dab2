//! Lets an authorization webhook stop a controller's deletion.
//!
//! Only an explicit denial counts. The controllers need no role, because they must also work in
//! authorization modes that have none.

use api::status::Status;
use auth::User;
use auth::authorize::{Attributes, Decision, Forbidden, ResourceTarget, Target};
use registry::Registry;
use registry::resources::Resource;

/// Without a name, this asks for a `deletecollection`.
pub(crate) async fn check_deletion(
    registry: &Registry,
    user: &User,
    resource: &Resource,
    (namespace, name): (&str, &str),
) -> Result<(), Status> {
    let Some(authorizer) = registry.authorizer.remote() else { return Ok(()) };
    let target = Target::Resource(ResourceTarget {
        group: &resource.kind.group,
        version: &resource.kind.version,
        resource: &resource.described.plural,
        namespace,
        name,
        ..ResourceTarget::default()
    });
    let verb = if name.is_empty() { "deletecollection" } else { "delete" };
    let attributes = Attributes { user, verb, target };
    let authorization = authorizer.decide(&attributes).await.authorization;
    if authorization.decision != Decision::Deny {
        return Ok(());
    }
    let Forbidden { cause, .. } = Forbidden::new(&attributes, &authorization.reason);
    Err(Status::forbidden(resource.group_resource(), name, &cause))
}
