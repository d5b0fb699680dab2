//! Looks up in the catalog what a request is for.
//!
//! This happens before authentication, because the metrics and the wait for a changed CRD need the
//! result. The router later chooses the handler. Names come from `RequestInfo`, as the authorizer's
//! do.

use std::sync::Arc;

use auth::request_info::RequestInfo;
use registry::resources::{Resource, Resources, is_disabled, is_group_disabled};
use registry::serving;

use super::review_kind::ReviewKind;
use super::server::Server;
use crate::connections::ConnectionInfo;
use crate::telemetry::metrics::RouteKind;

/// What a request is for.
#[derive(Debug, Clone)]
pub(crate) enum Target {
    /// Stored objects.
    Stored(StoredObjects),
    /// A review, which is never stored.
    Review(ReviewKind),
    /// One ComponentStatus, or all if the name is empty.
    Components { name: String },
    /// The discovery document of a group version.
    GroupVersion { group: String, version: String },
    /// The discovery document of a group.
    Group(String),
    /// A path that a built-in group does not have.
    UnknownInBuiltInGroup,
    /// Any other path below `/api` or `/apis`. An aggregated server may serve it.
    Unknown,
    /// A path outside the API groups, such as `/healthz`.
    NonResource,
}

/// One object of a resource, or a collection of them.
#[derive(Debug, Clone)]
pub(crate) struct StoredObjects {
    pub(crate) resource: Arc<Resource>,
    /// Empty for cluster-scoped resources and for requests across all namespaces.
    pub(crate) namespace: String,
    /// Empty for collections.
    pub(crate) name: String,
    /// Whether the path leaves out the namespace of a namespaced resource.
    pub(crate) is_across_namespaces: bool,
    /// Whether the path names a subresource that this custom resource does not have.
    pub(crate) is_unknown_subresource: bool,
}

impl Target {
    /// Finds the target of a request, using the current CRDs and APIServices.
    pub(crate) fn find(server: &Server, connection: &ConnectionInfo, info: &RequestInfo) -> Self {
        let served = server.registry.catalog.peek();
        let mut target = Self::in_catalog(&served.resources, info);
        // Requests from `--load` skip this check. Like the controllers, they may write objects such
        // as namespaces even if the core group is disabled.
        if !connection.is_loader {
            target = target.unless_disabled(&served.resources, info);
        }

        // An APIService may have given this group version to an aggregated server.
        match &target {
            Self::Stored(stored) if stored.resource.is_typed() => target,
            Self::Unknown | Self::NonResource => target,
            _ if api_service_for_path(server, &info.path).is_some() => Self::Unknown,
            _ => target,
        }
    }

    /// Finds the target among `resources`, whether or not it is disabled.
    pub(crate) fn in_catalog(resources: &Resources, info: &RequestInfo) -> Self {
        let segments: Vec<&str> = info.path.trim_end_matches('/').split('/').collect();
        let (group, below_group) = match segments.as_slice() {
            ["", "api", rest @ ..] if !rest.is_empty() => ("", rest),
            ["", "apis", "", ..] => return Self::Unknown,
            ["", "apis", group, rest @ ..] => (*group, rest),
            _ => return Self::NonResource,
        };

        let found = match *below_group {
            [] if resources.has_group(group) || ReviewKind::has_group(group) => {
                Some(Self::Group(group.to_owned()))
            }
            [] => Some(Self::Unknown),
            [version] => (resources.has_version(group, version)
                || ReviewKind::has_version(group, version))
            .then(|| Self::GroupVersion { group: group.to_owned(), version: version.to_owned() }),
            [version, ref rest @ ..] => StoredObjects::find(resources, info, rest)
                .map(Self::Stored)
                .or_else(|| ReviewKind::find(group, version, rest).map(Self::Review))
                .or_else(|| {
                    let name = component_name(group, version, rest)?;
                    resources.has_group(group).then_some(Self::Components { name })
                }),
        };
        match found {
            Some(target) => target,
            None if ReviewKind::has_group(group) || resources.is_typed_group(group) => {
                Self::UnknownInBuiltInGroup
            }
            None => Self::Unknown,
        }
    }

    /// Makes the target unknown if `--runtime-config` disables its group or resource.
    fn unless_disabled(self, resources: &Resources, info: &RequestInfo) -> Self {
        // `RequestInfo` has no group for a discovery path.
        let below_apis = info.path.strip_prefix("/apis/").unwrap_or_default();
        let group = below_apis.split('/').next().unwrap_or_default();
        match self {
            Self::NonResource => self,
            _ if is_group_disabled(resources, group) => Self::Unknown,
            _ if self.is_resource() && is_disabled(resources, group, &info.resource) => {
                Self::UnknownInBuiltInGroup
            }
            _ => self,
        }
    }

    /// Whether the target is a resource that this server serves.
    pub(crate) fn is_resource(&self) -> bool {
        matches!(self, Self::Stored(_) | Self::Review(_) | Self::Components { .. })
    }

    /// If an aggregated server serves the request, returns the name of its APIService.
    pub(crate) fn api_service(&self, server: &Server, info: &RequestInfo) -> Option<String> {
        match self {
            Self::Unknown | Self::NonResource => api_service_for_path(server, &info.path),
            _ => None,
        }
    }

    /// The kind of route, for the labels of request metrics.
    pub(crate) fn route_kind(&self) -> RouteKind {
        match self {
            Self::Stored(stored) if stored.is_unknown_subresource => RouteKind::UnknownSubresource,
            Self::Stored(StoredObjects { resource, name, .. }) => RouteKind::Resource {
                is_built_in: resource.is_typed(),
                is_named: !name.is_empty(),
                removed_release: resource
                    .deprecation
                    .as_ref()
                    .map(|deprecation| deprecation.removed_release.unwrap_or_default()),
            },
            Self::Review(_) => {
                RouteKind::Resource { is_built_in: true, is_named: false, removed_release: None }
            }
            Self::Components { name } => RouteKind::Resource {
                is_built_in: true,
                is_named: !name.is_empty(),
                removed_release: Some(""),
            },
            _ => RouteKind::Other,
        }
    }
}

/// `RequestInfo` takes the `team` of `/namespaces/team` for a namespace too, as is right for a core
/// Namespace. For a cluster-scoped custom resource with that plural this removes the namespace
/// again, because a RoleBinding in it would otherwise give access to the object.
pub(crate) fn clear_namespace_of_cluster_scoped_object(
    server: &Server,
    connection: &ConnectionInfo,
    info: &mut RequestInfo,
) {
    if info.resource != "namespaces" || info.api_group.is_empty() {
        return;
    }
    let namespace = std::mem::take(&mut info.namespace);
    let is_cluster_scoped = matches!(Target::find(server, connection, info),
        Target::Stored(stored) if !stored.resource.described.namespaced);
    if !is_cluster_scoped {
        info.namespace = namespace;
    }
}

/// If an aggregated API server serves this path, returns the name of its APIService.
fn api_service_for_path(server: &Server, path: &str) -> Option<String> {
    match path.strip_prefix("/openapi/v3/") {
        Some(key) if key.split('/').count() == 3 => api_service_for_prefix(server, key),
        _ => api_service_for_prefix(server, path.strip_prefix('/')?),
    }
}

/// For a path that begins with `apis/GROUP/VERSION`, returns the name of the APIService that
/// assigns that group version to an aggregated server.
pub(crate) fn api_service_for_prefix(server: &Server, path: &str) -> Option<String> {
    let mut segments = path.strip_prefix("apis/")?.split('/');
    let (group, version) = segments.next().zip(segments.next())?;
    serving::api_service_of(&server.registry.catalog.peek(), group, version)
}

/// The name in the path of a ComponentStatus, which is empty for a list. `None` for other paths.
fn component_name(group: &str, version: &str, segments: &[&str]) -> Option<String> {
    match (group, version, segments) {
        ("", "v1", ["componentstatuses"]) => Some(String::new()),
        ("", "v1", ["componentstatuses", name]) if !name.is_empty() => Some((*name).to_owned()),
        _ => None,
    }
}

impl StoredObjects {
    /// Looks up the resource that `info` names, and checks that it has a path of this form.
    /// `segments` is the path below the group version.
    fn find(resources: &Resources, info: &RequestInfo, segments: &[&str]) -> Option<Self> {
        // `/apis/GROUP/VERSION/proxy/…` is authorized as this verb, which no resource has.
        if info.verb == "proxy" {
            return None;
        }
        let form = PathForm::of(segments);
        let namespace = if form.has_namespace { info.namespace.as_str() } else { "" };
        // The name of a list or watch comes from its field selector, which the handler applies.
        let is_name_selected = info.verb == "list" || (info.verb == "watch" && !form.is_watch);
        let name = if is_name_selected { "" } else { info.name.as_str() };

        // The legacy `bindings` resource acts on the pod that its body names.
        let is_binding = info.api_group.is_empty()
            && matches!(segments, ["namespaces", _, "bindings"])
            && !namespace.is_empty();
        let plural = if is_binding { "pods" } else { info.resource.as_str() };
        let resource = resources.find(&info.api_group, &info.api_version, plural)?;
        let described = &resource.described;
        let is_custom = !resource.is_typed();

        // For a built-in resource, the handlers reject an empty namespace or name instead.
        let lacks_namespace = if is_custom { namespace.is_empty() } else { !form.has_namespace };
        let is_across_namespaces = described.namespaced && lacks_namespace;
        let has_subresource = described.subresources.iter().any(|it| it.name == info.subresource);
        let is_served = match form.segments_after_resource {
            _ if form.has_namespace && !described.namespaced => false,
            // The request was authorized in a namespace, before its CRD was served.
            _ if is_custom && !described.namespaced && !info.namespace.is_empty() => false,
            0 => true,
            _ if is_across_namespaces => false,
            1 => true,
            _ if form.is_watch => false,
            2 if is_custom => !name.is_empty(),
            2 => has_subresource,
            _ => has_subresource && info.subresource == "proxy",
        };

        is_served.then(|| Self {
            resource: Arc::clone(resource),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            is_across_namespaces,
            is_unknown_subresource: !info.subresource.is_empty() && !has_subresource,
        })
    }
}

/// What `RequestInfo` does not tell about a resource path.
struct PathForm {
    /// Whether the path has the deprecated prefix `watch`.
    is_watch: bool,
    /// Whether the resource follows a namespace, which may be empty.
    has_namespace: bool,
    segments_after_resource: usize,
}

impl PathForm {
    fn of(segments: &[&str]) -> Self {
        let is_watch = segments.first() == Some(&"watch");
        let segments = if is_watch { &segments[1..] } else { segments };
        let has_namespace = match *segments {
            ["namespaces", _, "status" | "finalize", ..] => false,
            ["namespaces", _, _, ..] => true,
            _ => false,
        };
        let up_to_resource = if has_namespace { 3 } else { 1 };
        let segments_after_resource = segments.len().saturating_sub(up_to_resource);
        Self { is_watch, has_namespace, segments_after_resource }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use registry::RuntimeConfig;

    const UNKNOWN: &str = "UnknownInBuiltInGroup";

    /// Describes stored objects as `resource/namespace/name`, with `*` for all namespaces.
    fn assert_targets(base: &str, cases: &[(&str, &str)]) {
        let resources =
            Resources::built_in(features::Features::default(), &RuntimeConfig::default());
        for (path, expected) in cases {
            let query = Some("fieldSelector=metadata.name=selected");
            let info = RequestInfo::resolve("GET", &format!("{base}{path}"), query).unwrap();
            let found = match Target::in_catalog(&resources, &info) {
                Target::Stored(stored) => {
                    let namespace =
                        if stored.is_across_namespaces { "*" } else { &stored.namespace };
                    format!("{}/{namespace}/{}", stored.resource.described.plural, stored.name)
                }
                other => format!("{other:?}"),
            };
            assert_eq!(found, *expected, "{path}");
        }
    }

    #[test]
    fn paths_resolve_to_collections_and_objects() {
        let cases = [
            ("/flowschemas", "flowschemas//"),
            ("/flowschemas/", "flowschemas//"),
            ("/flowschemas//", "flowschemas//"),
            ("/flowschemas/a", "flowschemas//a"),
            ("/flowschemas/a/status", "flowschemas//a"),
            ("/flowschemas/a/nope", UNKNOWN),
            ("/flowschemas/a/status/x", UNKNOWN),
            ("/watch/flowschemas", "flowschemas//"),
            ("/watch/flowschemas/a", "flowschemas//a"),
            ("/watch/flowschemas/a/status", UNKNOWN),
            ("/proxy/flowschemas/a", UNKNOWN),
            ("/namespaces/default/flowschemas", UNKNOWN),
            ("/nopes", UNKNOWN),
        ];
        assert_targets("/apis/flowcontrol.apiserver.k8s.io/v1", &cases);
    }

    #[test]
    fn paths_may_have_empty_name_and_namespace_segments() {
        let cases = [
            ("/namespaces//pods", "pods//"),
            ("/pods", "pods/*/"),
            ("/namespaces//pods/p", "pods//p"),
            ("/namespaces//nodes", UNKNOWN),
            ("/namespaces//status", "namespaces//"),
            ("/namespaces//", "namespaces//"),
            ("/namespaces/n/pods//", "pods/n/"),
            ("/namespaces/n/pods//status", "pods/n/"),
            ("/namespaces/n/pods//nope", UNKNOWN),
            ("/namespaces/n//pods", UNKNOWN),
            ("//pods", UNKNOWN),
            ("/pods/p", UNKNOWN),
        ];
        assert_targets("/api/v1", &cases);
    }

    #[test]
    fn bindings_resolve_to_pods() {
        let cases = [("/bindings", "pods/n/"), ("/pods/p/binding", "pods/n/p")];
        assert_targets("/api/v1/namespaces/n", &cases);
    }

    #[test]
    fn component_statuses_have_no_subresource() {
        let cases = [
            ("/api/v1/componentstatuses", r#"Components { name: "" }"#),
            ("/api/v1/componentstatuses/etcd-0", r#"Components { name: "etcd-0" }"#),
            ("/api/v1/componentstatuses/etcd-0/status", UNKNOWN),
            ("/apis/apps/v1/componentstatuses", UNKNOWN),
        ];
        assert_targets("", &cases);
    }

    #[test]
    fn a_namespace_has_no_proxy() {
        assert_targets("/api/v1", &[("/namespaces/n/proxy/x/y/z", UNKNOWN)]);
    }

    #[test]
    fn unknown_paths_are_told_apart_by_their_group() {
        let cases = [
            ("/apis/nope.example.com/v1/things", "Unknown"),
            ("/apis//v1/pods", "Unknown"),
            ("//apis/flowcontrol.apiserver.k8s.io/v1/flowschemas", "NonResource"),
            ("/apis/flowcontrol.apiserver.k8s.io//v1", UNKNOWN),
            ("/apis/flowcontrol.apiserver.k8s.io/v1beta3/flowschemas", UNKNOWN),
        ];
        assert_targets("", &cases);
    }
}
