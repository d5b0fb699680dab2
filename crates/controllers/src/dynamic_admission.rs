//! Reloads webhook configurations and admission policies when they change.

use admission::dynamic::{DynamicAdmission, GROUP, PLURALS};
use registry::blocking;

use crate::Client;
use crate::client::ResourceClient;
use crate::informer::follower::follow;
use crate::informer::in_force::InForce;

/// Puts the stored configurations and policies in force, now and after every change.
pub fn start(client: &Client, dynamic: DynamicAdmission) -> Result<(), String> {
    keep_reloading(client, dynamic, &InForce::default());
    Ok(())
}

pub(crate) fn keep_reloading(client: &Client, dynamic: DynamicAdmission, in_force: &InForce) {
    let served = PLURALS.iter().flat_map(|plural| ResourceClient::find(client, GROUP, plural));
    let (stores, registry) = (served.map(|it| it.store).collect(), client.clone());
    follow(client, (in_force, "admission webhooks and policies"), stores, move |_| {
        blocking::run(true, || dynamic.reload(&registry.served()));
    });
}
