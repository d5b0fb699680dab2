//! Reloads webhook configurations and admission policies when they change.

use admission::dynamic::{DynamicAdmission, GROUP, PLURALS};
use registry::blocking;

use crate::Client;
use crate::watched::{WatchSet, find_all};

/// Puts the stored configurations and policies in force, now and after every change.
pub fn start(client: &Client, dynamic: DynamicAdmission) -> Result<(), String> {
    let mut watches = WatchSet::new(find_all(client, GROUP, &PLURALS)?);
    let registry = client.clone();
    let reload = move || blocking::run(true, || dynamic.reload(&registry.served()));
    reload();
    client.spawn(async move {
        loop {
            watches.changed().await;
            reload();
        }
    });
    Ok(())
}
