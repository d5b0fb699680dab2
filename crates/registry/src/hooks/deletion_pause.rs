//! Adds a delay between setting the deletionTimestamp of a pod or CRD and removing it.
//!
//! In kube-apiserver these are separate etcd writes, so there is a natural delay. Operators' tests
//! rely on it: they or their controller must see the terminating object.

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
    /// The cleanup of a deleted CRD pauses as long.
    #[must_use]
    pub fn with_pod_deletion_pause(mut self, pause: Duration) -> Self {
        if !pause.is_zero() {
            self.0.push(("", &["pods"], Box::new(DeletionPause(pause))));
            self.0.push((
                "apiextensions.k8s.io",
                &["customresourcedefinitions"],
                Box::new(DeletionPause(pause)),
            ));
        }
        self
    }
}
