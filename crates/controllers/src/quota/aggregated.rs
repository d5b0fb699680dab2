//! Leaves the usage of aggregated and hidden resources unknown, because their objects are not counted.
//!
//! An aggregated server's quota plugin then denies creates. A usage of zero would let them exceed the limit.

use kinds::admission::quota::{Amounts, counted_status};
use registry::catalog::Served;
use registry::internal::serving;
use serde_json::Value;

/// Like [`counted_status`], without a usage for the resources that are not counted.
pub(super) fn known_status(served: &Served, quota: &Value, sums: &Amounts) -> Option<Value> {
    let counted = counted_status(quota, sums);
    let mut limits = quota["spec"]["hard"].as_object().into_iter().flatten();
    if !limits.any(|(name, _)| is_uncounted(served, name)) {
        return counted;
    }
    let mut status = counted.unwrap_or_else(|| quota["status"].clone());
    let used = status.get_mut("used")?.as_object_mut()?;
    used.retain(|name, _| !is_uncounted(served, name));
    if used.is_empty() {
        status.as_object_mut()?.shift_remove("used");
    }
    (status != quota["status"]).then_some(status)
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
