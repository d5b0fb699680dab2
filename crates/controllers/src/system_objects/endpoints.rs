//! Among replicas, keeps the Service `kubernetes` pointed at the one that leads.
//!
//! The leader proves that it lives by its Lease. Any other replica could die unnoticed, so at its
//! start it only creates what is missing.

use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::{Value, json};

use super::objects::SystemObject;
use super::{ensure, reconcile};
use crate::Client;
use crate::client::ResourceClient;

const PERIOD: Duration = Duration::from_secs(2);
const NAME: &str = "kubernetes";
/// The resources that name addresses: group, plural and the field that has them.
const NAMING: [(&str, &str, &str); 2] =
    [("", "endpoints", "subsets"), ("discovery.k8s.io", "endpointslices", "endpoints")];

/// Takes over the reconciliation of those of `required` that have a replica's address or port.
pub(super) fn start(client: &Client, required: &mut [SystemObject]) {
    let own = required.iter_mut().filter(|it| it.namespace == "default" && it.name == NAME);
    let own: Vec<_> = own
        .map(|it| {
            let kept = std::mem::take(&mut it.kept);
            SystemObject { name: it.name.clone(), object: it.object.clone(), kept, ..*it }
        })
        .collect();
    let kept = client.clone();
    client.spawn(async move {
        loop {
            storage::internal::next_tick(PERIOD).await;
            if kept.leads.load(Ordering::Relaxed)
                && let Err(error) = pass(&kept, &own).await
            {
                tracing::warn!(%error, "the Service kubernetes cannot be pointed at this replica");
            }
        }
    });
}

/// Reads only the caches while all is right.
async fn pass(client: &Client, own: &[SystemObject]) -> Result<(), String> {
    let cached = |group, plural| client.served().object(group, plural, "default", NAME);
    for wanted in own {
        let Ok(objects) = ResourceClient::find(client, wanted.group, wanted.plural) else {
            continue;
        };
        let canonical = objects.canonical(&wanted.object).map_err(|status| status.message)?;
        let is_right = |live: Value| reconcile(&live, &canonical, wanted.kept).is_none();
        if !cached(wanted.group, wanted.plural).is_some_and(is_right) {
            ensure(client, wanted).await?;
        }
    }
    // A leader without an address to advertise removes that of its predecessor.
    for (group, plural, field) in NAMING {
        let names_any = |live: Value| live[field].as_array().is_some_and(|it| !it.is_empty());
        if !own.iter().any(|wanted| wanted.plural == plural)
            && cached(group, plural).is_some_and(names_any)
        {
            let objects = ResourceClient::find(client, group, plural)?;
            let context =
                objects.context(super::FIELD_MANAGER, "default", NAME, registry::Subresource::NONE);
            let emptied = |live: &Value| {
                let mut object = live.clone();
                object[field] = json!([]);
                objects.canonical(&object).ok()
            };
            super::write(&context, emptied).await.map_err(|status| status.message)?;
        }
    }
    Ok(())
}
