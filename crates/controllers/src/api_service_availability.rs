//! Maintains the Available condition of APIServices (upstream: the aggregator's availability
//! controllers).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use delegation::aggregation::{Aggregator, Remote};
use kinds::api_service::{Availability, availability, service_of, status};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::Client;
use crate::client::ResourceClient;
use crate::client::write::Write;
use crate::error::Error;
use crate::informer::{InformerEvent, holds};
use crate::runtime::hot_loops::HotLoops;
use crate::runtime::{self, Attempt, Options, Outcome, Queue, Reconciler, Reconciling, Scanning};
use registry::Subresource;
use registry::objects::{ObjectStore, metadata};
use registry::service_resolver;
use registry::serving::holds_api_services;

const FIELD_MANAGER: &str = "kube-apiserver";
/// Changes of Services and EndpointSlices within this window share one check.
const BATCH_WINDOW: Duration = Duration::from_millis(5);

/// Passes all APIServices to the aggregator, and checks their availability: at the start, whenever
/// an APIService changes, and when an aggregated server's next check is due. A change of a Service
/// or an EndpointSlice rechecks the APIServices that refer to a Service, and the local ones whose
/// status is outdated.
pub fn start(client: &Client, aggregator: Arc<Aggregator>) -> Result<(), Error> {
    // The API group may be disabled.
    let Ok(api_services) = ResourceClient::find(client, "apiregistration.k8s.io", "apiservices")
    else {
        return Ok(());
    };
    ResourceClient::find(client, "", "services")?;
    let options = Options {
        // A server that hangs must not delay the check of any other.
        in_flight_max: usize::MAX,
        hot_loops: HotLoops::of_server(),
        ..Options::new("apiservice-availability", is_watched)
    };
    let controller = Controller { api_services, aggregator, to_check: Mutex::default() };
    runtime::start(client, options, Arc::new(controller));
    Ok(())
}

fn is_watched(store: &ObjectStore) -> bool {
    holds_api_services(store)
        || holds(store, "", "services")
        || holds(store, "discovery.k8s.io", "endpointslices")
}

struct Controller {
    api_services: ResourceClient,
    aggregator: Arc<Aggregator>,
    /// The APIServices to check, by name, as they were last passed to the aggregator. Local
    /// APIServices whose status is up to date are left out.
    to_check: Mutex<BTreeMap<String, Arc<Value>>>,
}

impl Reconciler for Controller {
    fn observe(&self, event: &InformerEvent, queue: &Queue) {
        match event {
            InformerEvent::Changed(store, _) if !holds_api_services(store) => {
                let time = Instant::now() + BATCH_WINDOW;
                for name in self.to_check.lock().keys() {
                    queue.add_at(name, time);
                }
            }
            _ => queue.request_scan(),
        }
    }

    fn scan(&self) -> Scanning<'_> {
        let ResourceClient { client, store } = &self.api_services;
        let mut objects: Vec<Value> =
            store.peek_in("").iter().map(|entry| entry.object.value(&store.resource)).collect();
        self.aggregator.set(&objects);

        objects.retain(|it| {
            service_of(it).is_some() || is_outdated(client, it, &availability(it, None, &[]))
        });

        let names = Vec::from_iter(objects.iter().map(|it| metadata::text(it, "name").to_owned()));
        *self.to_check.lock() =
            names.iter().cloned().zip(objects.into_iter().map(Arc::new)).collect();
        Box::pin(async { Ok(names) })
    }

    fn reconcile<'a>(&'a self, name: &'a str, attempt: &'a Attempt<'a>) -> Reconciling<'a> {
        Box::pin(async move {
            attempt.slot.release();
            let client = &self.api_services.client;
            client.rules.wait_for_start().await;

            let object = self.to_check.lock().get(name).cloned();
            let Some(object) = object else { return Ok(Outcome::Done) };

            let listing = self.aggregator.listing();
            let remote: Option<&Remote> = listing.remote(name).map(AsRef::as_ref);
            let found = check(client, &object, remote).await;
            if let Some(due) = remote.and_then(Remote::due) {
                attempt.repeat_at(due);
            }

            if is_outdated(client, &object, &found) {
                let now = client.clock.timestamp().to_string();
                let change = |live: &mut Value| {
                    if let Some(status) = status(&live["status"], &found, &now) {
                        live["status"] = status;
                    }
                };
                let context =
                    self.api_services.context(FIELD_MANAGER, "", name, Subresource::STATUS);
                let uid = metadata::uid(&object);
                let write = Write::Edit { uid: uid.as_deref(), change: &change };
                attempt.restore(&context, (found.reason, &found.message), write).await?;
            }

            Ok(Outcome::Done)
        })
    }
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
    // Only the leader writes the status of a non-local APIService. Replicas whose checks have
    // different results would otherwise overwrite each other forever.
    let is_left_to_leader = found.reason != "Local" && !client.leads.load(Ordering::Relaxed);
    let now = client.clock.timestamp().to_string();
    !is_left_to_leader && status(&object["status"], found, &now).is_some()
}
