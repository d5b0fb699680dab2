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
    running: watch::Sender<BTreeMap<u64, ObjectParents>>,
}

/// The namespace and CRD of the object that is written.
#[derive(Debug)]
pub(crate) struct ObjectParents {
    /// Empty for a cluster-scoped object.
    pub(crate) namespace: String,
    /// The name of the CRD, if it is a custom resource.
    pub(crate) crd: Option<String>,
}

/// Registers a write as running. Drop it when the object is stored or rejected.
pub(super) struct RunningWriteGuard<'a> {
    writes: &'a RunningWrites,
    number: u64,
}

impl ObjectParents {
    pub(super) fn new(resource: &Resource, namespace: &str) -> Self {
        let crd = (!resource.is_typed()).then(|| crd_name(resource));
        Self { namespace: namespace.to_owned(), crd }
    }
}

impl RunningWrites {
    /// Call this before the write's last check of its namespace and CRD.
    pub(super) fn begin(&self, parents: ObjectParents) -> RunningWriteGuard<'_> {
        let number = self.next_number.fetch_add(1, Ordering::SeqCst);
        self.running.send_modify(|running| drop(running.insert(number, parents)));
        RunningWriteGuard { writes: self, number }
    }

    /// Waits for the matching writes that have begun so far.
    pub(crate) async fn wait_for(&self, matches: impl Fn(&ObjectParents) -> bool) {
        let end = self.next_number.load(Ordering::SeqCst);
        let have_ended = |running: &BTreeMap<u64, ObjectParents>| {
            !running.range(..end).any(|(_, parents)| matches(parents))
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
        let begin =
            |name: &str| writes.begin(ObjectParents { namespace: name.to_owned(), crd: None });
        let earlier = begin("a");
        let _elsewhere = begin("b");
        let mut waiting = pin!(writes.wait_for(|parents| parents.namespace == "a"));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        let _later = begin("a");
        drop(earlier);
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
