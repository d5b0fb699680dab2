//! Chooses the API version for a controller's writes: the one that discovery prefers, as in
//! Kubernetes' controllers. The version decides which webhooks and policies match, which schema
//! prunes the object, and whether a conversion webhook is called.

use std::cmp::Reverse;
use std::sync::Arc;

use api::json::Fields as _;
use api::status::Status;
use crds::definition::version_order;
use registry::catalog::Served;
use registry::objects::{ObjectEntry, ObjectStore};
use registry::resources::Resource;
use registry::write::WriteContext;
use registry::{Subresource, conversion, serving};
use serde_json::Value;

use crate::Client;

/// The `versionPriority` of a CRD's APIServices.
pub(crate) const CRD_PRIORITY: i64 = 100;
/// How many converted objects are in memory at a time.
const CONVERTED_MAX: usize = 64;

/// The version in which to write a store's objects. `None` if discovery would not lead Kubernetes'
/// controllers to this store, because no version is served or an aggregated server has a preferred
/// one.
pub(crate) fn version<'a>(
    client: &Client,
    served: &'a Served,
    store: &ObjectStore,
) -> Option<&'a Arc<Resource>> {
    serving::preferred(served, store).filter(|resource| !is_outranked(client, served, resource))
}

/// Whether a CRD serves the preferred version of this resource. An aggregated server's version of
/// the same resource is then ignored.
pub(crate) fn is_local(client: &Client, served: &Served, group: &str, plural: &str) -> bool {
    served
        .stores
        .find(group, plural)
        .is_some_and(|store| !store.resource.is_typed() && version(client, served, store).is_some())
}

/// The names and objects of the APIServices of aggregated servers, preferred versions first.
pub(crate) fn aggregated_versions(served: &Served) -> Vec<(String, Value)> {
    let Some(store) = served.stores.find("apiregistration.k8s.io", "apiservices") else {
        return Vec::new();
    };
    let list = store.cache.peek_list();
    let candidates = list.entries.iter().filter(|it| it.object.mentions(r#""service":"#));
    let mut versions = Vec::from_iter(candidates.filter_map(|entry| {
        let object = entry.object.value(&store.resource);
        let spec = object.member("spec");
        Some((serving::api_service_of(served, spec.text("group"), spec.text("version"))?, object))
    }));
    versions.sort_by_cached_key(|(_, object)| {
        let spec = object.member("spec");
        rank(spec.int("versionPriority"), spec.text("version"))
    });
    versions
}

/// Orders the versions of a group as discovery does.
fn rank(priority: Option<i64>, version: &str) -> impl Ord + use<> {
    (Reverse(priority), version_order(version))
}

/// Whether an aggregated server has the same resource in a version that discovery lists earlier.
fn is_outranked(client: &Client, served: &Served, resource: &Resource) -> bool {
    if resource.is_typed() || client.aggregator.listing().is_empty() {
        return false;
    }
    let Some(store) = served.stores.find("apiregistration.k8s.io", "apiservices") else {
        return false;
    };
    let own = rank(Some(CRD_PRIORITY), &resource.kind.version);
    let api_services = store.cache.peek_list();
    api_services.entries.iter().any(|entry| {
        let (version, group) = entry.object.metadata.name.split_once('.').unwrap_or_default();
        if group != resource.kind.group || serving::api_service_of(served, group, version).is_none()
        {
            return false;
        }
        let priority = entry.object.value(&store.resource)["spec"].int("versionPriority");
        rank(priority, version) < own
            && serving::mapping(&client.catalog, &format!("{group}/{version}"), &resource.kind.kind)
                .is_some_and(|it| it.plural == resource.described.plural)
    })
}

/// The version in which a write is actually sent: the preferred version, or the storage version if
/// the conversion webhook is backed by simulated pods. Such a webhook would work on Kubernetes, but
/// cannot be called here.
pub(crate) fn written_version<'a>(
    client: &Client,
    preferred: &'a Arc<Resource>,
    store: &'a ObjectStore,
) -> &'a Arc<Resource> {
    if client.catalog.has_simulated_converter(preferred) { &store.resource } else { preferred }
}

/// Fails if the conversion webhook cannot convert these objects, in which case Kubernetes cannot
/// delete them either. A webhook that is backed by simulated pods counts as working.
pub(crate) async fn check_convertible(
    client: &Client,
    resource: &Resource,
    entries: &[ObjectEntry],
) -> Result<(), Status> {
    if resource.reviewed.is_none() || client.catalog.has_simulated_converter(resource) {
        return Ok(());
    }
    for batch in entries.chunks(CONVERTED_MAX) {
        let intact = batch.iter().filter(|it| !it.object.is_damaged()).cloned().collect();
        Box::pin(conversion::as_served(client, resource, intact)).await?;
    }
    Ok(())
}

/// Writes one resource in its preferred version.
pub(crate) struct PreferredClient<'a> {
    pub(crate) client: &'a Client,
    pub(crate) resource: Arc<Resource>,
    pub(crate) store: Arc<ObjectStore>,
}

impl<'a> PreferredClient<'a> {
    /// `None` if there is no such [`version`].
    pub(crate) fn of(client: &'a Client, store: &ObjectStore) -> Option<Self> {
        let served = client.catalog.peek();
        // The version and the store must come from the same state of a CRD.
        let store = Arc::clone(served.stores.of(&store.resource)?);
        let resource = Arc::clone(version(client, &served, &store)?);
        Some(Self { client, resource, store })
    }

    /// A write context for the field manager `manager`, and an object's namespace and name.
    pub(crate) fn context<'c>(
        &'c self,
        manager: &str,
        object: (&'c str, &'c str),
    ) -> WriteContext<'c> {
        let stored =
            WriteContext::internal(self.client, &self.store, manager, object, Subresource::NONE);
        WriteContext { resource: &self.resource, ..stored }
    }
}

#[cfg(test)]
mod tests {
    use super::rank;

    #[test]
    fn versions_of_equal_priority_are_ordered_as_in_discovery() {
        let versions = [(2, "v1alpha1"), (1, "v2"), (1, "v1"), (1, "v3beta1")];
        let ranks = versions.map(|(priority, version)| rank(Some(priority), version));
        assert!(ranks.is_sorted_by(|a, b| a < b));
    }
}
