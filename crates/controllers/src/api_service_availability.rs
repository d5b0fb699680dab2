//! Maintains the Available condition of APIServices (upstream: the aggregator's availability
//! controllers).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use api::status::Status;
use delegation::aggregation::{Aggregator, Remote};
use futures_util::future::join_all;
use kinds::api_service::{Availability, availability, service_of, status};
use serde_json::Value;
use tokio::time::Instant;

use crate::Client;
use crate::client::ResourceClient;
use crate::error::Error;
use crate::hot_loops::HotLoops;
use crate::pause::pause_after;
use crate::reviewed::ReviewedWrites;
use crate::watched::{WatchSet, find_all};
use registry::Subresource;
use registry::objects::metadata;
use registry::service_resolver;
use registry::write::UpdatedObject;

const FIELD_MANAGER: &str = "kube-apiserver";
const RETRY: Duration = Duration::from_secs(1);

/// Hands all APIServices to the aggregator and checks them: now, whenever one of them changes, and
/// when a server is due to be called again. A change of a Service or an EndpointSlice checks only
/// those that name a Service.
pub fn start(client: &Client, aggregator: Arc<Aggregator>) -> Result<(), String> {
    try_start(client, aggregator).map_err(|error| error.to_string())
}

pub(crate) fn try_start(client: &Client, aggregator: Arc<Aggregator>) -> Result<(), Error> {
    // The API group may be disabled.
    let Ok(api_services) = find_all(client, "apiregistration.k8s.io", &["apiservices"]) else {
        return Ok(());
    };
    let mut backends = find_all(client, "", &["services"])?;
    backends.extend(find_all(client, "discovery.k8s.io", &["endpointslices"]).unwrap_or_default());
    let (mut api_services, mut backends) = (WatchSet::new(api_services), WatchSet::new(backends));
    let writes = ReviewedWrites::new(client, "apiservices");
    client.spawn(async move {
        let hot_loops = Arc::new(HotLoops::of_server());
        loop {
            let (begin, ResourceClient { store, .. }) = (Instant::now(), &api_services.clients[0]);
            let mut objects: Vec<Value> =
                store.peek_in("").iter().map(|entry| entry.object.value(&store.resource)).collect();
            aggregator.set(&objects);
            let pause = pause_after(begin.elapsed());
            api_services.clients[0].client.rules.wait_for_start().await;
            let mut due = pass(&api_services.clients[0], &hot_loops, &writes, &objects, &aggregator).await;
            objects.retain(|object| service_of(object).is_some());
            loop {
                tokio::time::sleep(pause).await;
                tokio::select! {
                    biased;
                    () = api_services.changed() => break,
                    () = tokio::time::sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => break,
                    () = hot_loops.any_due() => break,
                    _ = writes.due() => break,
                    () = backends.changed() => {}
                }
                let next = pass(&api_services.clients[0], &hot_loops, &writes, &objects, &aggregator).await;
                due = due.into_iter().chain(next).min();
            }
        }
    });
    Ok(())
}

/// Returns when the next server is due.
async fn pass(
    api_services: &ResourceClient,
    hot_loops: &Arc<HotLoops>,
    writes: &ReviewedWrites,
    objects: &[Value],
    aggregator: &Aggregator,
) -> Option<Instant> {
    let (client, listing) = (&api_services.client, aggregator.listing());
    let sync = async |object: &Value| {
        let name = metadata::text(object, "name");
        let remote = listing.remote(name);
        let found = check(client, object, remote.map(AsRef::as_ref)).await;
        if !is_outdated(client, object, &found) {
            return remote?.due();
        }
        let write =
            update_status(api_services.clone(), Arc::clone(hot_loops), object.clone(), found);
        let needs_admission = || api_services.needs_admission("", name, Subresource::STATUS);
        if let Err(error) = writes.run(name, needs_admission, Box::pin(write)).await {
            tracing::error!(
                name,
                error = error.message,
                "the status of an APIService cannot be written"
            );
            return Some(Instant::now() + RETRY);
        }
        remote?.due()
    };
    join_all(objects.iter().map(&sync)).await.into_iter().flatten().min()
}

/// Checks an APIService's Service and endpoints, and then its server.
async fn check(client: &Client, api_service: &Value, remote: Option<&Remote>) -> Availability {
    let Some(((namespace, name), remote)) = service_of(api_service).zip(remote) else {
        return availability(api_service, None, &[]);
    };
    let served = client.served();
    let service = served.object("", "services", namespace, name);
    let found = availability(
        api_service,
        service.as_ref(),
        &service_resolver::slices(&served, namespace, name),
    );
    if !found.available {
        remote.forget();
        return found;
    }
    match remote.check(&*client.catalog).await {
        Ok(()) => found,
        Err(message) => Availability { available: false, reason: "FailedDiscoveryCheck", message },
    }
}

/// Whether this replica must write the status.
fn is_outdated(client: &Client, object: &Value, found: &Availability) -> bool {
    // Replicas that reach a server differently would overwrite each other without end.
    let is_left_to_leader = found.reason != "Local" && !client.leads.load(Ordering::Relaxed);
    let now = client.clock.timestamp().to_string();
    !is_left_to_leader && status(&object["status"], found, &now).is_some()
}

async fn update_status(
    api_services: ResourceClient,
    hot_loops: Arc<HotLoops>,
    object: Value,
    found: Availability,
) -> Result<(), Status> {
    let now = api_services.client.clock.timestamp().to_string();
    let (name, uid) = (metadata::text(&object, "name"), metadata::uid(&object));
    let context = api_services.context(FIELD_MANAGER, "", name, Subresource::STATUS);
    let propose = |live: &Value| {
        let mut object = live.clone();
        if let Some(status) = status(&live["status"], &found, &now) {
            object["status"] = status;
        }
        Ok(UpdatedObject { object, applied: false, uid: uid.clone() })
    };
    let wanted = (found.reason, &found.message);
    match hot_loops.write(&context, wanted, context.update(propose)).await {
        Ok(_) => Ok(()),
        // Deleted or recreated meanwhile.
        Err(status) if matches!(status.code, 404 | 409) => Ok(()),
        Err(status) => Err(status),
    }
}
