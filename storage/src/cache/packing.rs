//! Packs the events that have grown too old to stay whole. That frees their objects, with the
//! encodings that readers have cached in them.

use tuning::Tunable;

use super::history::PastEvent;
use super::versions::ObjectVersion;
use super::{Cache, Decoder};
use crate::mvcc::shared_change::SharedVersion;

/// Smaller objects stay whole, because their outline would save little.
const BYTES_MIN: Tunable = Tunable::new(512);

impl<D: Decoder> Cache<D> {
    /// The cache's lock is held only to take an event and to put it back.
    pub(super) fn pack_old_events(&self) {
        loop {
            let Some(mut event) = self.state.lock().history.next_to_pack() else { return };
            self.pack_event(&mut event);
            let whole = self.state.lock().history.replace(event);
            drop(whole);
        }
    }

    /// An event stays whole if the store has compacted it, or holds it encrypted or compressed.
    fn pack_event(&self, event: &mut PastEvent<D::Object>) {
        if event.versions().all(|version| version.bytes() < BYTES_MIN.get()) {
            return;
        }
        let change = self.backend.shared_change(event.key(), event.revision());
        let Some(change) = change.filter(|change| !change.has_opaque_value()) else { return };
        self.pack_version(&mut event.current, change.current());
        if let Some((previous, stored)) = event.previous.as_mut().zip(change.previous()) {
            self.pack_version(previous, stored);
        }
    }

    fn pack_version(&self, version: &mut ObjectVersion<D::Object>, stored: SharedVersion) {
        // After a restore of etcd, the store can have another value at the same revision until the
        // cache is reloaded.
        if let Some(entry) = version.whole()
            && stored.modified == entry.modified
            && stored.bytes() == entry.bytes
            && let Some(outline) = self.decoder.outline(&entry.object)
        {
            *version = ObjectVersion::packed(stored, outline);
        }
    }
}

#[cfg(test)]
mod tests;
