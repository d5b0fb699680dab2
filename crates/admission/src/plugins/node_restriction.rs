//! NodeRestriction: keeps a kubelet from writing other Nodes, or the objects that belong to them.
//!
//! Upstream: `Plugin.Admit` in `plugin/pkg/admission/noderestriction`.

use api::status::{GroupResource, Status};
use auth::User;
use auth::authorize::node::restriction::{self, Lookup, Refusal, Write, restrict};
use auth::authorize::{Authorizer, ResourceTarget};
use registry::Registry;
use registry::admission::{Attributes, Operation, Phase, Plugin};
use serde_json::Value;

pub(crate) struct NodeRestriction;

impl Plugin for NodeRestriction {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        phase == Phase::Restrict && request.user.is_some_and(|user| user.is_in("system:nodes"))
    }

    fn restrict(
        &self,
        request: &Attributes<'_>,
        object: &Value,
        authorizer: &dyn Authorizer,
    ) -> Result<(), Status> {
        let Attributes { registry, resource, subresource, namespace, name, .. } = *request;
        let Some(user) = request.user else { return Ok(()) };

        let operation = match request.operation {
            Operation::Create => restriction::Operation::Create,
            Operation::Update => restriction::Operation::Update,
            Operation::Delete => restriction::Operation::Delete,
            Operation::Connect => return Ok(()),
        };

        // In a `deletecollection`, each object is checked twice: without its name, then with it.
        // For ResourceSlices only the second check applies, because their content alone decides.
        let is_collection = request.operation == Operation::Delete && name.is_empty();
        if is_collection && request.group_kind() == ("resource.k8s.io", "ResourceSlice") {
            return Ok(());
        }
        let shown_name = if is_collection { "Unknown" } else { name };

        // Deletions, evictions and token requests do not carry the stored object.
        let stored = if request.writes_object() { None } else { cached(request) };
        let write = Write {
            resource: (&resource.kind.group, &resource.described.plural),
            subresource,
            namespace,
            name,
            operation,
            object,
            old: request.old.or(stored.as_ref()).unwrap_or(&Value::Null),
        };

        restrict(user, &write, &KubeletLookup { registry, authorizer, user }).map_err(|refusal| {
            match refusal {
                Refusal::Forbidden(why) => {
                    Status::denied_by_server(resource.group_resource(), shown_name, &why)
                }
                Refusal::NotFound(plural, name) => {
                    Status::not_found(GroupResource { group: "", resource: plural }, &name)
                }
            }
        })
    }
}

fn cached(request: &Attributes<'_>) -> Option<Value> {
    let key = request.resource.key(request.namespace, request.name);
    let entry = request.registry.served().stores.of(request.resource)?.cache.peek(&key)?;
    Some(entry.object.value(request.resource))
}

/// The cached objects and the kubelet's permissions.
struct KubeletLookup<'a> {
    registry: &'a Registry,
    authorizer: &'a dyn Authorizer,
    user: &'a User,
}

impl Lookup for KubeletLookup<'_> {
    fn may(&self, verb: &str, target: ResourceTarget<'_>) -> bool {
        self.authorizer.allows(self.user, verb, target)
    }

    fn find(&self, group: &str, plural: &str, namespace: &str, name: &str) -> Option<Value> {
        self.registry.served().object(group, plural, namespace, name)
    }
}
