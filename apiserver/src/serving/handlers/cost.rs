//! Estimates the CPU cost of requests. Only cheap requests run on their connection's thread.
//! Anything not listed here is assumed to be expensive, so a new route cannot block that thread by
//! accident.

use http::Method;
use registry::catalog::Served;
use registry::internal::work::CpuCost;
use registry::objects::ObjectStore;
use registry::resources::Resource;

use super::action::SubresourceAction;
use super::review::ReviewKind;
use super::route::{PathKind, RequestRoute, ResourceRoute};
use crate::serving::request::AuthorizedRequest;

/// Paths whose responses are small and need no stored object.
const CHEAP_PATHS: [&str; 4] = ["healthz", "livez", "readyz", "version"];

/// API groups in which even a write of a small object can be slow. Such writes compile regular
/// expressions and CEL, or check an RBAC role for privilege escalation.
const SLOW_GROUPS: [&str; 3] =
    ["apiextensions.k8s.io", "admissionregistration.k8s.io", "rbac.authorization.k8s.io"];

/// Estimates the CPU cost of a request before its handler runs. Two costs are added later: decoding
/// the body, once it is read, and encoding the objects of a get, list or watch.
pub(crate) fn expected_cost(
    served: &Served,
    request: &AuthorizedRequest,
    route: &RequestRoute,
) -> CpuCost {
    match route {
        RequestRoute::Objects(ResourceRoute::Stored { resource, namespace, name, kind }) => {
            let Some(store) = served.stores.of(resource) else { return CpuCost::NONE };
            let object_bytes = || {
                let entry = store.cache.peek(&resource.key(namespace, name));
                entry.map_or(0, |entry| entry.bytes)
            };
            match (kind, &request.parts.method) {
                (
                    PathKind::Collection | PathKind::AllNamespaces | PathKind::Watch,
                    &Method::GET,
                )
                | (PathKind::Collection, &Method::DELETE) => selection_cost(store, request),
                (PathKind::Object, &Method::GET) => CpuCost::NONE,
                (PathKind::Subresource(_), &Method::GET) => CpuCost::scanning(object_bytes()),
                _ if has_slow_writes(resource, *kind) => CpuCost::LONG,
                (PathKind::Collection, _) => CpuCost::NONE,
                (
                    PathKind::Object
                    | PathKind::Subresource(_)
                    | PathKind::Action(
                        SubresourceAction::Scale
                        | SubresourceAction::Token
                        | SubresourceAction::Bind,
                    ),
                    _,
                ) => CpuCost::parsing(object_bytes()),
                _ => CpuCost::LONG,
            }
        }
        RequestRoute::Objects(ResourceRoute::Review(
            ReviewKind::Token
            | ReviewKind::SelfSubject
            | ReviewKind::SelfSubjectAccess
            | ReviewKind::SubjectAccess
            | ReviewKind::LocalSubjectAccess(_),
        )) => CpuCost::NONE,
        RequestRoute::Other if is_cheap_path(&request.info.path) => CpuCost::NONE,
        // These handlers queue for a CPU time slice themselves if their document is not cached yet.
        RequestRoute::GroupVersion { .. } => CpuCost::NONE,
        RequestRoute::Other if is_cached_document(&request.info.path) => CpuCost::NONE,
        _ => CpuCost::LONG,
    }
}

fn is_cached_document(path: &str) -> bool {
    matches!(path, "/api" | "/apis") || path.starts_with("/openapi/")
}

fn is_cheap_path(path: &str) -> bool {
    path.split('/').nth(1).is_some_and(|first| CHEAP_PATHS.contains(&first))
}

/// Estimates the CPU cost of evaluating the request's selectors. It assumes the worst case, in
/// which every term is matched against every object of the resource.
fn selection_cost(store: &ObjectStore, request: &AuthorizedRequest) -> CpuCost {
    let (objects, _) = store.cache.size();
    let selectors = ["labelSelector", "fieldSelector"].map(|name| request.query.text(name).len());
    let bytes_per_object = 16 + selectors.iter().sum::<usize>();
    CpuCost::copying(objects.saturating_mul(bytes_per_object))
}

fn has_slow_writes(resource: &Resource, kind: PathKind) -> bool {
    // Updating a Namespace can be slow, because a new Pod Security level is checked against all of
    // its pods.
    let updates_namespace =
        kind == PathKind::Object && resource.key_prefix() == "/registry/namespaces/";
    updates_namespace
        || resource.strategy.has_expressions()
        || SLOW_GROUPS.contains(&&*resource.kind.group)
}
