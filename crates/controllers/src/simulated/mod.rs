//! Runs the controllers of crate [`simulation`]: feeds them from the watch caches, and makes their
//! writes. Each run of a controller on an object yields a *plan*, which is a list of writes.

mod accounts;
mod config;
mod declared_features;
mod devices;
mod events;
mod pace;
mod queue;
mod references;
mod rounds;
mod runner;
mod users;
mod waits;
mod waves;
pub(crate) mod writer;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use api::json::Fields as _;
use api::status::Status;
use registry::Subresource;
use registry::objects::metadata;
use serde_json::Value;
use simulation::config::ConfigStore;
use simulation::credentials::Signer;
use simulation::{CONTROLLERS, Cluster, ClusterOptions, Millis, Resource};

use self::config::CachedConfig;
use self::runner::Runner;

use crate::Client;
use crate::Starting;
use crate::client::ResourceClient;
use crate::client::write::Write;
use crate::dynamic_admission::postponed::Batch;
use crate::enabled::Simulation;
use crate::error::Error;

pub use self::writer::{Rescale, Rescaled};

/// The field manager of the simulated kubelets.
const KUBELET: &str = "kubelet";

/// Creates the missing nodes and StorageClass and starts the controllers, if nodes are simulated.
/// With a signer they also issue tokens and certificates. `has_ipv6` says whether Services can be
/// IPv6.
pub fn start<'a>(
    client: &'a Client,
    settings: &'a Simulation,
    signer: Option<Arc<dyn Signer>>,
    rescale: Rescale,
    has_ipv6: bool,
) -> Starting<'a> {
    Box::pin(async move {
        let rules = settings.rules.parse().map_err(Error::SimulationRules)?;
        let cached_config = Arc::new(CachedConfig::new(client, settings.is_of_kind));
        let config = settings
            .awaits_missing_config
            .then(|| Arc::clone(&cached_config) as Arc<dyn ConfigStore>);
        let options = ClusterOptions {
            rules,
            signer,
            config,
            exempt_namespaces: accounts::namespaces_with_workloads(client),
            has_all_pod_events: settings.has_pod_events,
            finds_spec_errors: settings.finds_spec_errors,
            has_ipv6,
        };
        let cluster = Cluster::new(*client.features(), options);

        for resource in Resource::all().filter(|resource| !resource.is_optional()) {
            client_for(client, resource)?;
        }

        let failed = |kind, name: &str, status: Status| {
            Error::SimulatedObject(Box::new(Error::of_object(kind, name, status)))
        };
        let nodes = client_for(client, Resource::Node)?;
        let postponed = Batch::default();
        declared_features::update_stored(&nodes, &postponed)
            .await
            .map_err(|status| Error::SimulatedObject(Box::new(status.into())))?;
        for index in 0..settings.nodes {
            let given = settings.node_names.get(index as usize).cloned();
            let name = given.unwrap_or_else(|| format!("node-{index}"));
            let node = simulation::new_node(&name, index, *client.features(), now(client));
            let kept = nodes.clone();
            let is_new = Arc::new(AtomicBool::new(false));
            let write = move || async move { add_node(&kept, node, &is_new).await };
            write_or_postpone(&nodes, &name, Subresource::NONE, &postponed, write)
                .await
                .map_err(|status| failed("Node", &name, status))?;
        }

        let new_class = if settings.is_of_kind {
            simulation::volumes::new_local_path_class
        } else {
            simulation::new_storage_class
        };
        if let Some(class) =
            new_class(&client.served().objects("storage.k8s.io", "storageclasses", ""))
        {
            let classes = client_for(client, Resource::StorageClass)?;
            let kept = classes.clone();
            let name = metadata::text(&class, "name").to_owned();
            let write = move || async move {
                let context = kept.context("kube-apiserver", "", "", Subresource::NONE);
                // A client may have made another class the default since the first attempt.
                let stored = kept.client.served().objects("storage.k8s.io", "storageclasses", "");
                let Some(class) = new_class(&stored) else { return Ok(()) };
                kept.create_missing(&context, &class).await
            };
            write_or_postpone(&classes, &name, Subresource::NONE, &postponed, write)
                .await
                .map_err(|status| failed("StorageClass", &name, status))?;
        }

        postponed.run().await;

        let mut enabled = settings.controllers.clone();
        // Without ServiceAccounts, the token controller would delete token Secrets as orphaned.
        if client_for(client, Resource::ServiceAccount).is_err() {
            enabled.retain(|index| CONTROLLERS[*index].resource != Resource::Secret);
        }

        let has_heartbeats = settings.has_heartbeats;
        let runner = Runner::new(client, cluster, cached_config, enabled, has_heartbeats, rescale);
        client.spawn(runner.run());
        Ok(())
    })
}

/// Runs a write now, or adds it to `postponed` if a stored webhook or policy may match it.
async fn write_or_postpone<F: Future<Output = Result<(), Status>> + Send + 'static>(
    target: &ResourceClient,
    name: &str,
    subresource: Subresource,
    postponed: &Batch,
    write: impl FnOnce() -> F + Clone + Send + Sync + 'static,
) -> Result<(), Status> {
    if target.client.rules.postponed.is_none() || !target.needs_admission("", name, subresource) {
        return Box::pin(write()).await;
    }
    postponed.add(&target.client, format!("{} {name}", target.store.resource.kind.kind), write);
    Ok(())
}

/// Creates a node unless it exists, and removes the not-ready taint from a node that this start has
/// created. `is_new` remembers the creation across retries.
async fn add_node(nodes: &ResourceClient, node: Value, is_new: &AtomicBool) -> Result<(), Status> {
    let context = nodes.context(KUBELET, "", metadata::text(&node, "name"), Subresource::NONE);
    if context.live().await?.is_none() {
        nodes.create_missing(&context, &node).await?;
        is_new.store(true, Ordering::Relaxed);
    }

    if !is_new.load(Ordering::Relaxed) {
        return Ok(());
    }
    // Admission taints every new node as not ready.
    let untaint = |object: &mut Value| {
        let mut taints = object.member("spec").items("taints").to_vec();
        taints.retain(|taint| taint["key"] != "node.kubernetes.io/not-ready");
        if taints.is_empty() {
            object["spec"].take_member("taints");
        } else {
            object["spec"]["taints"] = taints.into();
        }
    };
    Write::edit(&untaint).send(&context).await
}

fn client_for(client: &Client, resource: Resource) -> Result<ResourceClient, Error> {
    ResourceClient::find(client, resource.group(), resource.plural())
}

fn now(client: &Client) -> Millis {
    client
        .clock
        .now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis()
        .try_into()
        .unwrap_or(Millis::MAX)
}
