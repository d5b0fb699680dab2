//! Estimates the CPU cost of requests. Only cheap requests run on their connection's thread.
//! Anything not listed here is assumed to be expensive, so a new route cannot block that thread by
//! accident.

use registry::Subresource;
use registry::catalog::Served;
use registry::objects::ObjectStore;
use registry::work::CpuCost;

use crate::serving::request::AuthorizedRequest;
use crate::serving::review_kind::ReviewKind;
use crate::serving::target::{StoredObjects, Target};

/// Paths whose responses are small and need no stored object.
const CHEAP_PATHS: [&str; 4] = ["healthz", "livez", "readyz", "version"];

/// API groups in which even a write of a small object can be slow. Such writes compile regular
/// expressions and CEL, or check an RBAC role for privilege escalation.
const SLOW_GROUPS: [&str; 3] =
    ["apiextensions.k8s.io", "admissionregistration.k8s.io", "rbac.authorization.k8s.io"];

/// Estimates the CPU cost of a request before its handler runs. Further costs are added later, such
/// as decoding the body, once it is read, and encoding the objects of a get, list or watch.
pub(crate) fn expected_cost(
    served: &Served,
    request: &AuthorizedRequest,
    target: &Target,
) -> CpuCost {
    match target {
        Target::Stored(stored) => cost_for_stored_objects(served, request, stored),
        Target::Review(
            ReviewKind::Token
            | ReviewKind::SelfSubject
            | ReviewKind::SelfSubjectAccess
            | ReviewKind::SubjectAccess
            | ReviewKind::LocalSubjectAccess(_),
        ) => CpuCost::NONE,
        Target::NonResource if is_cheap_path(&request.info.path) => CpuCost::NONE,
        // These handlers queue for a CPU time slice themselves if their document is not cached yet.
        Target::GroupVersion { .. } => CpuCost::NONE,
        Target::NonResource if is_cached_document(&request.info.path) => CpuCost::NONE,
        _ => CpuCost::LONG,
    }
}

fn cost_for_stored_objects(
    served: &Served,
    request: &AuthorizedRequest,
    stored: &StoredObjects,
) -> CpuCost {
    let StoredObjects { resource, namespace, name, .. } = stored;
    let Some(store) = served.stores.of(resource) else { return CpuCost::NONE };
    let object_bytes = || {
        let entry = store.cache.peek(&resource.key(namespace, name));
        entry.map_or(0, |entry| entry.bytes)
    };
    let subresource = request.info.subresource.as_str();
    let is_part_of_object = Subresource::find(subresource).is_some();

    match (request.info.verb.as_str(), subresource) {
        ("list" | "watch" | "deletecollection", _) => selection_cost(store, request),
        ("get", "") => CpuCost::NONE,
        ("get", _) if is_part_of_object => CpuCost::scanning(object_bytes()),
        _ if has_slow_writes(stored, subresource) => CpuCost::LONG,
        ("create", "") if name.is_empty() => CpuCost::NONE,
        (_, "" | "scale" | "token" | "binding") => CpuCost::parsing(object_bytes()),
        _ if is_part_of_object => CpuCost::parsing(object_bytes()),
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

fn has_slow_writes(
    StoredObjects { resource, name, .. }: &StoredObjects,
    subresource: &str,
) -> bool {
    // Updating a Namespace can be slow, because a new Pod Security level is checked against all of
    // its pods.
    let updates_namespace = !name.is_empty()
        && subresource.is_empty()
        && resource.key_prefix() == "/registry/namespaces/";
    updates_namespace
        || resource.strategy.has_expressions()
        || SLOW_GROUPS.contains(&&*resource.kind.group)
}
