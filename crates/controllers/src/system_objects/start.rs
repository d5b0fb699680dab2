//! Creates the system objects at the start. The leader then reconciles them once a minute, and
//! recreates a deleted Service or ServiceCIDR `kubernetes` sooner.

use std::sync::atomic::Ordering;
use std::time::Duration;

use registry::hooks::services::ServiceNetwork;
use tokio::sync::watch;
use tokio::time::Instant;

use super::endpoints::EndpointReconciler;
use super::objects::{ClusterSettings, SystemObject, required};
use super::{ClusterInfo, TrustedCas, api_services, authentication, pass, repair_addresses};
use crate::{Client, Starting};

pub(super) const PERIOD: Duration = Duration::from_secs(60);
/// How often the leader checks that the Service `kubernetes`, its endpoints and the default
/// ServiceCIDR exist, as kube-apiserver does.
const SERVICE_PERIOD: Duration = Duration::from_secs(10);
const SERVICE_RESOURCES: [&str; 4] = ["servicecidrs", "services", "endpoints", "endpointslices"];
/// How long a replica retries the first pass. Replicas that start together compete for the
/// ClusterIP of the `kubernetes` Service. If the winner dies before it has stored the Service, its
/// allocation is repaired within this time.
const FIRST_PASS_MAX: Duration = Duration::from_secs(90);
const RETRY: Duration = Duration::from_millis(100);

/// Which of the optional system objects the server maintains.
#[derive(Debug, Clone, Copy)]
pub struct OptionalObjects {
    /// Whether it maintains the Endpoints and EndpointSlice of the Service `kubernetes`.
    pub keeps_endpoints: bool,
    /// Whether it maintains the service account `default` of the namespace `default`.
    pub keeps_account: bool,
}

/// Creates and reconciles the objects now, and then once a minute while this replica is the leader.
/// `cas` is published again whenever it changes. Among replicas, the caller must run the returned
/// reconciler once the server takes requests.
pub fn start<'a>(
    client: &'a Client,
    info: &'a ClusterInfo<'_>,
    OptionalObjects { keeps_endpoints, keeps_account }: OptionalObjects,
    cas: watch::Receiver<TrustedCas>,
) -> Starting<'a, Option<EndpointReconciler>> {
    Box::pin(async move {
        let cluster = ClusterSettings::new(client, info);
        let mut required = required(&cluster);
        let services = info.services.clone();
        let mut endpoints = None;
        required
            .retain(|it| keeps_endpoints || !["endpoints", "endpointslices"].contains(&it.plural));
        required.retain(|it| keeps_account || it.plural != "serviceaccounts");

        if client.has_replicas() {
            // A replica is not the leader until it has acquired the Lease.
            client.leads.store(false, Ordering::Relaxed);
            if keeps_endpoints {
                endpoints = EndpointReconciler::take_over(client, &cluster, &mut required);
            }
        }

        api_services::undo_edits(client, &mut required);
        let is_postponed = client.postpones_writes();
        if !is_postponed {
            api_services::create_in_new_store(client, &required).await;
        }

        // Repair first: a crash may have leaked the ClusterIP of a Service that is created below.
        let end =
            Instant::now() + if client.has_replicas() { FIRST_PASS_MAX } else { Duration::ZERO };
        loop {
            repair_addresses(client, &services).await;
            let passed = pass(client, &required).await;
            let has_service = required
                .iter()
                .filter(|it| it.plural == "services")
                .all(|it| is_stored(client, it));
            if is_postponed || (passed.is_ok() && has_service) || Instant::now() >= end {
                break passed?;
            }
            tokio::time::sleep(RETRY).await;
        }

        api_services::keep_edits(&mut required);
        let proxy = info.front_proxy.map(|(proxy, _)| proxy.clone()).unwrap_or_default();
        authentication::start(client, proxy, cas).await;

        client.spawn(maintain(client.clone(), required, services));
        Ok(endpoints)
    })
}

async fn maintain(client: Client, required: Vec<SystemObject>, services: ServiceNetwork) {
    let mut next_full_pass = Instant::now() + PERIOD;
    loop {
        tokio::time::sleep(SERVICE_PERIOD).await;
        if !client.leads.load(Ordering::Relaxed) {
            continue;
        }

        let passed = if Instant::now() >= next_full_pass {
            repair_addresses(&client, &services).await;
            let passed = pass(&client, &required).await;
            next_full_pass = Instant::now() + PERIOD;
            passed
        } else {
            pass(&client, &missing_service_objects(&client, &required)).await
        };
        if let Err(error) = passed {
            tracing::error!(%error, "the system's objects could not be kept");
        }
    }
}

fn missing_service_objects(client: &Client, required: &[SystemObject]) -> Vec<SystemObject> {
    let of_service = required.iter().filter(|it| SERVICE_RESOURCES.contains(&it.plural));
    of_service.filter(|it| !is_stored(client, it)).cloned().collect()
}

fn is_stored(client: &Client, object: &SystemObject) -> bool {
    client.served().object(object.group, object.plural, object.namespace, &object.name).is_some()
}
