//! Conversion to and from the request's version through a CRD's conversion webhook. Other
//! conversions happen when the object is read.

use std::sync::Arc;

use api::status::Status;
use serde_json::Value;
use storage::cache::{Entry, Event};

use crate::Registry;
use crate::objects::{Object, ObjectEntry};
use crate::resources::Resource;

/// Converts stored objects to the version of `resource`.
pub async fn as_served(
    registry: &Registry,
    resource: &Resource,
    entries: Vec<ObjectEntry>,
) -> Result<Vec<ObjectEntry>, Status> {
    let Some(reviewed) = resource.reviewed.as_ref().filter(|_| !entries.is_empty()) else {
        return Ok(entries);
    };
    let stored = entries.iter().map(|entry| entry.object.value(resource)).collect();
    let served = Box::pin(reviewed.to_served(&*registry.catalog, stored)).await;
    let served = served.map_err(|error| Status::other(error.to_string()))?;
    let converted = entries.iter().zip(served).map(|(entry, value)| {
        let object = Object::unstored(value, resource.layout);
        let Entry { key, modified, bytes, .. } = &**entry;
        Arc::new(Entry { key: key.clone(), modified: *modified, bytes: *bytes, object })
    });
    Ok(converted.collect())
}

/// Converts one stored object to the version of `resource`.
pub async fn one_as_served(
    registry: &Registry,
    resource: &Resource,
    object: Box<Object>,
) -> Result<Box<Object>, Status> {
    let Some(reviewed) = &resource.reviewed else { return Ok(object) };
    let stored = vec![object.value(resource)];
    let served = Box::pin(reviewed.to_served(&*registry.catalog, stored)).await;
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
    if resource.reviewed.is_none() {
        return Ok(event);
    }
    let both = std::iter::once(&event.current).chain(&event.previous).map(Arc::clone).collect();
    let mut both = as_served(registry, resource, both).await?.into_iter();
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
        Some(reviewed) => {
            let stored = Box::pin(reviewed.to_stored(&*registry.catalog, object)).await;
            stored.map_err(|error| Status::other(error.to_string()))
        }
    }
}
