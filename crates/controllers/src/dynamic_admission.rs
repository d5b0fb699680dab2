//! Reloads webhook configurations and admission policies when they change.

use admission::dynamic::{DynamicAdmission, GROUP, PLURALS};
use registry::blocking;

use crate::Client;
use crate::client::ResourceClient;
use crate::watched::WatchSet;

/// Puts the stored configurations and policies in force, now and after every change.
pub fn start(client: &Client, dynamic: DynamicAdmission) -> Result<(), String> {
    keep_reloading(client, dynamic);
    Ok(())
}

pub(crate) fn keep_reloading(client: &Client, dynamic: DynamicAdmission) {
    let served: Vec<_> =
        PLURALS.iter().flat_map(|plural| ResourceClient::find(client, GROUP, plural)).collect();
    if served.is_empty() {
        return;
    }
    let mut watches = WatchSet::new(served);
    let registry = client.clone();
    let reload = move || blocking::run(true, || dynamic.reload(&registry.served()));
    reload();
    client.spawn(async move {
        loop {
            watches.changed().await;
            reload();
        }
    });
}
