//! Remembers earlier values of `--event-ttl`, because Kubernetes fixes an Event's TTL at its write.

use std::time::Duration;

use registry::catalog::Catalog;
use serde_json::json;
use storage::{Backend, Revision};

use super::store::update_note;

/// The field of the installation note that has the periods, oldest first.
const EVENT_TTLS: &str = "eventTtls";

/// A revision, and the TTL in seconds of the Events that were written after it.
type Period = (u64, u64);

/// What a store without the field has, so that a start with the default TTL writes nothing.
const DEFAULT: Period = (0, 3600);

/// Notes that `ttl` applies from now on. Returns each TTL with the revision after which it applied.
pub(crate) async fn note(
    backend: &dyn Backend,
    catalog: &Catalog,
    ttl: Duration,
) -> Vec<(Revision, Duration)> {
    let events = catalog.now().stores.find("", "events").map(|store| store.cache.peek_list());
    let Some(events) = events else { return Vec::new() };
    let newest = events.entries.iter().map(|entry| entry.modified.0).max().unwrap_or(0);
    let periods = note_period(backend, (newest, ttl.as_secs())).await;
    periods.into_iter().map(|(after, ttl)| (Revision(after), Duration::from_secs(ttl))).collect()
}

async fn note_period(backend: &dyn Backend, (newest, ttl): Period) -> Vec<Period> {
    // If the note cannot be read, the stored Events are kept.
    let mut periods: Vec<Period> = vec![(0, 0), (newest, ttl)];
    let noted = update_note(backend, |note| {
        let stored: Option<Vec<Period>> =
            note.get(EVENT_TTLS).and_then(|stored| serde_json::from_value(stored.clone()).ok());
        periods = stored.unwrap_or_else(|| vec![DEFAULT]);
        if periods.last().is_none_or(|&(_, last)| last != ttl) {
            periods.retain(|&(after, _)| after < newest);
            periods.push((newest, ttl));
            note.insert(EVENT_TTLS.to_owned(), json!(periods));
        }
    })
    .await;
    if let Err(error) = noted {
        tracing::warn!(%error, "the value of --event-ttl cannot be stored");
    }
    periods
}

#[cfg(test)]
mod tests {
    use storage::memory::Memory;

    use super::*;

    #[tokio::test]
    async fn a_changed_ttl_begins_a_period_and_replaces_those_after_the_newest_event() {
        let store = Memory::new();
        assert_eq!(note_period(&store, (3, 3600)).await, [DEFAULT]);
        assert_eq!(note_period(&store, (5, 0)).await, [DEFAULT, (5, 0)]);
        assert_eq!(note_period(&store, (8, 2)).await, [DEFAULT, (5, 0), (8, 2)]);
        assert_eq!(note_period(&store, (8, 4)).await, [DEFAULT, (5, 0), (8, 4)]);
        assert_eq!(note_period(&store, (0, 2)).await, [(0, 2)]);
    }
}
