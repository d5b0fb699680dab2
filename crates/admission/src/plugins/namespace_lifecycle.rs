//! NamespaceLifecycle: new objects need a namespace that exists and is not terminating, and the
//! namespaces `default`, `kube-public` and `kube-system` cannot be deleted.
//!
//! Upstream: `Lifecycle.Admit` in `k8s.io/apiserver/pkg/admission/plugin/namespace/lifecycle`.

use api::status::{Cause, GroupResource, Status};
use auth::authorize::Authorizer;
use registry::admission::{
    Admitting, Attributes, Mutated, Operation, Pass, Phase, Plugin, Reservation,
};
use registry::errors;

use serde_json::Value;
use storage::cache::Freshness;

const NAMESPACES: GroupResource<'static> = GroupResource { group: "", resource: "namespaces" };

pub(crate) struct NamespaceLifecycle;

impl Plugin for NamespaceLifecycle {
    fn handles(&self, phase: Phase, request: &Attributes<'_>) -> bool {
        match (phase, request.operation) {
            // An empty namespace is left for validation to report.
            (Phase::Mutate | Phase::Reserve, Operation::Create) => {
                (phase == Phase::Mutate || request.subresource.is_empty())
                    && !request.namespace.is_empty()
                    // An access review must not reveal whether its namespace exists.
                    && request.group_kind() != ("authorization.k8s.io", "LocalSubjectAccessReview")
            }
            (Phase::Restrict, Operation::Delete) => request.group_kind() == ("", "Namespace"),
            _ => false,
        }
    }

    fn mutate<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        object: &'a mut Value,
        _: &'a mut Pass,
    ) -> Admitting<'a, Mutated> {
        Box::pin(async {
            if !is_cached_as_active(request) {
                check_namespace(request, object).await?;
            }
            Ok(Mutated::Unchanged)
        })
    }

    fn restrict(
        &self,
        request: &Attributes<'_>,
        _: &Value,
        _: &dyn Authorizer,
    ) -> Result<(), Status> {
        match kinds::admission::namespace_refusal(request.name) {
            Some(why) => Err(request.forbidden(&Value::Null, why)),
            None => Ok(()),
        }
    }

    /// Checks again: the namespace may have been finalized while webhooks were called.
    fn reserve<'a>(
        &'a self,
        request: &'a Attributes<'a>,
        object: &'a Value,
    ) -> Admitting<'a, Option<Box<dyn Reservation>>> {
        Box::pin(async {
            // The cache is good enough for an Event: if it outlives its namespace, it expires by
            // itself.
            let is_event = matches!(request.group_kind(), ("" | "events.k8s.io", "Event"));
            if !(is_event && is_cached_as_active(request)) {
                check_namespace(request, object).await?;
            }
            Ok(None)
        })
    }
}

/// Whether the store is shared and the cache shows the namespace as active. Trusting the cache
/// saves a call to etcd, but may miss a deletion that another replica has just begun.
fn is_cached_as_active(request: &Attributes<'_>) -> bool {
    let served = request.registry.served();
    let namespaces = served.stores.find("", "namespaces");
    namespaces.is_some_and(|store| store.is_shared()) && has_active_namespace(request)
}

/// Whether the cache has the request's namespace, and it is not being deleted.
pub(super) fn has_active_namespace(request: &Attributes<'_>) -> bool {
    let cached = request.registry.served().stores.peek("", "namespaces", "", request.namespace);
    cached.is_some_and(|namespace| namespace.object.metadata.deletion_timestamp.is_none())
}

/// Whether the request's namespace is being deleted; a 404 if there is none.
pub(super) async fn is_terminating(request: &Attributes<'_>) -> Result<bool, Status> {
    let served = request.registry.served();
    let name = request.namespace;
    let Some(namespaces) = served.stores.find("", "namespaces") else { return Ok(false) };
    let key = namespaces.resource.key("", name);
    let found = namespaces.cache.get(&key, Freshness::Consistent).await;
    let Some(namespace) = found.map_err(|error| errors::read(&error))? else {
        return Err(Status::not_found(NAMESPACES, name));
    };
    Ok(namespace.object.metadata.deletion_timestamp.is_some())
}

async fn check_namespace(request: &Attributes<'_>, object: &Value) -> Result<(), Status> {
    if !is_terminating(request).await? {
        return Ok(());
    }
    let name = request.namespace;
    let why =
        format!("unable to create new content in namespace {name} because it is being terminated");
    let mut status = request.forbidden(object, &why);
    status.details.get_or_insert_default().causes.push(Cause {
        reason: "NamespaceTerminating".to_owned(),
        message: format!("namespace {name} is being terminated"),
        field: "metadata.namespace".to_owned(),
        ..Cause::default()
    });
    Err(status)
}
