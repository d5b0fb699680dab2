//! Warns of limits on aggregated and hidden resources, whose objects are not counted.

use registry::catalog::Served;
use registry::internal::serving;
use registry::objects::metadata;
use serde_json::Value;

/// Logs each such limit whose usage is about to be set to zero.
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

/// Whether a limit counts a hidden resource, or an unknown one in a group that another server has.
fn is_uncounted(served: &Served, limit: &str) -> bool {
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
