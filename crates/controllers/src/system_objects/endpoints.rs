//! Among replicas, keeps every live server in the endpoints of the Service `kubernetes`.
//!
//! All replicas write them. They do not overwrite each other, because each computes the same objects
//! from the servers' leases.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::objects::{Cluster, SystemObject, endpoints, service};
use super::server_leases::ServerLeases;
use super::{FIELD_MANAGER, ensure, reconcile, write};
use crate::client::ResourceClient;
use crate::error::Error;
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
    service_address: IpAddr,
}

impl EndpointReconciler {
    /// Takes over the Service and its endpoints. A start then only creates what is missing of them.
    pub(super) fn take_over(
        client: &Client,
        cluster: &Cluster,
        required: &mut [SystemObject],
    ) -> Option<Self> {
        let services = ResourceClient::find(client, "", "services").ok()?;
        for object in required.iter_mut().filter(|it| it.namespace == NAMESPACE && it.name == NAME)
        {
            object.kept = &[];
        }
        let backend = registry::internal::backend_of(&services.store);
        Some(Self {
            client: client.clone(),
            leases: ServerLeases::new(backend, cluster.endpoint()),
            service_address: cluster.service_address,
        })
    }

    /// Keeps this server listed until `stopping`, and returns once it is removed. The caller limits
    /// that wait, which lasts while etcd is unavailable.
    pub async fn run_until(mut self, stopping: CancellationToken) {
        let mut is_failing = false;
        // A pass is not cancelled, or its renewal could arrive after the deletion below.
        while !stopping.is_cancelled() {
            let passed = Box::pin(self.pass()).await;
            if let Err(error) = &passed
                && !is_failing
            {
                tracing::warn!(%error, "cannot update the endpoints of the Service kubernetes");
            }
            is_failing = passed.is_err();
            stopping.run_until_cancelled(storage::internal::next_tick(PERIOD)).await;
        }
        loop {
            match Box::pin(self.leave()).await {
                Ok(true) => break,
                Ok(false) => tokio::time::sleep(LEAVE_PAUSE).await,
                Err(_) => tokio::time::sleep(PERIOD).await,
            }
        }
        // A replica of an earlier version lists itself only once it leads.
        leadership::hand_over(&self.client).await;
    }

    async fn pass(&mut self) -> Result<bool, Error> {
        let now = self.client.clock.timestamp().unix_seconds();
        self.leases.maintain(now).await?;
        self.update_objects().await
    }

    async fn leave(&self) -> Result<bool, Error> {
        self.leases.give_up().await?;
        self.update_objects().await
    }

    /// Returns whether there was nothing to change.
    async fn update_objects(&self) -> Result<bool, Error> {
        let client = &self.client;
        if leadership::is_led_by_earlier_version(client) {
            // That replica would undo every change.
            return Ok(true);
        }
        // Read before the leases, so that a write cannot replace the result of newer leases.
        let cached = RESOURCES
            .map(|(group, plural, _)| client.served().object(group, plural, NAMESPACE, NAME));
        let servers = self.leases.servers().await?;
        let wanted = wanted_objects(&servers, self.service_address);

        let mut was_right = true;
        for ((group, plural, addresses), cached) in RESOURCES.into_iter().zip(cached) {
            // The API group may be disabled.
            let Ok(objects) = ResourceClient::find(client, group, plural) else { continue };
            let wanted = wanted.iter().find(|object| object.plural == plural);
            let Some(cached) = cached else {
                if let Some(wanted) = wanted {
                    ensure(client, wanted).await?;
                }
                continue;
            };
            let canonical = wanted.map(|wanted| objects.canonical(&wanted.object)).transpose();
            let canonical = canonical?;
            let corrected = |live: &Value| match wanted.zip(canonical.as_ref()) {
                Some((wanted, canonical)) => reconcile(live, canonical, wanted.kept),
                None => objects.canonical(&without(live, addresses?)?).ok(),
            };
            if corrected(&cached).is_none() {
                continue;
            }
            was_right = false;
            let version = &cached["metadata"]["resourceVersion"];
            let unless_changed = |live: &Value| {
                if live["metadata"]["resourceVersion"] == *version { corrected(live) } else { None }
            };
            let context =
                objects.context(FIELD_MANAGER, NAMESPACE, NAME, registry::Subresource::NONE);
            write(&context, unless_changed).await?;
        }
        Ok(was_right)
    }
}

/// The objects for these sorted servers; none without a server. An EndpointSlice has one address
/// family and one port, so the first server decides both.
fn wanted_objects(servers: &[SocketAddr], service_address: IpAddr) -> Vec<SystemObject> {
    let Some(first) = servers.first() else { return Vec::new() };
    let of_family = servers.iter().filter(|server| server.is_ipv4() == first.is_ipv4());
    let mut addresses = Vec::from_iter(of_family.map(SocketAddr::ip));
    addresses.dedup();
    let mut objects = endpoints(&addresses, first.port());
    objects.push(service(service_address, first.port()));
    objects
}

/// The object with an empty list in `field`; `None` if it has no items there.
fn without(live: &Value, field: &str) -> Option<Value> {
    live[field].as_array()?.first()?;
    let mut object = live.clone();
    object[field] = json!([]);
    Some(object)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_of_the_first_family_is_listed_once() {
        let servers = ["192.0.2.1:1", "192.0.2.1:2", "192.0.2.2:3", "[2001:db8::1]:1"];
        let objects = wanted_objects(&servers.map(|it| it.parse().unwrap()), [10, 0, 0, 1].into());
        let subset = &objects[0].object["subsets"][0];
        assert_eq!(subset["addresses"], json!([{ "ip": "192.0.2.1" }, { "ip": "192.0.2.2" }]));
        assert_eq!(subset["ports"][0]["port"], 1);
        assert_eq!(objects[2].object["spec"]["ports"][0]["targetPort"], 1);
    }
}
