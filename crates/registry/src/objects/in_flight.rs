//! The writes that the watch cache has yet to see. Each leaves its object's [`Summary`] here, so
//! that the one task which feeds all caches need not parse what this process has just encoded.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use storage::KeyValue;

use super::summary::Summary;

/// By key. Concurrent writes to one key displace each other's summaries, and the cache then parses.
#[derive(Debug, Default)]
pub(super) struct InFlight(Mutex<BTreeMap<String, (Bytes, Box<Summary>)>>);

/// Withdraws a summary that was not taken, as after a failed or cancelled write.
pub(super) struct Offer<'a> {
    writes: &'a InFlight,
    key: &'a str,
}

impl InFlight {
    pub(super) fn offer<'a>(
        &'a self,
        key: &'a str,
        value: Bytes,
        summary: Box<Summary>,
    ) -> Offer<'a> {
        self.0.lock().insert(key.to_owned(), (value, summary));
        Offer { writes: self, key }
    }

    /// The summary of exactly these bytes.
    pub(super) fn take(&self, stored: &KeyValue) -> Option<Box<Summary>> {
        let (value, summary) = self.0.lock().remove(stored.key.as_str())?;
        (value == stored.value).then_some(summary)
    }
}

impl Drop for Offer<'_> {
    fn drop(&mut self) {
        self.writes.0.lock().remove(self.key);
    }
}
