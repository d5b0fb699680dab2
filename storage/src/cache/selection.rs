//! Selects the objects that match a filter.
//!
//! A cache's lock must be held only briefly, because every write waits for the `Feed` task, which
//! needs that lock. This module therefore copies pointers under the lock, and filters objects and
//! builds indexes after unlocking. Only the changes that a new index has missed are replayed under
//! the lock.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tasks::run_blocking;

use super::filter::{AttributeReader, Filter};
use super::indexes::AttributeIndex;
use super::snapshots::SortedEntries;
use super::state::CacheState;

/// Returns the objects that match `filter`. Also runs the callback `also` under the same lock and
/// returns its result, so that a caller can list and add a watcher atomically.
pub(super) fn select<T, R>(
    state: &Mutex<CacheState<T>>,
    filter: &Filter,
    read: AttributeReader<T>,
    also: impl FnOnce(&mut CacheState<T>) -> R,
) -> (SortedEntries<T>, R) {
    let mut locked = state.lock();
    if locked.should_build_index(filter) {
        let building = Arc::clone(&locked.building);
        MutexGuard::unlocked(&mut locked, || {
            run_blocking(true, || {
                // Many clients may send the same list at once. The lock lets only one build the
                // index.
                let _only_builder = building.lock();
                build_indexes(state, filter, read);
            });
        });
    }
    let mut entries = locked.candidates(filter);
    let outcome = also(&mut locked);
    drop(locked);
    entries.retain(|entry| filter.matches(entry, read));
    (entries.into(), outcome)
}

fn build_indexes<T>(state: &Mutex<CacheState<T>>, filter: &Filter, read: AttributeReader<T>) {
    for (attribute, _) in &filter.values {
        let Some(list) = state.lock().objects_for_new_index(attribute) else { continue };
        let index = AttributeIndex::build(attribute, read, &list.entries);
        state.lock().add_index(attribute, index, list.revision);
    }
}
