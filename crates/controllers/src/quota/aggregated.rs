//! Warns about quota limits that are not enforced, because their resource is on an aggregated
//! server or is not listed in discovery.

use registry::catalog::Served;
use registry::objects::metadata;
use registry::serving;
use serde_json::Value;

/// Logs a warning for each unenforced limit of a quota, unless its usage is already recorded as
/// zero.
pub(super) fn warn_of_uncounted(served: &Served, quota: &Value) {
    for (limit, _) in quota["spec"]["hard"].as_object().into_iter().flatten() {
        if quota["status"]["used"][limit] != "0" && is_uncounted(served, limit) {
            tracing::warn!(
                namespace = metadata::text(quota, "namespace"),
                quota = metadata::text(quota, "name"),
                "{limit} is not enforced: only resources that this server serves are counted"
            );
        }
    }
}

/// Whether a `count/` limit names a resource that discovery does not list, or an unknown resource
/// in a group of an aggregated server.
pub(super) fn is_uncounted(served: &Served, limit: &str) -> bool {
    let resource = limit.strip_prefix("count/").and_then(|name| name.split_once('.'));
    let Some((plural, group)) = resource else { return false };
    if let Some(store) = served.stores.find(group, plural) {
        return serving::is_hidden(served, store);
    }
    let Some(store) = served.stores.find("apiregistration.k8s.io", "apiservices") else {
        return false;
    };
    let api_services = store.cache.peek_list();
    api_services.entries.iter().any(|entry| {
        entry.object.metadata.name.split_once('.').is_some_and(|(version, its_group)| {
            its_group == group && serving::api_service_of(served, group, version).is_some()
        })
    })
}
