//! Converts custom resources between API versions in two cases: the CRD has a conversion webhook,
//! or an object was stored under an earlier storage version. In all other cases,
//! `Resource::to_served` and `Resource::to_stored` do the conversion.
//!
//! With a webhook, the cache holds objects as stored and each read converts them, so no cache waits
//! for a webhook.

use std::sync::{Arc, Weak};

use api::status::Status;
use serde_json::Value;
use storage::cache::{Entry, Event};
use tuning::Tunable;

use crate::Registry;
use crate::objects::{Object, ObjectEntry};
use crate::resources::Resource;
use crate::resources::custom::BatchSize;
use crate::work::{self, CpuCost};

/// The total stored size of the objects in one conversion batch. Parsed into JSON values, they take
/// about twenty times as much memory.
const BATCH_BYTES: Tunable = Tunable::new(256 * 1024);
/// The batch size for a conversion webhook. It is larger, because each batch waits for a call.
const WEBHOOK_BATCH_BYTES: usize = 4 << 20;

/// Whether any of `entries` must be converted with [`as_served`], because the CRD has a conversion
/// webhook or the object is stored in an earlier storage version.
#[must_use]
pub fn is_needed(resource: &Resource, entries: &[ObjectEntry]) -> bool {
    let needs =
        |entry: &ObjectEntry| resource.reviewed.is_some() || entry.object.is_of_former_version;
    !resource.crd_versions.is_empty() && entries.iter().any(needs)
}

/// Parses a custom resource in the version that it is stored in, and prunes and defaults it by that
/// version's schema.
pub(crate) fn decode_in_stored_version(
    resource: &Resource,
    object: &Object,
) -> Result<Value, Status> {
    let mut stored = object.as_stored();
    resource.crd_versions.decode(&mut stored).map_err(|error| Status::other(error.to_string()))?;
    Ok(stored)
}

/// Converts stored objects to the version of `resource`.
pub async fn as_served(
    registry: &Registry,
    resource: &Resource,
    entries: Vec<ObjectEntry>,
) -> Result<Vec<ObjectEntry>, Status> {
    convert(registry, resource, entries, &mut BatchSize::new()).await
}

async fn convert(
    registry: &Registry,
    resource: &Resource,
    entries: Vec<ObjectEntry>,
    call_size: &mut BatchSize,
) -> Result<Vec<ObjectEntry>, Status> {
    if !is_needed(resource, &entries) {
        return Ok(entries);
    }

    let mut served = entries
        .iter()
        .map(|entry| decode_in_stored_version(resource, &entry.object))
        .collect::<Result<Vec<_>, _>>()?;

    match &resource.reviewed {
        Some(webhook) => {
            let converted = Box::pin(webhook.to_served_without_defaulting(
                &*registry.catalog,
                served,
                call_size,
            ))
            .await;
            served = converted.map_err(|error| Status::other(error.to_string()))?;
        }
        None => {
            for object in &mut served {
                resource.crd_versions.convert(object, resource.api_version());
            }
        }
    }

    let converted = entries.iter().zip(served).map(|(entry, value)| {
        let object = Object::unstored(value, resource.layout);
        let Entry { key, modified, bytes, .. } = &**entry;
        Arc::new(Entry { key: key.clone(), modified: *modified, bytes: *bytes, object })
    });
    Ok(converted.collect())
}

/// Like [`as_served`], for objects that are only read. They are converted in batches. An object is
/// returned as it is if an earlier read found that conversion does not change it.
pub async fn as_read(
    registry: &Registry,
    resource: &Resource,
    mut entries: Vec<ObjectEntry>,
) -> Result<Vec<ObjectEntry>, Status> {
    let Some(schema) = resource.crd_versions.schema(resource.api_version()) else {
        return Ok(entries);
    };

    let needs_conversion = |entry: &ObjectEntry| {
        let unchanged_in = entry.object.unchanged_in.get().map(Weak::as_ptr);
        is_needed(resource, std::slice::from_ref(entry))
            && unchanged_in != Some(Arc::as_ptr(schema))
    };

    let bytes_max =
        if resource.reviewed.is_some() { WEBHOOK_BATCH_BYTES } else { BATCH_BYTES.get() };
    let mut call_size = BatchSize::new();
    let mut next = 0;

    loop {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while next < entries.len() && bytes < bytes_max {
            if needs_conversion(&entries[next]) {
                bytes += entries[next].bytes;
                batch.push(next);
            }
            next += 1;
        }
        if batch.is_empty() {
            return Ok(entries);
        }

        work::announce(CpuCost::parsing(bytes)).await;
        let stored = batch.iter().map(|index| Arc::clone(&entries[*index])).collect();
        let converted = Box::pin(convert(registry, resource, stored, &mut call_size)).await?;

        for (index, converted) in batch.into_iter().zip(converted) {
            let entry = &mut entries[index];
            // If conversion changed nothing, cache that fact so that later reads can skip it. Do
            // not cache it if a webhook was involved, because the webhook may respond differently
            // next time.
            let may_use_webhook = resource.reviewed.is_some() && entry.object.is_of_former_version;
            if !may_use_webhook && converted.object.has_same_json_as(&entry.object) {
                entry.object.unchanged_in.get_or_init(|| Arc::downgrade(schema));
            } else {
                *entry = converted;
            }
        }
    }
}

/// Converts one stored object to the version of `resource` by calling the conversion webhook.
/// Returns the object unchanged if the resource has no such webhook.
pub async fn one_as_served(
    registry: &Registry,
    resource: &Resource,
    object: Box<Object>,
) -> Result<Box<Object>, Status> {
    let Some(webhook) = &resource.reviewed else { return Ok(object) };
    let stored = vec![object.value(resource)];
    let served = Box::pin(webhook.to_served(&*registry.catalog, stored)).await;
    let mut served = served.map_err(|error| Status::other(error.to_string()))?;
    let value = served.pop().unwrap_or_default();
    Ok(Box::new(Object::unstored(value, resource.layout)))
}

/// Converts a watch event to the version of `resource`.
pub async fn event_as_served(
    registry: &Registry,
    resource: &Resource,
    event: Arc<Event<Object>>,
) -> Result<Arc<Event<Object>>, Status> {
    // Check the previous state too. An update rewrites the object in the storage version, so the
    // previous state may need conversion even if the current state does not.
    if !is_needed(resource, std::slice::from_ref(&event.current))
        && !is_needed(resource, event.previous.as_slice())
    {
        return Ok(event);
    }
    let both = std::iter::once(&event.current).chain(&event.previous).map(Arc::clone).collect();
    let mut both = as_read(registry, resource, both).await?.into_iter();
    let Some(current) = both.next() else { return Ok(event) };
    Ok(Arc::new(Event { kind: event.kind, current, previous: both.next() }))
}

/// Converts an object from the version of `resource` to the storage version.
pub(crate) async fn as_stored(
    registry: &Registry,
    resource: &Resource,
    object: Value,
) -> Result<Value, Status> {
    match &resource.reviewed {
        None => Ok(resource.to_stored(object)),
        Some(webhook) => {
            let stored = Box::pin(webhook.to_stored(&*registry.catalog, object)).await;
            stored.map_err(|error| Status::other(error.to_string()))
        }
    }
}

#[cfg(test)]
mod tests {
    use codec::raw::RawTexts;
    use features::Release;
    use serde_json::json;

    use super::*;
    use crate::resources::custom::{Compiled, testing::definition};
    use crate::testing::TestCluster;

    #[tokio::test]
    async fn batched_and_unbatched_conversion_give_the_same_objects() {
        let TestCluster { registry, .. } = TestCluster::start().await;
        let widgets = Compiled::new(&definition(), Release::LATEST).unwrap().serve(false);
        let store = registry.catalog.opener.open(&widgets.stored).await.unwrap();

        for number in 0..9 {
            let version = if number % 3 == 0 { "example.com/v1" } else { "example.com/v1beta1" };
            let metadata = json!({ "name": number.to_string(),
                "annotations": { "text": "x".repeat(BATCH_BYTES.get() / 2) } });
            let widget = json!({ "apiVersion": version, "kind": "Widget", "metadata": metadata,
                "spec": { "size": number, "old": "a" } });
            let key = store.resource.key("n", &number.to_string());
            store.create(&key, &widget, RawTexts::default()).await.unwrap();
        }

        // Go through the versions twice, so that the second pass uses the results cached by the
        // first.
        for resource in widgets.served.iter().chain(&widgets.served) {
            let values = |entries: Result<Vec<ObjectEntry>, Status>| -> Vec<Value> {
                entries.unwrap().iter().map(|entry| entry.object.value(resource)).collect()
            };
            let read = values(as_read(&registry, resource, store.peek_in("")).await);
            let converted = values(as_served(&registry, resource, store.peek_in("")).await);
            assert_eq!(read.len(), 9);
            assert!(read == converted, "{resource:?}");
        }
    }
}
