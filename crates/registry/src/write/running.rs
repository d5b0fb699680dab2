//! Tracks the creates, and the updates of custom resources, that may have passed their last check
//! of their namespace and CRD, but are not committed yet. The store can commit a later change of
//! the namespace or CRD first.
//!
//! The controllers wait for these writes before they delete all objects of a namespace or CRD, and
//! before they serve a changed CRD. Otherwise they, or a storage migration, could miss an object
//! that is about to be stored.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

use crate::crd_changes::crd_name;
use crate::resources::Resource;

#[derive(Debug, Default)]
pub(crate) struct RunningWrites {
    next_number: AtomicU64,
    running: watch::Sender<BTreeMap<u64, ObjectParent>>,
}

/// The name of the namespace or CRD whose controller must wait for a write.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ObjectParent {
    Namespace(String),
    Crd(String),
}

/// Registers a write as running. Drop it when the object is stored or rejected.
pub(super) struct RunningWriteGuard<'a> {
    writes: &'a RunningWrites,
    number: u64,
}

impl RunningWrites {
    /// Call this before the write's last check of its parent.
    pub(super) fn begin(&self, parent: ObjectParent) -> RunningWriteGuard<'_> {
        let number = self.next_number.fetch_add(1, Ordering::SeqCst);
        self.running.send_modify(|running| drop(running.insert(number, parent)));
        RunningWriteGuard { writes: self, number }
    }

    /// Like [`Self::begin`], for the CRD of a custom resource. Call no webhook while the guard
    /// exists: after a change of the CRD, the webhook's own requests for the resource would wait
    /// until the guard is dropped.
    pub(super) fn begin_if_custom(&self, resource: &Resource) -> Option<RunningWriteGuard<'_>> {
        (!resource.is_typed()).then(|| self.begin(ObjectParent::Crd(crd_name(resource))))
    }

    /// Waits for the writes of `parent` that have begun so far.
    pub(crate) async fn wait_for(&self, parent: &ObjectParent) {
        let end = self.next_number.load(Ordering::SeqCst);
        let have_ended = |running: &BTreeMap<u64, ObjectParent>| {
            !running.range(..end).any(|(_, other)| other == parent)
        };
        drop(self.running.subscribe().wait_for(have_ended).await);
    }
}

impl Drop for RunningWriteGuard<'_> {
    fn drop(&mut self) {
        self.writes.running.send_modify(|running| drop(running.remove(&self.number)));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_wait_ignores_later_writes_and_other_namespaces() {
        let writes = RunningWrites::default();
        let begin = |name: &str| writes.begin(ObjectParent::Namespace(name.to_owned()));
        let awaited = ObjectParent::Namespace("a".to_owned());
        let earlier = begin("a");
        let _elsewhere = begin("b");
        let mut waiting = pin!(writes.wait_for(&awaited));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        let _later = begin("a");
        drop(earlier);
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
