//! The creates that are between their last check of the namespace and the end of their commit.
//!
//! The namespace controller waits for them. It would otherwise miss an object that is still in the store's queue.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct Creates {
    next_number: AtomicU64,
    /// The namespace of each create, by its number.
    running: watch::Sender<BTreeMap<u64, String>>,
}

/// One create. Drop it when the object is stored or rejected.
pub(super) struct Creating<'a> {
    creates: &'a Creates,
    number: u64,
}

impl Creates {
    pub(super) fn begin(&self, namespace: &str) -> Creating<'_> {
        let (number, namespace) =
            (self.next_number.fetch_add(1, Ordering::SeqCst), namespace.to_owned());
        self.running.send_modify(|running| drop(running.insert(number, namespace)));
        Creating { creates: self, number }
    }

    /// Waits for the creates in a namespace that have begun so far.
    pub(crate) async fn wait_for(&self, namespace: &str) {
        let end = self.next_number.load(Ordering::SeqCst);
        let have_ended =
            |running: &BTreeMap<u64, String>| running.range(..end).all(|(_, it)| it != namespace);
        drop(self.running.subscribe().wait_for(have_ended).await);
    }
}

impl Drop for Creating<'_> {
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
    async fn a_wait_ends_with_the_earlier_creates_of_its_namespace() {
        let creates = Creates::default();
        let (earlier, _elsewhere) = (creates.begin("a"), creates.begin("b"));
        let mut waiting = pin!(creates.wait_for("a"));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        let _later = creates.begin("a");
        drop(earlier);
        assert_eq!(waiting.now_or_never(), Some(()));
    }
}
