//! Counts permits, both in total and per holder (such as a client address).

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// Counts permits, in total and by holder. Clones share the counts.
#[derive(Clone)]
pub(crate) struct PermitCounter<K>(Arc<Mutex<PermitCounts<K>>>);

struct PermitCounts<K> {
    all: usize,
    /// Holders without a permit have no entry.
    by_holder: BTreeMap<K, usize>,
}

/// One holder's permit, which is counted until it is dropped.
pub(crate) struct CountedPermit<K: Ord> {
    tally: PermitCounter<K>,
    holder: K,
}

impl<K> Default for PermitCounter<K> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(PermitCounts { all: 0, by_holder: BTreeMap::new() })))
    }
}

impl<K: Ord + Clone> PermitCounter<K> {
    /// Takes a permit if `has_room(total, own)` returns true. Its arguments are the number of
    /// permits held in total and by this holder.
    pub(crate) fn take(
        &self,
        holder: K,
        has_room: impl FnOnce(usize, usize) -> bool,
    ) -> Option<CountedPermit<K>> {
        let mut counts = self.0.lock();
        let own = counts.by_holder.get(&holder).copied().unwrap_or_default();
        if !has_room(counts.all, own) {
            return None;
        }
        counts.all += 1;
        counts.by_holder.insert(holder.clone(), own + 1);
        Some(CountedPermit { tally: self.clone(), holder })
    }

    #[cfg(test)]
    pub(crate) fn permits(&self) -> usize {
        self.0.lock().all
    }

    #[cfg(test)]
    pub(crate) fn holders(&self) -> usize {
        self.0.lock().by_holder.len()
    }
}

impl<K: Ord> Drop for CountedPermit<K> {
    fn drop(&mut self) {
        let mut counts = self.tally.0.lock();
        counts.all -= 1;
        match counts.by_holder.get_mut(&self.holder) {
            Some(own) if *own > 1 => *own -= 1,
            _ => _ = counts.by_holder.remove(&self.holder),
        }
    }
}
