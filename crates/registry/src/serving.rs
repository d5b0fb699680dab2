//! Decides who serves a group version: this server, or an aggregated API server. Routing, admission
//! and the controllers all ask here.
//!
//! The answer comes from the cache of APIServices, which is filled before anything else starts. So
//! it does not depend on a controller, nor on whether the other server is available.

use std::sync::Arc;

use api::meta::GroupVersionKind;
use api::status::Status;
use crds::definition::version_order;
use serde::Deserialize;
use serde::de::IgnoredAny;
use storage::cache::Freshness;

use crate::catalog::{Catalog, REVIEW_GROUPS, Served};
use crate::objects::ObjectStore;
use crate::resources::{Resource, is_disabled, is_group_disabled};

const GROUP: &str = "apiregistration.k8s.io";
const PLURAL: &str = "apiservices";
/// The label on the APIServices that the server maintains. Its value is `true` if the APIService
/// belongs to a CRD.
pub const AUTOMANAGED: &str = "kube-aggregator.kubernetes.io/automanaged";

/// Which server holds the objects of a kind.
#[derive(Debug)]
pub enum KindLocation<'a> {
    /// This server holds the objects in this store, and serves them as this resource.
    Local(&'a Arc<Resource>, &'a Arc<ObjectStore>),
    /// The aggregated API server of the named APIService holds the objects. If a CRD defines the
    /// same kind, its local store must be ignored.
    Aggregated(String),
    /// The kind is not served, or its APIService is damaged.
    Unserved,
}

/// The resource of a kind, as discovery lists it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KindMapping {
    /// The name of the resource.
    pub plural: String,
    /// Whether its objects have a namespace.
    pub namespaced: bool,
}

/// Looks up kinds in the discovery documents of aggregated API servers.
pub trait AggregatedKindLookup: std::fmt::Debug + Send + Sync {
    /// Finds the resource of a kind on the server behind an APIService; `None` while that server is
    /// unavailable.
    fn mapping(&self, api_service: &str, is_kind: &dyn Fn(&str) -> bool) -> Option<KindMapping>;
}

#[derive(Deserialize)]
struct ApiService {
    spec: Spec,
}

#[derive(Deserialize)]
struct Spec {
    #[serde(default)]
    group: String,
    service: Option<IgnoredAny>,
}

/// Returns the name of the APIService that delegates a group version to another server. An
/// APIService that names a Service takes precedence over a CRD, but not over built-in resources.
#[must_use]
pub fn api_service_of(served: &Served, group: &str, version: &str) -> Option<String> {
    let name = format!("{version}.{group}");
    let stored = served.stores.peek(GROUP, PLURAL, "", &name)?;
    // The server maintains this APIService for a CRD, and will remove any Service that was added to
    // it.
    if stored.object.metadata.labels.get(AUTOMANAGED).is_some_and(|value| value == "true") {
        return None;
    }
    let ApiService { spec } = stored.object.parse().ok()?;
    // Check the group too, because names are ambiguous: `v1.a.b` could be version `v1` of group
    // `a.b`, or version `v1.a` of group `b`.
    (spec.service.is_some() && spec.group == group && !is_built_in(served, group, version))
        .then_some(name)
}

/// Whether a group version is built in, so that this server serves it whatever its APIService says.
pub(crate) fn is_built_in(served: &Served, group: &str, version: &str) -> bool {
    group.is_empty()
        || (REVIEW_GROUPS.contains(&group) && !is_group_disabled(&served.resources, group))
        || served.resources.of_version(group, version).any(|resource| resource.is_typed())
}

/// Finds out whether a kind is served here, by an aggregated API server, or not at all.
#[must_use]
pub fn locate<'a>(served: &'a Served, api_version: &str, kind: &str) -> KindLocation<'a> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    if let Some(name) = api_service_of(served, group, version) {
        return KindLocation::Aggregated(name);
    }
    let is_in_doubt = || {
        let stored = served.stores.peek(GROUP, PLURAL, "", &format!("{version}.{group}"));
        stored.is_some_and(|stored| stored.object.is_damaged())
    };
    let resource = served.resources.of_kind(api_version, kind);
    let resource = resource.filter(|resource| resource.is_typed() || !is_in_doubt());
    let found = resource.and_then(|resource| Some((resource, served.stores.of(resource)?)));
    found.map_or(KindLocation::Unserved, |(resource, store)| KindLocation::Local(resource, store))
}

/// Like [`locate`], but also accepts a local kind in lower case.
#[must_use]
pub fn locate_owner<'a>(served: &'a Served, api_version: &str, kind: &str) -> KindLocation<'a> {
    let location = locate(served, api_version, kind);
    let is_named = |it: &&Arc<Resource>| {
        it.api_version() == api_version && is_spelling_of(kind, &it.kind.kind)
    };
    if matches!(location, KindLocation::Unserved)
        && let Some(resource) = served.resources.iter().find(is_named)
    {
        return locate(served, api_version, &resource.kind.kind);
    }
    location
}

/// Whether client-go's RESTMapper takes `api_version` and `kind` for `listed`. It also accepts a
/// kind in lower case, and `/v1` for the core group.
#[must_use]
pub fn maps_to(api_version: &str, kind: &str, listed: &GroupVersionKind) -> bool {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    listed.group == group && listed.version == version && is_spelling_of(kind, &listed.kind)
}

fn is_spelling_of(kind: &str, listed: &str) -> bool {
    listed == kind || listed.to_ascii_lowercase() == kind
}

/// Finds the resource of a kind, here or on an aggregated API server, in each spelling that
/// [`maps_to`] accepts.
#[must_use]
pub fn mapping(catalog: &Catalog, api_version: &str, kind: &str) -> Option<KindMapping> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let is_kind = |listed: &str| is_spelling_of(kind, listed);
    let served = catalog.peek();
    if let Some(name) = api_service_of(&served, group, version) {
        return catalog.options.discovery.as_ref()?.mapping(&name, &is_kind);
    }
    let found = served
        .resources
        .of_version(group, version)
        .find(|resource| is_kind(&resource.kind.kind))?;
    Some(KindMapping {
        plural: found.described.plural.clone(),
        namespaced: found.described.namespaced,
    })
}

/// Whether an aggregated API server serves the group version of this custom resource.
#[must_use]
pub fn is_taken_over(served: &Served, resource: &Resource) -> bool {
    !resource.is_typed()
        && api_service_of(served, &resource.kind.group, &resource.kind.version).is_some()
}

/// Returns the preferred version of a store's resource among the versions that discovery lists.
/// Events are served in two groups, and the core group is preferred.
#[must_use]
pub fn preferred<'a>(served: &'a Served, store: &ObjectStore) -> Option<&'a Arc<Resource>> {
    let listed = served.resources.versions_of(&store.resource).filter(|resource| {
        !resource.awaits_ca_bundle
            && !is_disabled(&served.resources, &resource.kind.group, &resource.described.plural)
            && !is_taken_over(served, resource)
    });
    listed.min_by_key(|resource| {
        (!resource.kind.group.is_empty(), version_order(&resource.kind.version))
    })
}

/// Whether discovery lists no version of a store's resource, for example because each version is
/// unserved or delegated to an aggregated API server.
#[must_use]
pub fn is_hidden(served: &Served, store: &ObjectStore) -> bool {
    preferred(served, store).is_none()
}

/// Whether this is the store of APIServices. A change in it can move a group version to another
/// server.
#[must_use]
pub fn holds_api_services(store: &ObjectStore) -> bool {
    store.resource.kind.group == GROUP && store.resource.described.plural == PLURAL
}

/// Waits until this module's lookups reflect every stored APIService, including those of other
/// replicas.
///
/// # Errors
///
/// The cache cannot catch up.
pub async fn catch_up(served: &Served) -> Result<(), Status> {
    let Some(store) = served.stores.find(GROUP, PLURAL) else { return Ok(()) };
    let seen = store.cache.wait_until(Freshness::Consistent).await;
    seen.map(drop).map_err(|error| crate::errors::read(&error))
}
