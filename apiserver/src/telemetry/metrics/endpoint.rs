//! The metric labels of a request.
//!
//! kube-apiserver derives them in two ways. A response is labelled by the route that served it.
//! Terminations and long-running requests are labelled by the `RequestInfo`. The two can differ:
//! `RequestInfo` treats a list that selects one `metadata.name` as a request for that object.

use auth::request_info::RequestInfo;
use codec::accept::{check_route, negotiate_aggregated};
use http::Method;

use super::families::{MetricLabels, UNEXPECTED, labels};

/// The value of the `component` label.
const COMPONENT: &str = "apiserver";
const APPLY: &str = "application/apply-patch+yaml";
/// The media types that every route of a built-in resource produces.
const BUILT_IN_MEDIA_TYPES: [&str; 3] =
    ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"];
const CONNECT_SUBRESOURCES: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// The kind of route that a request took. It decides which parts of the path may become labels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RouteKind {
    Resource {
        is_built_in: bool,
        /// Whether the path names an object.
        is_named: bool,
        /// Set if the resource is deprecated: the Kubernetes version that removes it, or "" if
        /// unknown.
        removed_release: Option<&'static str>,
    },
    /// A subresource that a served custom resource does not have.
    UnknownSubresource,
    /// Any other path.
    Other,
}

/// The parts of a request that decide its labels, besides its route.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LabelInputs<'a> {
    pub(crate) method: &'a Method,
    pub(crate) info: &'a RequestInfo,
    pub(crate) content_type: &'a str,
    pub(crate) accept: &'a str,
    /// The first value of the parameter `watch`.
    pub(crate) watch: Option<&'a str>,
    /// The non-resource paths that may become a label.
    pub(crate) known_paths: &'a [&'a str],
}

/// Whether and how kube-apiserver counts a route's responses in its request metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum CountedAs {
    /// Responses are not counted. A request is counted only if it is terminated, as on a timeout or
    /// a client disconnect.
    #[default]
    No,
    BuiltIn,
    Custom,
    /// A non-resource path.
    Path {
        component: &'static str,
        subresource: &'static str,
    },
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct VerbAndScope {
    verb: &'static str,
    scope: &'static str,
}

/// The metric labels of a request. Unknown resource names and paths are left out of this struct,
/// which bounds the cardinality.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    resource: String,
    by_route: VerbAndScope,
    by_info: VerbAndScope,
    group: String,
    version: String,
    /// The subresource or, for a non-resource request, the path if it is a known one.
    subresource: String,
    dry_run: &'static str,
    counted: CountedAs,
    removed_release: Option<&'static str>,
    is_watch: bool,
    /// Whether the size of the response is recorded.
    records_response_size: bool,
}

impl Endpoint {
    /// The labels of a request routed to `target`. Names of unknown resources are omitted.
    pub(crate) fn of<'a>(
        sent: LabelInputs<'_>,
        dry_runs: impl Iterator<Item = &'a str>,
        target: RouteKind,
    ) -> Self {
        let info = sent.info;
        let by_info = sent.verb_and_scope(!info.name.is_empty());
        let mut endpoint = Self {
            by_route: by_info,
            by_info,
            dry_run: dry_run_label(dry_runs),
            is_watch: info.is_resource_request && info.verb == "watch",
            ..Self::empty()
        };

        if target != RouteKind::Other {
            endpoint.group.clone_from(&info.api_group);
            endpoint.version.clone_from(&info.api_version);
            endpoint.resource.clone_from(&info.resource);
        }

        match target {
            RouteKind::Resource { is_built_in, is_named, removed_release } => {
                endpoint.subresource.clone_from(&info.subresource);
                endpoint.removed_release = removed_release;
                endpoint.counted = if is_built_in { CountedAs::BuiltIn } else { CountedAs::Custom };
                if is_built_in {
                    endpoint.by_route = sent.verb_and_scope(is_named);
                }
                // Sizes are recorded for reads. That includes `?watch` on a built-in resource,
                // which kube-apiserver serves on its GET and LIST routes.
                endpoint.records_response_size = match by_info.verb {
                    "GET" | "LIST" => !endpoint.is_watch,
                    "WATCH" => is_built_in || !endpoint.is_watch,
                    _ => false,
                };
                if endpoint.is_watch && by_info.verb != "CONNECT" {
                    endpoint.by_route.verb = "WATCH";
                }
            }
            RouteKind::UnknownSubresource => {}
            RouteKind::Other => {
                let known = sent.known_paths.iter().find(|known| info.path == **known);
                endpoint.subresource = known.map(|known| (*known).to_owned()).unwrap_or_default();
                endpoint.counted = sent.classify_non_resource_path();
                endpoint.records_response_size = true;
            }
        }
        endpoint
    }

    fn empty() -> Self {
        Self {
            resource: String::new(),
            by_route: VerbAndScope::default(),
            by_info: VerbAndScope::default(),
            group: String::new(),
            version: String::new(),
            subresource: String::new(),
            dry_run: "",
            counted: CountedAs::No,
            removed_release: None,
            is_watch: false,
            records_response_size: false,
        }
    }

    /// The labels of a cluster-wide watch of a resource.
    pub(crate) fn watch_of(group: &str, version: &str, resource: &str) -> Self {
        let action = VerbAndScope { verb: "WATCH", scope: "cluster" };
        Self {
            by_route: action,
            by_info: action,
            group: group.to_owned(),
            version: version.to_owned(),
            resource: resource.to_owned(),
            counted: CountedAs::BuiltIn,
            is_watch: true,
            ..Self::empty()
        }
    }

    /// Returns a copy whose group, version, resource and subresource are `unexpected`, to bound the
    /// number of series. Labels without a resource are copied unchanged.
    pub(super) fn with_placeholder_resource(&self) -> Self {
        if self.resource.is_empty() {
            return self.clone();
        }
        let [group, version, resource, subresource] = [UNEXPECTED; 4].map(str::to_owned);
        Self { group, version, resource, subresource, removed_release: None, ..*self }
    }

    /// Whether it is a watch.
    #[must_use]
    pub(crate) fn is_watch(&self) -> bool {
        self.is_watch
    }

    /// Whether the request is counted, and is a watch or connects to a pod, Service or node.
    pub(crate) fn is_long_running(&self) -> bool {
        self.is_counted() && (self.is_watch || self.by_route.verb == "CONNECT")
    }

    pub(super) fn records_response_size(&self) -> bool {
        self.records_response_size
    }

    pub(super) fn records_request_body_size(&self) -> bool {
        !self.records_response_size && self.by_route.verb != "CONNECT"
    }

    pub(crate) fn is_counted(&self) -> bool {
        self.counted != CountedAs::No
    }

    pub(super) fn is_dry_run(&self) -> bool {
        !self.dry_run.is_empty()
    }

    /// Whether kube-apiserver's router would send this status code before any handler runs. Such
    /// responses are not counted.
    pub(crate) fn is_unrouted(&self, code: u16, accept: &str) -> bool {
        match (code, self.counted) {
            (405, CountedAs::BuiltIn | CountedAs::Custom) => true,
            (406, CountedAs::BuiltIn) => check_route(accept, &BUILT_IN_MEDIA_TYPES).is_err(),
            (415, CountedAs::BuiltIn) => self.by_route.verb == "PATCH",
            _ => false,
        }
    }

    /// The labels of a response. Each metric uses the subset that it declares.
    pub(super) fn route_labels(&self) -> MetricLabels {
        match self.counted {
            CountedAs::Path { component, subresource } => {
                self.labels(self.by_route, component, subresource)
            }
            _ => self.labels(self.by_route, COMPONENT, &self.subresource),
        }
    }

    /// The labels of a response to `GET /readyz`.
    pub(super) fn readiness_labels() -> MetricLabels {
        Self::empty().labels(VerbAndScope { verb: "GET", scope: "" }, "", "/readyz")
    }

    /// The labels of a terminated or long-running request.
    pub(super) fn info_labels(&self) -> MetricLabels {
        self.labels(self.by_info, COMPONENT, &self.subresource)
    }

    /// The labels in `apiserver_request_total` of a request that flow control rejected.
    pub(super) fn rejection_labels(&self) -> MetricLabels {
        let subresource = if self.resource.is_empty() { "" } else { &self.subresource };
        self.labels(self.by_info, COMPONENT, subresource)
    }

    /// Returns the labels for a request that could not be proxied to an aggregated API server.
    /// `names` holds the resource and the subresource.
    pub(super) fn aggregator_labels(&self, info: &RequestInfo, names: [&str; 2]) -> MetricLabels {
        let named = Self {
            group: info.api_group.clone(),
            version: info.api_version.clone(),
            resource: names[0].to_owned(),
            ..Self::empty()
        };
        named.labels(self.by_info, "aggregator", names[1])
    }

    /// Returns the labels for the deprecated API metric, or `None` if the resource is not
    /// deprecated.
    pub(super) fn deprecation_labels(&self) -> Option<MetricLabels> {
        Some(labels([
            ("group", &self.group),
            ("removed_release", self.removed_release?),
            ("resource", &self.resource),
            ("subresource", &self.subresource),
            ("version", &self.version),
        ]))
    }

    /// The labels of the request body size metric, which spells verbs differently.
    pub(super) fn body_labels(&self) -> MetricLabels {
        let verb = match (self.by_route.verb, self.by_route.scope) {
            ("POST", _) => "create",
            ("PUT", _) => "update",
            ("PATCH" | "APPLY", _) => "patch",
            (_, "resource") => "delete",
            _ => "delete_collection",
        };
        labels([("group", &self.group), ("resource", &self.resource), ("verb", verb)])
    }

    fn labels(&self, action: VerbAndScope, component: &str, subresource: &str) -> MetricLabels {
        labels([
            ("component", component),
            ("dry_run", self.dry_run),
            ("group", &self.group),
            ("resource", &self.resource),
            ("scope", action.scope),
            ("subresource", subresource),
            ("verb", action.verb),
            ("version", &self.version),
        ])
    }
}

impl LabelInputs<'_> {
    fn verb_and_scope(&self, is_named: bool) -> VerbAndScope {
        let scope = if !self.info.is_resource_request {
            ""
        } else if is_named || self.info.verb == "create" {
            "resource"
        } else if !self.info.namespace.is_empty() {
            "namespace"
        } else {
            "cluster"
        };
        VerbAndScope { verb: self.verb(scope), scope }
    }

    fn verb(&self, scope: &str) -> &'static str {
        if CONNECT_SUBRESOURCES.contains(&self.info.subresource.as_str()) {
            return "CONNECT";
        }
        let watches = |value: &str| value != "0" && !value.eq_ignore_ascii_case("false");
        match *self.method {
            Method::GET if self.watch.is_some_and(watches) => "WATCH",
            Method::GET | Method::HEAD if matches!(scope, "" | "resource") => "GET",
            Method::GET | Method::HEAD => "LIST",
            Method::POST => "POST",
            Method::PUT => "PUT",
            Method::PATCH if self.content_type == APPLY => "APPLY",
            Method::PATCH => "PATCH",
            Method::DELETE => "DELETE",
            Method::CONNECT => "CONNECT",
            _ => "other",
        }
    }

    /// Decides how a request to a non-resource path is counted. kube-apiserver counts only the
    /// health endpoints, aggregated discovery and OpenAPI v3.
    fn classify_non_resource_path(&self) -> CountedAs {
        let is_aggregated = || negotiate_aggregated(self.accept).is_some();
        let (component, subresource) = match self.info.path.as_str() {
            "/healthz" => ("", "/healthz"),
            "/livez" => ("", "/livez"),
            "/readyz" => ("", "/readyz"),
            "/api" | "/api/" if is_aggregated() => (COMPONENT, "api"),
            "/apis" if is_aggregated() => (COMPONENT, "apis"),
            "/openapi/v3" => ("", "openapi/v3"),
            path if path.starts_with("/openapi/v3/") => ("", "openapi/v3/"),
            _ => return CountedAs::No,
        };
        CountedAs::Path { component, subresource }
    }
}

/// The `scope` label of a list or watch. A field selector on the name or namespace narrows it.
pub(crate) fn selection_scope(info: &RequestInfo) -> &'static str {
    if !info.name.is_empty() {
        "resource"
    } else if !info.namespace.is_empty() || info.required_field("metadata.namespace").is_some() {
        "namespace"
    } else {
        "cluster"
    }
}

fn dry_run_label<'a>(values: impl Iterator<Item = &'a str>) -> &'static str {
    let mut given = values.peekable();
    if given.peek().is_none() {
        ""
    } else if given.all(|value| value == "All") {
        "All"
    } else {
        "invalid"
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::endpoint_of;
    use super::*;

    fn text(labels: MetricLabels) -> String {
        let given =
            labels.into_iter().filter(|(name, value)| *name != "component" && !value.is_empty());
        given.map(|(_, value)| value).collect::<Vec<_>>().join(" ")
    }

    const PODS: &str = "/api/v1/namespaces/n/pods";

    #[test]
    fn responses_are_labelled_by_their_route() {
        for (method, rest, query, expected) in [
            ("GET", "", "", "pods namespace LIST v1"),
            ("GET", "", "watch=1", "pods namespace WATCH v1"),
            ("GET", "", "watch=False", "pods namespace LIST v1"),
            ("GET", "", "fieldSelector=metadata.name%3Da", "pods namespace LIST v1"),
            ("POST", "", "dryRun=All", "All pods resource POST v1"),
            ("DELETE", "", "dryRun=", "invalid pods namespace DELETE v1"),
            ("GET", "/a", "", "pods resource GET v1"),
            ("PUT", "/a/status", "", "pods resource status PUT v1"),
            ("GET", "/a/log", "", "pods resource log CONNECT v1"),
            ("PUT", "/a/proxy/x", "", "pods resource proxy CONNECT v1"),
        ] {
            let endpoint = endpoint_of(method, &format!("{PODS}{rest}"), query);
            assert_eq!(text(endpoint.route_labels()), expected, "{method} {rest}?{query}");
        }
    }

    #[test]
    fn terminations_are_labelled_by_the_request_info() {
        let endpoint = endpoint_of("GET", PODS, "fieldSelector=metadata.name%3Da");
        assert_eq!(text(endpoint.info_labels()), "pods resource GET v1");
        let endpoint = endpoint_of("GET", "/openapi/v3", "");
        assert_eq!(text(endpoint.route_labels()), "openapi/v3 GET");
        assert_eq!(text(endpoint.info_labels()), "/openapi/v3 GET");
        assert_eq!(text(endpoint.rejection_labels()), "GET");
    }

    #[test]
    fn aggregated_discovery_is_counted_with_and_without_a_slash() {
        let accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
        for path in ["/api", "/api/"] {
            let info = RequestInfo::resolve("GET", path, None).unwrap();
            let sent = LabelInputs {
                method: &Method::GET,
                info: &info,
                content_type: "",
                accept,
                watch: None,
                known_paths: &[],
            };
            let endpoint = Endpoint::of(sent, std::iter::empty(), RouteKind::Other);
            assert_eq!(text(endpoint.route_labels()), "api GET", "{path}");
        }
    }

    #[test]
    fn unknown_names_do_not_become_labels() {
        let text = |method, path| text(endpoint_of(method, path, "").info_labels());
        assert_eq!(text("GET", "/apis/made.up/v1/things/a"), "resource GET");
        assert_eq!(text("BREW", "/made/up"), "other");
        assert_eq!(text("GET", "/api/v1/nodes/a/made-up"), "resource GET");
        assert_eq!(text("GET", "/version"), "/version GET");
    }
}
