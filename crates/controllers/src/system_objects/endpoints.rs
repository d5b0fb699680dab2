//! Among replicas, keeps every live server in the endpoints of the Service `kubernetes`.
//!
//! All replicas write the Endpoints and the EndpointSlice. They do not undo each other's writes,
//! because each computes the same objects from the servers' leases.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use registry::objects::metadata;
use registry::write::WriteContext;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::objects::{ClusterSettings, SystemObject, endpoints, service};
use super::server_leases::ServerLeases;
use super::{FIELD_MANAGER, delete, ensure, has_other_family, reconcile, write};
use crate::client::ResourceClient;
use crate::error::Error;
use crate::runtime::hot_loops::HotLoops;
use crate::{Client, leadership};

const PERIOD: Duration = Duration::from_secs(2);
/// The pause between the attempts of a server that is stopping.
const LEAVE_PAUSE: Duration = Duration::from_millis(20);
const NAMESPACE: &str = "default";
const NAME: &str = "kubernetes";
/// The resources that name addresses or ports: group, plural, and the field with the addresses.
const RESOURCES: [(&str, &str, Option<&str>); 3] = [
    ("discovery.k8s.io", "endpointslices", Some("endpoints")),
    ("", "endpoints", Some("subsets")),
    ("", "services", None),
];

/// Lists this server in the Service `kubernetes`, and removes the servers that have died.
pub struct EndpointReconciler {
    client: Client,
    leases: ServerLeases,
    /// The ClusterIP that the flags give the Service.
    service_address: IpAddr,
    own_address: Option<IpAddr>,
    hot_loops: HotLoops,
}

impl EndpointReconciler {
    /// Creates the reconciler, which takes over the Service `kubernetes` and its endpoints. Their
    /// entries in `required` are changed so that the regular passes only create them if they are
    /// missing.
    pub(super) fn take_over(
        client: &Client,
        cluster: &ClusterSettings,
        required: &mut [SystemObject],
    ) -> Option<Self> {
        let services = ResourceClient::find(client, "", "services").ok()?;
        for object in required.iter_mut().filter(|it| it.namespace == NAMESPACE && it.name == NAME)
        {
            object.kept = &[];
        }
        let backend = services.store.backend();
        Some(Self {
            client: client.clone(),
            leases: ServerLeases::new(backend, cluster.endpoint()),
            service_address: cluster.service_address,
            own_address: cluster.endpoint().map(|endpoint| endpoint.ip()),
            hot_loops: HotLoops::with_remedy(
                "To maintain the endpoints of the Service kubernetes yourself, start every \
                 server with --endpoint-reconciler-type=none"
                    .to_owned(),
            )
            .with_short_pauses(),
        })
    }

    /// Keeps this server listed until `stopping`, and returns once it is removed. The caller limits
    /// that wait, which lasts while etcd is unavailable.
    pub async fn run_until(self, stopping: CancellationToken) {
        self.client.tasks.count(Box::pin(self.keep_listed(stopping))).await;
    }

    async fn keep_listed(&self, stopping: CancellationToken) {
        let cluster_ip = self.cluster_ip();
        if let Some(address) = self.own_address.filter(|it| it.is_ipv4() != cluster_ip.is_ipv4()) {
            tracing::warn!(
                %address,
                %cluster_ip,
                "this server is left out of the Service kubernetes, which has another IP family. \
                 Set --advertise-address"
            );
        }

        // Renew the lease concurrently with the writes, because a webhook can delay a write for
        // longer than the lease lasts.
        let maintained = Notify::new();
        tokio::join!(
            self.keep_lease(&maintained, &stopping),
            self.keep_objects(&maintained, &stopping)
        );

        loop {
            match Box::pin(self.leave()).await {
                Ok(true) => break,
                Ok(false) => tokio::time::sleep(LEAVE_PAUSE).await,
                Err(_) => tokio::time::sleep(PERIOD).await,
            }
        }

        // Hand over the leadership now, because a replica of an earlier version adds itself to the
        // endpoints only once it leads.
        leadership::hand_over(&self.client).await;
    }

    async fn keep_lease(&self, maintained: &Notify, stopping: &CancellationToken) {
        let mut leases = self.leases.clone();
        let mut is_failing = false;
        // Let a running renewal finish, because a cancelled one could reach the store after the
        // deletion below.
        while !stopping.is_cancelled() {
            let now = self.client.clock.timestamp().unix_seconds();
            let failure = Box::pin(leases.maintain(now)).await.err();
            log_first_failure(failure.map(Error::from), &mut is_failing);
            if !is_failing {
                maintained.notify_one();
            }
            stopping.run_until_cancelled(tasks::next_tick(PERIOD)).await;
        }
        let _repeated_by_leave = Box::pin(leases.give_up()).await;
    }

    async fn keep_objects(&self, maintained: &Notify, stopping: &CancellationToken) {
        let mut is_failing = false;
        while stopping.run_until_cancelled(maintained.notified()).await.is_some() {
            log_first_failure(Box::pin(self.update_objects()).await.err(), &mut is_failing);
        }
    }

    async fn leave(&self) -> Result<bool, Error> {
        self.leases.give_up().await?;
        self.update_objects().await
    }

    /// The Service's ClusterIP. The stored value takes precedence over the flags, so that replicas
    /// with different flags agree on the IP family.
    fn cluster_ip(&self) -> IpAddr {
        let service = self.client.served().object("", "services", NAMESPACE, NAME);
        let stored = service.and_then(|it| it["spec"]["clusterIP"].as_str()?.parse().ok());
        stored.unwrap_or(self.service_address)
    }

    /// Updates the EndpointSlice, the Endpoints and the Service from the leases. Returns true if
    /// none of them needs a further attempt.
    async fn update_objects(&self) -> Result<bool, Error> {
        let client = &self.client;
        if leadership::is_led_by_earlier_version(client) {
            // That replica would undo every change.
            return Ok(true);
        }
        // Read the objects before the leases. A write is skipped if its object has changed since,
        // so it cannot overwrite what another replica computed from newer leases.
        let cached = RESOURCES
            .map(|(group, plural, _)| client.served().object(group, plural, NAMESPACE, NAME));
        let servers = self.leases.servers().await?;
        let wanted = wanted_objects(&servers, self.cluster_ip());

        // An object that cannot be written must not block the others.
        let mut was_right = true;
        let mut result = Ok(());
        for ((group, plural, addresses), cached) in RESOURCES.into_iter().zip(cached) {
            // The API group may be disabled.
            let Ok(objects) = ResourceClient::find(client, group, plural) else { continue };
            let wanted = wanted.iter().find(|object| object.plural == plural);
            let update = Box::pin(self.update_object(&objects, cached, wanted, addresses));
            match client.acting_as.writes(update).await {
                Ok(is_right) => was_right &= is_right,
                Err(error) => result = result.and(Err(error)),
            }
        }
        result.map(|()| was_right)
    }

    /// Updates one object, and returns true if it needs no further attempt. If `wanted` is `None`,
    /// the field that `addresses` names is emptied.
    async fn update_object(
        &self,
        objects: &ResourceClient,
        cached: Option<Value>,
        wanted: Option<&SystemObject>,
        addresses: Option<&str>,
    ) -> Result<bool, Error> {
        let context = objects.context(FIELD_MANAGER, NAMESPACE, NAME, registry::Subresource::NONE);
        let Some(cached) = cached else {
            let Some(wanted) = wanted else { return Ok(true) };
            return self.create(&context, wanted).await;
        };

        let version = metadata::text(&cached, "resourceVersion");
        if let Some(wanted) = wanted.filter(|wanted| has_other_family(&cached, wanted)) {
            delete(&context, version.to_owned()).await?;
            self.create(&context, wanted).await?;
            return Ok(false);
        }

        let canonical = wanted.map(|wanted| objects.canonical(&wanted.object)).transpose()?;
        let corrected = |live: &Value| match wanted.zip(canonical.as_ref()) {
            Some((wanted, canonical)) => reconcile(live, canonical, wanted.kept),
            None => objects.canonical(&with_empty_list(live, addresses?)?).ok(),
        };
        if corrected(&cached).is_none() {
            return Ok(true);
        }

        let unless_changed = |live: &Value| {
            if metadata::text(live, "resourceVersion") == version { corrected(live) } else { None }
        };
        let purpose = canonical.as_ref().map(Value::to_string);
        self.hot_loops.write(&context, purpose, write(&context, unless_changed)).await?;
        Ok(false)
    }

    /// Returns `false` if the write is held back, because another writer keeps removing the object.
    async fn create(
        &self,
        context: &WriteContext<'_>,
        wanted: &SystemObject,
    ) -> Result<bool, Error> {
        let creation = Box::pin(ensure(&self.client, wanted));
        Ok(self.hot_loops.write(context, "create", creation).await?.is_some())
    }
}

fn log_first_failure(failure: Option<Error>, is_failing: &mut bool) {
    let was_failing = std::mem::replace(is_failing, failure.is_some());
    if !was_failing && let Some(error) = failure {
        tracing::warn!(%error, "cannot update the endpoints of the Service kubernetes");
    }
}

/// The Endpoints, EndpointSlice and Service for the `servers` that have the Service's IP family.
/// Empty if there is no such server. `servers` must be sorted. An EndpointSlice has one port for
/// all addresses, so the first server's port is used.
fn wanted_objects(servers: &[SocketAddr], cluster_ip: IpAddr) -> Vec<SystemObject> {
    let of_family = servers.iter().filter(|server| server.is_ipv4() == cluster_ip.is_ipv4());
    let Some(first) = of_family.clone().next() else { return Vec::new() };
    let mut addresses = Vec::from_iter(of_family.map(SocketAddr::ip));
    addresses.dedup();
    let mut objects = endpoints(&addresses, first.port());
    objects.push(service(cluster_ip, first.port()));
    objects
}

/// The object with an empty list in `field`; `None` if it has no items there.
fn with_empty_list(live: &Value, field: &str) -> Option<Value> {
    live[field].as_array()?.first()?;
    let mut object = live.clone();
    object[field] = json!([]);
    Some(object)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use registry::admission::{Admitting, Attributes, Phase, Plugin};
    use registry::testing::TestCluster;
    use storage::{Backend, memory::Memory};

    use super::*;

    struct Hanging;

    impl Plugin for Hanging {
        fn handles(&self, phase: Phase, _: &Attributes<'_>) -> bool {
            phase == Phase::Validate
        }

        fn validate<'a>(&'a self, _: &'a Attributes<'a>, _: &'a Value) -> Admitting<'a> {
            Box::pin(std::future::pending())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_lease_is_renewed_while_admission_hangs() {
        let mut registry = TestCluster::start().await.registry;
        registry.admission = [Box::new(Hanging) as Box<dyn Plugin>].into_iter().collect();
        let backend: Arc<dyn Backend> = Arc::new(Memory::default());
        let reconciler = EndpointReconciler {
            client: Client::for_test(registry.into()),
            leases: ServerLeases::new(Arc::clone(&backend), Some(([192, 0, 2, 1], 1).into())),
            service_address: [10, 0, 0, 1].into(),
            own_address: None,
            hot_loops: HotLoops::of_server(),
        };
        tokio::spawn(reconciler.run_until(CancellationToken::new()));
        tokio::time::sleep(5 * PERIOD).await;
        let before = backend.status().revision;
        tokio::time::sleep(5 * PERIOD).await;
        assert!(backend.status().revision > before);
    }

    #[test]
    fn each_address_of_the_services_family_is_listed_once() {
        let servers = ["192.0.2.1:1", "192.0.2.1:2", "192.0.2.2:3", "[2001:db8::1]:1"];
        let servers: [SocketAddr; 4] = servers.map(|it| it.parse().unwrap());
        let in_ipv6 = wanted_objects(&servers, "fd00::1".parse().unwrap());
        assert_eq!(in_ipv6[0].object["subsets"][0]["addresses"], json!([{ "ip": "2001:db8::1" }]));
        assert!(wanted_objects(&servers[..3], "fd00::1".parse().unwrap()).is_empty());

        let objects = wanted_objects(&servers, [10, 0, 0, 1].into());
        let subset = &objects[0].object["subsets"][0];
        assert_eq!(subset["addresses"], json!([{ "ip": "192.0.2.1" }, { "ip": "192.0.2.2" }]));
        assert_eq!(subset["ports"][0]["port"], 1);
        assert_eq!(objects[2].object["spec"]["ports"][0]["targetPort"], 1);
    }
}
