//! Carries the age of Events across restarts.
//!
//! The store keeps no times, and a write need not change those in an Event. So a start notes the
//! revision of the newest Event with the current time. No Event up to that revision is younger.

use api::time::Clock;
use registry::catalog::Catalog;
use serde_json::json;
use storage::{Backend, Revision};

use super::store::{events_expire_since, update_note};

/// The field of the installation note that has the revision and the Unix second.
const EVENTS_SEEN: &str = "eventsSeen";

/// Returns a revision, and a Unix second by which the store had reached it; `None` without Events.
pub(crate) async fn note(
    backend: &dyn Backend,
    catalog: &Catalog,
    clock: &dyn Clock,
) -> Option<(Revision, i64)> {
    let events = catalog.now().stores.find("", "events")?.cache.peek_list();
    let revisions = Vec::from_iter(events.entries.iter().map(|entry| entry.modified));
    // Read after the list, because another replica may be writing.
    let now = clock.timestamp().unix_seconds();
    // The migration and earlier versions read the field that this sets.
    events_expire_since(backend, now).await;
    note_revisions(backend, &revisions, now).await
}

async fn note_revisions(
    backend: &dyn Backend,
    revisions: &[Revision],
    now: i64,
) -> Option<(Revision, i64)> {
    let (oldest, newest) = (revisions.iter().min()?.0, revisions.iter().max()?.0);
    let mut seen = (newest, now);
    // After a failure Events only last longer.
    let _noted = update_note(backend, |note| {
        let noted: Option<(u64, i64)> =
            note.get(EVENTS_SEEN).and_then(|noted| serde_json::from_value(noted.clone()).ok());
        // The pair is kept until its Events are gone, or frequent restarts would let none expire.
        let kept = noted.filter(|&(revision, second)| oldest <= revision && second <= now);
        seen = kept.unwrap_or((newest, now));
        note.insert(EVENTS_SEEN.to_owned(), json!(seen));
    })
    .await;
    Some((Revision(seen.0), seen.1))
}

#[cfg(test)]
mod tests {
    use storage::memory::Memory;

    use super::*;

    #[tokio::test]
    async fn a_noted_time_is_kept_until_its_events_are_gone_or_the_clock_is_set_back() {
        let store = Memory::new();
        assert_eq!(note_revisions(&store, &[], 0).await, None);
        for (stored, now, (revision, second)) in [
            ([5, 3], 10, (5, 10)),
            ([5, 8], 20, (5, 10)),
            ([8, 9], 30, (9, 30)),
            ([8, 9], 25, (9, 25)),
        ] {
            let seen = note_revisions(&store, &stored.map(Revision), now).await;
            assert_eq!(seen, Some((Revision(revision), second)), "{now}");
        }
    }
}
