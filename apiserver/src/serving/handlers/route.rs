//! Resolves request paths to routes.
//!
//! axum routes only the non-resource paths. Resource paths change with every CRD and have
//! kube-apiserver's own 404s and 405s, so they are looked up in the catalog.

use std::sync::Arc;

use super::action::SubresourceAction;
use super::components;
use super::review::ReviewKind;
use crate::telemetry::metrics::RouteKind;
use registry::Subresource;
use registry::internal::{is_disabled, is_group_disabled};
use registry::resources::{Resource, Resources};

/// The destination of a request path.
#[derive(Debug)]
pub(crate) enum RequestRoute {
    /// A resource.
    Objects(ResourceRoute),
    /// An unknown path in a built-in group.
    UnknownInGroup,
    /// The discovery document of a group version.
    GroupVersion { group: String, version: String },
    /// The discovery document of a group.
    Group(String),
    /// Any other path.
    Other,
}

/// What a resource path refers to: stored objects, a review or a ComponentStatus.
#[derive(Debug)]
pub(crate) enum ResourceRoute {
    /// Stored objects.
    Stored { resource: Arc<Resource>, namespace: String, name: String, kind: PathKind },
    /// A review, which is never stored.
    Review(ReviewKind),
    /// One ComponentStatus, or all if the name is empty.
    Components { name: String },
}

impl RequestRoute {
    /// The kind of route, for the labels of request metrics.
    pub(crate) fn metrics_target(&self) -> RouteKind {
        match self {
            Self::Objects(ResourceRoute::Stored { kind: PathKind::Unknown, .. }) => {
                RouteKind::UnknownSubresource
            }
            Self::Objects(ResourceRoute::Stored { resource, name, .. }) => RouteKind::Resource {
                is_built_in: resource.is_typed(),
                is_named: !name.is_empty(),
                removed_release: resource
                    .deprecation
                    .as_ref()
                    .map(|deprecation| deprecation.removed_release.unwrap_or_default()),
            },
            Self::Objects(ResourceRoute::Review(_)) => {
                RouteKind::Resource { is_built_in: true, is_named: false, removed_release: None }
            }
            Self::Objects(ResourceRoute::Components { name }) => RouteKind::Resource {
                is_built_in: true,
                is_named: !name.is_empty(),
                removed_release: Some(""),
            },
            _ => RouteKind::Other,
        }
    }
}

/// The kind of path for a stored resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PathKind {
    Collection,
    /// A read-only collection across all namespaces.
    AllNamespaces,
    Object,
    /// A subresource that is part of the object, such as `status`.
    Subresource(Subresource),
    /// A subresource with its own kind, such as `scale`.
    Action(SubresourceAction),
    /// The deprecated watch path: `…/watch/…`.
    Watch,
    /// A subresource that a custom resource does not have.
    Unknown,
}

impl ResourceRoute {
    /// The fields of `Stored`. Panics for other variants, which the caller handles first.
    pub(crate) fn into_parts(self) -> (Arc<Resource>, String, String, PathKind) {
        match self {
            Self::Stored { resource, namespace, name, kind } => (resource, namespace, name, kind),
            other => unreachable!("{other:?} is not stored"),
        }
    }
}

/// Whether the API group contains any built-in resources.
fn is_built_in_group(resources: &Resources, group: &str) -> bool {
    ReviewKind::has_group(group) || resources.is_typed_group(group)
}

/// Resolves a path, which must be decoded and begin with a slash.
pub(crate) fn route(resources: &Resources, path: &str) -> RequestRoute {
    let path = match path.trim_end_matches('/') {
        "" => path,
        trimmed => trimmed,
    };
    let mut parts = path.split(['/']).skip(1);
    let (group, rest): (&str, Vec<&str>) = match parts.next() {
        Some("api") => ("", parts.collect()),
        Some("apis") => match parts.next() {
            Some(group) if !group.is_empty() => (group, parts.collect()),
            _ => return RequestRoute::Other,
        },
        _ => return RequestRoute::Other,
    };
    // An unknown path in a custom resource's group is treated as a non-resource path.
    let is_typed = || is_built_in_group(resources, group);
    let unknown = || if is_typed() { RequestRoute::UnknownInGroup } else { RequestRoute::Other };
    match rest[..] {
        [] if group.is_empty() || !(resources.has_group(group) || ReviewKind::has_group(group)) => {
            RequestRoute::Other
        }
        [] => RequestRoute::Group(group.to_owned()),
        [version] => {
            let group = group.to_owned();
            let version = version.to_owned();
            if resources.has_version(&group, &version) || ReviewKind::has_version(&group, &version)
            {
                RequestRoute::GroupVersion { group, version }
            } else {
                unknown()
            }
        }
        // This path is authorized as the verb `proxy`, so it must not reach a custom resource named
        // `proxy`.
        [_, "proxy", ..] => unknown(),
        [version, "watch", ref rest @ ..] => match stored_route(resources, group, version, rest) {
            Some(ResourceRoute::Stored {
                resource,
                namespace,
                name,
                kind: PathKind::Collection | PathKind::AllNamespaces | PathKind::Object,
            }) => RequestRoute::Objects(ResourceRoute::Stored {
                resource,
                namespace,
                name,
                kind: PathKind::Watch,
            }),
            _ => unknown(),
        },
        [version, ref rest @ ..] => {
            let resource_route = stored_route(resources, group, version, rest)
                .or_else(|| ReviewKind::find(group, version, rest).map(ResourceRoute::Review))
                .or_else(|| {
                    let name = components::find(group, version, rest)?;
                    resources.has_group(group).then_some(ResourceRoute::Components { name })
                });
            resource_route.map_or_else(unknown, RequestRoute::Objects)
        }
    }
}

/// Returns `route` unchanged, unless its group or resource is disabled. In that case, returns the
/// route for an unknown path.
pub(crate) fn unless_disabled(
    resources: &Resources,
    path: &str,
    route: RequestRoute,
) -> RequestRoute {
    let group =
        path.strip_prefix("/apis/").and_then(|rest| rest.split('/').next()).unwrap_or_default();
    if is_group_disabled(resources, group) {
        return RequestRoute::Other;
    }
    let RequestRoute::Objects(resource_route) = &route else { return route };
    let plural =
        match resource_route {
            ResourceRoute::Stored {
                name, kind: PathKind::Action(SubresourceAction::Bind), ..
            } if name.is_empty() => "bindings",
            ResourceRoute::Stored { resource, .. } => resource.described.plural.as_str(),
            ResourceRoute::Review(_) => {
                path.trim_end_matches('/').rsplit('/').next().unwrap_or_default()
            }
            ResourceRoute::Components { .. } => "componentstatuses",
        };
    if is_disabled(resources, group, plural) { RequestRoute::UnknownInGroup } else { route }
}

fn stored_route(
    resources: &Resources,
    group: &str,
    version: &str,
    parts: &[&str],
) -> Option<ResourceRoute> {
    let (within_namespace, namespace, parts) = match parts {
        // An empty namespace means all namespaces.
        ["namespaces", namespace, resource, ..] if !matches!(*resource, "status" | "finalize") => {
            (true, *namespace, &parts[2..])
        }
        _ => (false, "", parts),
    };
    let (plural, rest) = parts.split_first()?;
    if (group, *plural, rest.is_empty()) == ("", "bindings", true) && !namespace.is_empty() {
        // The legacy `bindings` resource, where the body names the pod.
        return Some(ResourceRoute::Stored {
            resource: Arc::clone(resources.find(group, version, "pods")?),
            namespace: namespace.to_owned(),
            name: String::new(),
            kind: PathKind::Action(SubresourceAction::Bind),
        });
    }
    let resource = resources.find(group, version, plural)?;
    if within_namespace && !resource.described.namespaced {
        return None;
    }
    // For built-in resources, the handler rejects an empty name.
    let may_lack_name = resource.is_typed();
    let (name, kind) = match rest {
        [] => ("", PathKind::Collection),
        [name] if !name.is_empty() => (*name, PathKind::Object),
        [name, subresource] if may_lack_name || !name.is_empty() => {
            match subresource_kind(resource, subresource) {
                None if !resource.is_typed() => (*name, PathKind::Unknown),
                found => (*name, found?),
            }
        }
        [name, "proxy", ..] if may_lack_name || !name.is_empty() => {
            (*name, subresource_kind(resource, "proxy")?)
        }
        _ => return None,
    };
    let has_namespace = !namespace.is_empty() || (within_namespace && resource.is_typed());
    let kind = match kind {
        kind if has_namespace || !resource.described.namespaced => kind,
        PathKind::Collection => PathKind::AllNamespaces,
        _ => return None,
    };
    Some(ResourceRoute::Stored {
        resource: Arc::clone(resource),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        kind,
    })
}

/// Resolves a subresource name, if the resource has that subresource.
fn subresource_kind(resource: &Resource, subresource: &str) -> Option<PathKind> {
    resource.described.subresources.iter().find(|known| known.name == subresource)?;
    Subresource::find(subresource)
        .map(PathKind::Subresource)
        .or_else(|| SubresourceAction::find(subresource).map(PathKind::Action))
}

#[cfg(test)]
#[expect(deprecated, reason = "tests may assume the default Kubernetes version")]
mod tests {
    use super::*;
    use registry::RuntimeConfig;

    fn kind(path: &str) -> String {
        match route(&Resources::built_in(&RuntimeConfig::default()), path) {
            RequestRoute::Objects(ResourceRoute::Stored {
                name,
                kind: PathKind::Subresource(subresource),
                ..
            }) => {
                format!("{} {name}", subresource.name)
            }
            RequestRoute::Objects(ResourceRoute::Stored { name, kind, .. }) => {
                format!("{kind:?} {name}")
            }
            other => format!("{other:?}"),
        }
    }

    const BASE: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";

    #[test]
    fn paths_resolve_to_collections_objects_and_status() {
        for (path, expected) in [
            ("/flowschemas", "Collection "),
            ("/flowschemas/", "Collection "),
            ("/flowschemas//", "Collection "),
            ("/flowschemas/a", "Object a"),
            ("/flowschemas/a/status", "status a"),
            ("/flowschemas/a/nope", "UnknownInGroup"),
            ("/flowschemas/a/status/x", "UnknownInGroup"),
            ("/watch/flowschemas", "Watch "),
            ("/watch/flowschemas/a", "Watch a"),
            ("/namespaces/default/flowschemas", "UnknownInGroup"),
            ("/nopes", "UnknownInGroup"),
        ] {
            assert_eq!(kind(&format!("{BASE}{path}")), expected, "{path}");
        }
    }

    #[test]
    fn paths_may_have_empty_name_and_namespace_segments() {
        for (path, expected) in [
            ("/api/v1/namespaces//pods", "Collection "),
            ("/api/v1/pods", "AllNamespaces "),
            ("/api/v1/namespaces//pods/p", "Object p"),
            ("/api/v1/namespaces//nodes", "UnknownInGroup"),
            ("/api/v1/namespaces//status", "status "),
            ("/api/v1/namespaces//", "Collection "),
            ("/api/v1/namespaces/n/pods//", "Collection "),
            ("/api/v1/namespaces/n/pods//status", "status "),
            ("/api/v1/namespaces/n/pods//nope", "UnknownInGroup"),
            ("/api/v1/namespaces/n//pods", "UnknownInGroup"),
            ("/api/v1//pods", "UnknownInGroup"),
            ("/api/v1/pods/p", "UnknownInGroup"),
        ] {
            assert_eq!(kind(path), expected, "{path}");
        }
    }

    #[test]
    fn bindings_resolve_to_the_bind_action() {
        assert_eq!(kind("/api/v1/namespaces/n/bindings"), "Action(Bind) ");
        assert_eq!(kind("/api/v1/namespaces/n/pods/p/binding"), "Action(Bind) p");
    }

    #[test]
    fn unknown_groups_are_non_resource_paths() {
        assert_eq!(kind("/apis/nope.example.com/v1/things"), "Other");
        assert_eq!(kind("//apis/flowcontrol.apiserver.k8s.io/v1/flowschemas"), "Other");
        assert_eq!(kind("/apis/flowcontrol.apiserver.k8s.io//v1"), "UnknownInGroup");
        assert_eq!(
            kind("/apis/flowcontrol.apiserver.k8s.io/v1beta3/flowschemas"),
            "UnknownInGroup"
        );
    }
}
