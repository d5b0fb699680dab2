//! Maintains the Available condition of APIServices (upstream: the aggregator's availability
//! controllers).

use api::status::Status;
use kinds::api_service::{Availability, availability, service_of, status};
use serde_json::Value;
use tokio::time::Instant;

use crate::Client;
use crate::client::ResourceClient;
use crate::pause::pause_after;
use crate::watched::{WatchSet, find_all};
use registry::Subresource;
use registry::objects::metadata;
use registry::service_resolver;
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-apiserver";

/// Syncs all APIServices, now and whenever one of them, a Service or an EndpointSlice changes.
pub fn start(client: &Client) -> Result<(), String> {
    // The API group may be disabled.
    let Ok(mut clients) = find_all(client, "apiregistration.k8s.io", &["apiservices"]) else {
        return Ok(());
    };
    clients.extend(find_all(client, "", &["services"])?);
    clients.extend(find_all(client, "discovery.k8s.io", &["endpointslices"]).unwrap_or_default());
    let mut watches = WatchSet::new(clients);
    client.spawn(async move {
        loop {
            let begin = Instant::now();
            pass(&watches.clients).await;
            tokio::time::sleep(pause_after(begin.elapsed())).await;
            watches.changed().await;
        }
    });
    Ok(())
}

async fn pass(clients: &[ResourceClient]) {
    let Some(api_services) = clients.first() else { return };
    for entry in api_services.store.cache.peek_list().entries.iter() {
        let object = entry.object.value(&api_services.store.resource);
        let found = check(&api_services.client, &object);
        let name = &entry.object.metadata.name;
        if let Err(error) = update_status(api_services, name, &object, &found).await {
            tracing::error!(name, error = error.message, "an APIService could not be told of");
        }
    }
}

/// Checks an APIService's Service and endpoints.
fn check(client: &Client, api_service: &Value) -> Availability {
    let Some((namespace, name)) = service_of(api_service) else {
        return availability(api_service, None, &[]);
    };
    let served = client.served();
    let service = served.object("", "services", namespace, name);
    availability(api_service, service.as_ref(), &service_resolver::slices(&served, namespace, name))
}

async fn update_status(
    api_services: &ResourceClient,
    name: &str,
    object: &Value,
    found: &Availability,
) -> Result<(), Status> {
    let now = api_services.client.clock.timestamp().to_string();
    if status(&object["status"], found, &now).is_none() {
        return Ok(());
    }
    let uid = metadata::uid(object);
    let context = api_services.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let propose = |live: &Value| {
        let mut object = live.clone();
        if let Some(status) = status(&live["status"], found, &now) {
            object["status"] = status;
        }
        Ok(UpdatedObject { object, applied: false, uid: uid.clone() })
    };
    match context.update(propose).await {
        Ok(_) => Ok(()),
        // Deleted or recreated meanwhile.
        Err(status) if matches!(status.code, 404 | 409) => Ok(()),
        Err(status) => Err(status),
    }
}
