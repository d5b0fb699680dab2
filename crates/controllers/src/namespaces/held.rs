//! Remembers which finalizers hold up which namespaces, for the log of `--log-failures`.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use registry::failure_log::LASTING;
use tokio::time::Instant;

use crate::Client;

/// Dropping it, as the server's stop does, logs the finalizers that have lasted.
pub(super) struct HeldNamespaces {
    client: Client,
    /// By namespace, since when its content has had each finalizer.
    ///
    /// Contention: a step handles the distinct finalizers of one namespace, and takes about a
    /// millisecond with thousands of them.
    finalizers: Mutex<BTreeMap<String, BTreeMap<String, Instant>>>,
}

impl HeldNamespaces {
    pub(super) fn new(client: &Client) -> Self {
        Self { client: client.clone(), finalizers: Mutex::default() }
    }

    /// Notes the finalizers that a pass has found in the namespace, and forgets its others.
    pub(super) fn update<'a>(&self, namespace: &str, found: impl IntoIterator<Item = &'a String>) {
        let mut finalizers = self.finalizers.lock();
        let earlier = finalizers.remove(namespace).unwrap_or_default();
        let since = |name| earlier.get(name).copied().unwrap_or_else(Instant::now);
        let current = BTreeMap::from_iter(found.into_iter().map(|it| (it.clone(), since(it))));
        if !current.is_empty() {
            finalizers.insert(namespace.to_owned(), current);
        }
    }
}

impl Drop for HeldNamespaces {
    fn drop(&mut self) {
        let Some(log) = &self.client.failure_log else { return };
        for (namespace, finalizers) in &*self.finalizers.get_mut() {
            for (finalizer, since) in finalizers {
                if since.elapsed() >= LASTING {
                    log.namespace_held_by(namespace, finalizer);
                }
            }
        }
    }
}
