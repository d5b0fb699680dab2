//! Authorizes the controllers' writes.
//!
//! An explicit denial stops a write, unless that is a write of a Fault. A missing permission stops
//! a write only if RBAC is enabled and the default roles grant that permission, which means that
//! someone has revoked it. So the controllers also work in authorization modes without roles, and
//! so do the simulated components for which Kubernetes has no default role.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use api::status::{GroupResource, Status};
use auth::User;
use auth::authorize::rbac::{PolicyObjects, RbacIndex, bootstrap};
use auth::authorize::{Attributes, Decision, Forbidden, ResourceTarget, Target};
use auth::user::NODES_GROUP;
use registry::Registry;
use registry::resources::Resource;
use registry::write::WriteContext;
use serde_json::Value;
use tokio::time::Instant;

use crate::access::rbac::planned::{ObjectKey, PlannedPolicy};
use crate::client::users;
use crate::dynamic_admission::WAIT_MAX;
use crate::informer::in_force::InForce;
use crate::{Client, Controller};

/// The API group of the kind Fault. Only `system:masters` may write Faults, but the controllers are
/// exempt, so that a Fault is still deleted with its owner.
const FAULTS_GROUP: &str = "rehearsal.apiserver.test";

/// The RBAC state that the controllers share.
#[derive(Default)]
pub(crate) struct Roles {
    /// Lets a write wait until RBAC changes have taken effect. Unset unless RBAC is enabled.
    pub(crate) in_force: InForce,
    pub(crate) planned: OnceLock<PlannedPolicy>,
    /// The `--load` manifests that replace the rules of a role or the subjects of a binding. The
    /// start must not restore the default rules or subjects of these objects.
    pub(crate) left_to_manifests: OnceLock<BTreeMap<ObjectKey, Value>>,
    defaults: OnceLock<RbacIndex>,
}

fn is_granted_by_default(client: &Client, attributes: &Attributes<'_>) -> bool {
    let defaults = client.roles.defaults.get_or_init(|| {
        let mut policy = PolicyObjects::default();
        for object in bootstrap::objects(*client.features()).flatten() {
            if let Err(error) = policy.add(&object) {
                tracing::error!(%error, "a default role cannot be read");
            }
        }
        RbacIndex::build(&policy)
    });
    defaults.authorize(attributes).is_allowed()
}

/// The authorization target for an object, or for its collection if the name is empty.
pub(crate) fn target<'a>(
    resource: &'a Resource,
    (namespace, name): (&'a str, &'a str),
) -> ResourceTarget<'a> {
    let is_namespace = resource.kind.group.is_empty() && resource.kind.kind == "Namespace";
    ResourceTarget {
        group: &resource.kind.group,
        version: &resource.kind.version,
        resource: &resource.described.plural,
        namespace: if is_namespace { name } else { namespace },
        name,
        ..ResourceTarget::default()
    }
}

/// Whether a write can skip authorization.
fn is_exempt(client: &Client, user: &User, target: ResourceTarget<'_>) -> bool {
    // A kubelet gets no write permission from the default roles, so it has none to lose.
    let needs_role = client.roles.in_force.is_followed() && !user.is_in(NODES_GROUP);
    (!needs_role && client.authorizer.remote().is_none()) || is_fault(client, target)
}

/// Whether the target is the built-in Fault resource. Checking the group is not enough: a CRD can
/// use the same group, and without `--enable-rehearsal` even the same resource name.
fn is_fault(client: &Client, target: ResourceTarget<'_>) -> bool {
    if target.group != FAULTS_GROUP {
        return false;
    }
    let served = client.served();
    let store = served.stores.find(target.group, target.resource);
    store.is_some_and(|store| client.catalog.is_built_in(&store.resource))
}

/// Authorizes a built-in controller's write to the object of `write`.
pub(crate) async fn check_write(
    client: &Client,
    verb: &str,
    write: &WriteContext<'_>,
) -> Result<(), Status> {
    check(client, client.acting_as.user(), verb, target_of(write)).await
}

fn target_of<'a>(write: &WriteContext<'a>) -> ResourceTarget<'a> {
    let object = target(write.resource, (write.namespace, write.name));
    ResourceTarget { subresource: write.subresource.name, ..object }
}

/// Whether the authorizers may delay or refuse a controller's write. This calls no webhook.
#[must_use]
pub fn may_be_unauthorized(
    registry: &Registry,
    controller: Controller,
    verb: &str,
    write: &WriteContext<'_>,
) -> bool {
    let user = users::of(controller).user();
    registry.authorizer.remote().is_some()
        || !registry.authorizer.allows(user, verb, as_in_path(verb, target_of(write)))
}

/// Clears the name for a create, because the URL of a POST to a collection has no name.
fn as_in_path<'a>(verb: &str, mut target: ResourceTarget<'a>) -> ResourceTarget<'a> {
    if verb == "create" && target.subresource.is_empty() {
        target.name = "";
    }
    target
}

/// Fails with a 403 if the request is denied, or if its default RBAC permission was revoked.
pub(crate) async fn check(
    client: &Client,
    user: &User,
    verb: &str,
    target: ResourceTarget<'_>,
) -> Result<(), Status> {
    if is_exempt(client, user, target) {
        return Ok(());
    }

    let target = as_in_path(verb, target);
    let roles = &client.roles.in_force;
    roles.wait(Instant::now() + WAIT_MAX).await?;

    let attributes = Attributes { user, verb, target: Target::Resource(target) };
    let authorization = match client.authorizer.remote() {
        Some(authorizer) => authorizer.decide(&attributes).await.authorization,
        None => client.authorizer.authorize(&attributes),
    };

    let is_refused = match authorization.decision {
        Decision::Allow => false,
        Decision::Deny => true,
        Decision::NoOpinion => roles.is_followed() && is_granted_by_default(client, &attributes),
    };
    if !is_refused {
        return Ok(());
    }

    let Forbidden { cause, .. } = Forbidden::new(&attributes, &authorization.reason);
    let resource = GroupResource { group: target.group, resource: target.resource };
    Err(Status::denied_by_server(resource, target.name, &cause))
}
