//! Records the `--event-ttl` values used with this store, and a lower bound for the age of the
//! stored Events. In Kubernetes, an Event keeps the TTL that was configured when it was written.
//!
//! The store keeps no write times, and a write need not update the timestamps in an Event. So at
//! startup the server records the newest Event's revision together with the current time. All
//! Events up to that revision were written before that time.

use std::time::Duration;

use api::time::Clock;
use controllers::event_expiry::EventHistory;
use registry::catalog::Catalog;
use serde_json::{Map, Value, from_value, json};
use storage::Backend;

use super::installation::{get_or_init_event_expiry_start, update_installation_record};

/// The fields of the installation record that hold an [`EventHistory`].
const EVENT_TTLS: &str = "eventTtls";
const EVENTS_SEEN: &str = "eventsSeen";

/// The default TTL period, as (starting revision, TTL in seconds). It applies if the installation
/// record lists no periods, so a server with a local store and the default TTL records none.
const DEFAULT_PERIOD: (u64, u64) = (0, 3600);

/// Records in the store that Events are written with `ttl` from now on. Returns the history of
/// TTLs, from which the expiry of the stored Events is computed.
pub(crate) async fn record_ttl_and_load_history(
    backend: &dyn Backend,
    catalog: &Catalog,
    clock: &dyn Clock,
    ttl: Duration,
) -> EventHistory {
    let events = catalog.now().stores.find("", "events").map(|store| store.cache.peek_list());
    let Some(events) = events else { return EventHistory::default() };
    let oldest = events.entries.iter().map(|entry| entry.modified.0).min();
    let newest = events.entries.iter().map(|entry| entry.modified.0).max().unwrap_or(0);

    // Read the clock after listing the Events, so that all listed Events are older than `now` even
    // if another replica is still writing.
    let now = clock.timestamp().unix_seconds();

    // Record when Event expiry was first enabled. The result is not needed here, but the migration
    // and earlier versions of this server read that field.
    if ttl.as_secs() > 0 {
        get_or_init_event_expiry_start(backend, now).await;
    }

    // This fallback is returned if the installation record cannot be read. Its TTL of 0 means that
    // the Events already stored do not expire.
    let mut history = EventHistory { seen: None, periods: vec![(0, 0), (newest, ttl.as_secs())] };
    let recorded = update_installation_record(backend, |record| {
        history.periods = record_ttl_period(record, newest, ttl.as_secs(), backend.is_shared());
        history.seen = oldest.map(|oldest| record_event_age(record, oldest, newest, now));
    });
    if let Err(error) = recorded.await {
        tracing::warn!(%error, "the value of --event-ttl cannot be stored");
    }
    history
}

/// Returns the longest Event TTL that any replica has used, or `None` if the store fails. A TTL of
/// 0 means no expiry, so it counts as the longest.
pub(crate) async fn longest_recorded_ttl(backend: &dyn Backend) -> Option<Duration> {
    let mut ttl = 0;
    update_installation_record(backend, |record| {
        ttl = longest_ttl_of(&recorded_ttl_periods(record));
    })
    .await
    .ok()?;
    Some(Duration::from_secs(ttl))
}

fn longest_ttl_of(periods: &[(u64, u64)]) -> u64 {
    periods.iter().map(|&(_, ttl)| ttl).max_by_key(|&ttl| (ttl == 0, ttl)).unwrap_or(0)
}

fn recorded_ttl_periods(record: &Map<String, Value>) -> Vec<(u64, u64)> {
    record
        .get(EVENT_TTLS)
        .and_then(|periods| from_value(periods.clone()).ok())
        .unwrap_or_else(|| vec![DEFAULT_PERIOD])
}

fn record_ttl_period(
    record: &mut Map<String, Value>,
    newest: u64,
    ttl: u64,
    is_shared: bool,
) -> Vec<(u64, u64)> {
    let mut periods = recorded_ttl_periods(record);
    if is_shared {
        // On etcd, keep only the longest TTL. An Event's revision does not show which TTL applies,
        // because replicas write concurrently and an import renumbers the revisions.
        let is_first = newest == 0 && !record.contains_key(EVENT_TTLS);
        periods.push((newest, ttl));
        periods = vec![(0, if is_first { ttl } else { longest_ttl_of(&periods) })];
    } else if periods.last().is_some_and(|&(_, last)| last == ttl) {
        return periods;
    } else {
        periods.retain(|&(after, _)| after < newest);
        periods.push((newest, ttl));
    }
    record.insert(EVENT_TTLS.to_owned(), json!(periods));
    periods
}

fn record_event_age(
    record: &mut Map<String, Value>,
    oldest: u64,
    newest: u64,
    now: i64,
) -> (u64, i64) {
    let recorded: Option<(u64, i64)> =
        record.get(EVENTS_SEEN).and_then(|seen| from_value(seen.clone()).ok());
    // Keep the recorded revision and time until the Events up to that revision are gone. Otherwise
    // each restart would reset their age, and with frequent restarts no Event would expire.
    let kept = recorded.filter(|&(revision, second)| oldest <= revision && second <= now);
    let seen = kept.unwrap_or((newest, now));
    record.insert(EVENTS_SEEN.to_owned(), json!(seen));
    seen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_ttl_starts_a_new_period_and_drops_later_periods_without_events() {
        let record = &mut Map::new();
        assert_eq!(record_ttl_period(record, 3, 3600, false), [DEFAULT_PERIOD]);
        assert_eq!(record_ttl_period(record, 5, 0, false), [DEFAULT_PERIOD, (5, 0)]);
        assert_eq!(record_ttl_period(record, 8, 2, false), [DEFAULT_PERIOD, (5, 0), (8, 2)]);
        assert_eq!(record_ttl_period(record, 8, 4, false), [DEFAULT_PERIOD, (5, 0), (8, 4)]);
        assert_eq!(record_ttl_period(record, 0, 2, false), [(0, 2)]);
    }

    #[test]
    fn etcd_keeps_the_longest_ttl_including_imported_ttls() {
        let record = &mut Map::new();
        for (ttl, longest) in [(2, 2), (3600, 3600), (2, 3600), (0, 0), (9, 0)] {
            assert_eq!(record_ttl_period(record, 0, ttl, true), [(0, longest)]);
        }
        let imported = &mut Map::new();
        record_ttl_period(imported, 5, 2, false);
        assert_eq!(record_ttl_period(imported, 90, 2, true), [DEFAULT_PERIOD]);
    }

    #[test]
    fn the_recorded_age_is_kept_until_its_events_are_gone_or_the_clock_is_set_back() {
        let record = &mut Map::new();
        assert_eq!(record_event_age(record, 3, 5, 10), (5, 10));
        assert_eq!(record_event_age(record, 5, 8, 20), (5, 10));
        assert_eq!(record_event_age(record, 8, 9, 30), (9, 30));
        assert_eq!(record_event_age(record, 8, 9, 25), (9, 25));
    }
}
