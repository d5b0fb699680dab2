//! Says of each APIService whether the server that it names can be asked (upstream: the availability
//! controllers of the aggregator).

use api::status::Status;
use kinds::api_service::{Availability, availability, service_of, status};
use serde_json::Value;

use crate::Client;
use crate::client::ResourceClient;
use crate::watched::{Watched, find_all};
use registry::Subresource;
use registry::objects::metadata;
use registry::service_resolver;
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-apiserver";

/// Looks at all of them, and again when something changes that they depend on.
pub fn start(client: &Client) -> Result<(), String> {
    // Groups can be switched off.
    let Ok(mut kinds) = find_all(client, "apiregistration.k8s.io", &["apiservices"]) else {
        return Ok(());
    };
    kinds.extend(find_all(client, "", &["services"])?);
    kinds.extend(find_all(client, "discovery.k8s.io", &["endpointslices"]).unwrap_or_default());
    let mut watched = Watched::new(kinds);
    client.spawn(async move {
        loop {
            pass(&watched.kinds).await;
            watched.changed().await;
        }
    });
    Ok(())
}

async fn pass(kinds: &[ResourceClient]) {
    let Some(kind) = kinds.first() else { return };
    for entry in kind.store.cache.peek_list().entries.iter() {
        let object = entry.object.value(&kind.store.resource);
        let found = look(&kind.client, &object);
        let name = &entry.object.metadata.name;
        if let Err(error) = tell(kind, name, &object, &found).await {
            tracing::error!(name, error = error.message, "an APIService could not be told of");
        }
    }
}

/// Looks whether what an APIService needs is there.
fn look(client: &Client, api_service: &Value) -> Availability {
    let Some((namespace, name)) = service_of(api_service) else {
        return availability(api_service, None, &[]);
    };
    let served = client.served();
    let service = served.object("", "services", namespace, name);
    availability(api_service, service.as_ref(), &service_resolver::slices(&served, namespace, name))
}

async fn tell(
    kind: &ResourceClient,
    name: &str,
    object: &Value,
    found: &Availability,
) -> Result<(), Status> {
    let now = kind.client.clock.timestamp().to_string();
    if status(&object["status"], found, &now).is_none() {
        return Ok(());
    }
    let uid = metadata::uid(object);
    let context = kind.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let propose = |live: &Value| {
        let mut object = live.clone();
        if let Some(status) = status(&live["status"], found, &now) {
            object["status"] = status;
        }
        Ok(UpdatedObject { object, applied: false, uid: uid.clone() })
    };
    match context.update(propose).await {
        Ok(_) => Ok(()),
        // It was deleted meanwhile, or made anew.
        Err(status) if matches!(status.code, 404 | 409) => Ok(()),
        Err(status) => Err(status),
    }
}
