//! Adds a delay between setting a pod's deletionTimestamp and removing the pod.
//!
//! In kube-apiserver these are two separate etcd writes, so there is a natural delay. Operators'
//! tests rely on it: their controller must see the terminating pod in its cache.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::{Hooks, ResourceHook};

struct DeletionPause(Duration);

impl ResourceHook for DeletionPause {
    fn before_removal(&self) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(self.0))
    }
}

impl Hooks {
    /// Adds `pause` between marking a pod and removing it, when one client request does both.
    /// A `deletecollection` does not pause, nor does the delete of a pod in its grace period.
    #[must_use]
    pub fn with_pod_deletion_pause(mut self, pause: Duration) -> Self {
        if !pause.is_zero() {
            self.0.push(("", &["pods"], Box::new(DeletionPause(pause))));
        }
        self
    }
}
