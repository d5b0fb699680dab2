//! Conversion to and from the request's version through a CRD's conversion webhook, and from a
//! former storage version. Other conversions happen when the object is read.

use std::sync::Arc;

use api::status::Status;
use serde_json::Value;
use storage::cache::{Entry, Event};

use crate::Registry;
use crate::objects::{Object, ObjectEntry};
use crate::resources::Resource;

/// Whether [`as_served`] has anything to do.
#[must_use]
pub fn is_needed(resource: &Resource, entries: &[ObjectEntry]) -> bool {
    let needs =
        |entry: &ObjectEntry| resource.reviewed.is_some() || entry.object.is_of_former_version;
    !resource.crd_versions.is_empty() && entries.iter().any(needs)
}

/// A custom resource in the version that it is stored in.
pub(crate) fn decoded(resource: &Resource, object: &Object) -> Result<Value, Status> {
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
    if !is_needed(resource, &entries) {
        return Ok(entries);
    }
    let mut served = entries
        .iter()
        .map(|entry| decoded(resource, &entry.object))
        .collect::<Result<Vec<_>, _>>()?;
    match &resource.reviewed {
        Some(reviewed) => {
            let converted =
                Box::pin(reviewed.defaulted_to_served(&*registry.catalog, served)).await;
            served = converted.map_err(|error| Status::other(error.to_string()))?;
        }
        None => served
            .iter_mut()
            .for_each(|object| resource.crd_versions.convert(object, resource.api_version())),
    }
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
    if !is_needed(resource, std::slice::from_ref(&event.current)) {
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
