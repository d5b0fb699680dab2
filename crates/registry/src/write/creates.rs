//! Tracks in-flight creates. Such a create may already have checked that its namespace and CRD are
//! not terminating, but is not committed yet.
//!
//! The controllers that delete all objects of a namespace or CRD wait for these creates. Otherwise
//! they could miss an object that is about to be stored.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct RunningCreates {
    next_number: AtomicU64,
    running: watch::Sender<BTreeMap<u64, ObjectParents>>,
}

/// The namespace and CRD of a new object. Their cleanup must wait for the create, or it would miss
/// the object.
#[derive(Debug)]
pub(crate) struct ObjectParents {
    /// Empty for a cluster-scoped object.
    pub(crate) namespace: String,
    /// The name of the CRD, if it is a custom resource.
    pub(crate) crd: Option<String>,
}

/// Registers a create as running. Drop it when the object is stored or rejected.
pub(super) struct RunningCreateGuard<'a> {
    creates: &'a RunningCreates,
    number: u64,
}

impl RunningCreates {
    pub(super) fn begin(&self, parents: ObjectParents) -> RunningCreateGuard<'_> {
        let number = self.next_number.fetch_add(1, Ordering::SeqCst);
        self.running.send_modify(|running| drop(running.insert(number, parents)));
        RunningCreateGuard { creates: self, number }
    }

    /// Waits for the matching creates that have begun so far.
    pub(crate) async fn wait_for(&self, matches: impl Fn(&ObjectParents) -> bool) {
        let end = self.next_number.load(Ordering::SeqCst);
        let have_ended = |running: &BTreeMap<u64, ObjectParents>| {
            !running.range(..end).any(|(_, parents)| matches(parents))
        };
        drop(self.running.subscribe().wait_for(have_ended).await);
    }
}

impl Drop for RunningCreateGuard<'_> {
    fn drop(&mut self) {
        self.creates.running.send_modify(|running| drop(running.remove(&self.number)));
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_wait_ignores_later_creates_and_other_namespaces() {
        let creates = RunningCreates::default();
        let begin =
            |name: &str| creates.begin(ObjectParents { namespace: name.to_owned(), crd: None });
        let earlier = begin("a");
        let _elsewhere = begin("b");
        let mut waiting = pin!(creates.wait_for(|parents| parents.namespace == "a"));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        let _later = begin("a");
        drop(earlier);
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
