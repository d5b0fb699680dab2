//! Implements `--event-ttl`: deletes each Event once the TTL has passed since its last write, even
//! if it has finalizers.
//!
//! Every replica runs this controller. A deletion has the Event's revision as a precondition, so a
//! late deletion cannot remove a newer write. A replica knows which TTL applies only for its own
//! writes. For all other Events it uses the longest TTL of all replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use registry::objects::{ObjectEntry, ObjectStore};
use storage::{Error, EventKind, Key, Revision};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tuning::Tunable;

use crate::Client;
use crate::client::ResourceClient;
use crate::informer::{Informer, InformerEvent};

/// The most Events that are deleted concurrently, so that the deletions share a disk sync.
const AT_ONCE_MAX: Tunable = Tunable::new(64);
/// The capacity of the channel that reports this replica's writes of Events. If it overflows, an
/// Event is treated as written by another replica.
const OWN_WRITES_MAX: usize = 4096;
const RETRY: Duration = Duration::from_secs(5);

/// What is known about the age and TTL of the Events that are already stored at the start.
#[derive(Debug, Default)]
pub struct EventHistory {
    /// A store revision, and a time in Unix seconds by which the store had reached it. Events up to
    /// that revision count as written at that time, and later Events as written now.
    pub seen: Option<(u64, i64)>,
    /// Revisions, oldest first, each with the TTL in seconds that applied after it. Zero means
    /// forever.
    pub periods: Vec<(u64, u64)>,
}

/// Reads the longest `--event-ttl` of all replicas. Zero means forever, and `None` that the read
/// failed.
pub type LongestTtl = Box<dyn Fn() -> BoxFuture<'static, Option<Duration>> + Send + Sync>;

/// Starts deleting expired Events. `longest` is required if replicas share the store.
pub fn start(
    client: &Client,
    ttl: Duration,
    EventHistory { seen, periods }: EventHistory,
    longest: Option<LongestTtl>,
) {
    // The API group may be disabled.
    let Ok(ResourceClient { store, .. }) = ResourceClient::find(client, "", "events") else {
        return;
    };

    let (report, own_writes) = mpsc::channel(OWN_WRITES_MAX);
    if longest.is_some() {
        store.report_writes(report);
    }

    client.spawn(
        Expiry {
            client: client.clone(),
            store,
            ttl,
            seen,
            periods,
            longest,
            due: Deadlines::default(),
        }
        .run(own_writes),
    );
}

/// The last write of an Event.
#[derive(Clone, Copy)]
struct EventWrite {
    revision: Revision,
    /// The TTL from which the deadline was computed. `None` once this replica is known to be the
    /// writer, which makes the deadline final.
    assumed_ttl: Option<Duration>,
}

#[derive(Default)]
struct Deadlines {
    in_order: BTreeMap<(Instant, Key), EventWrite>,
    by_key: BTreeMap<Key, Instant>,
}

impl Deadlines {
    fn set(&mut self, key: &Key, write: EventWrite, deadline: Instant) {
        self.remove(key);
        self.by_key.insert(key.clone(), deadline);
        self.in_order.insert((deadline, key.clone()), write);
    }

    fn get(&self, key: &Key, revision: Revision) -> Option<(EventWrite, Instant)> {
        let deadline = *self.by_key.get(key)?;
        let write = *self.in_order.get(&(deadline, key.clone()))?;
        (write.revision == revision).then_some((write, deadline))
    }

    fn remove(&mut self, key: &Key) {
        if let Some((key, deadline)) = self.by_key.remove_entry(key) {
            self.in_order.remove(&(deadline, key));
        }
    }
}

struct Expiry {
    client: Client,
    store: Arc<ObjectStore>,
    ttl: Duration,
    /// See [`EventHistory::seen`].
    seen: Option<(u64, i64)>,
    /// See [`EventHistory::periods`].
    periods: Vec<(u64, u64)>,
    longest: Option<LongestTtl>,
    due: Deadlines,
}

impl Expiry {
    async fn run(mut self, mut own_writes: mpsc::Receiver<(Key, Revision)>) {
        let mut informer = Informer::new(&self.client, |store| {
            (&*store.resource.kind.group, &*store.resource.described.plural) == ("", "events")
        });
        for event in informer.catch_up() {
            self.observe(event);
        }

        loop {
            let first = self.due.in_order.keys().next().map(|(deadline, _)| *deadline);
            let mut own = None;
            tokio::select! {
                biased;
                Some(write) = own_writes.recv() => own = Some(write),
                () = tokio::time::sleep_until(first.unwrap_or_else(Instant::now)), if first.is_some() => {
                    self.remove_expired().await;
                }
                event = informer.next() => self.observe(event),
            }

            while let Some(event) = informer.next_ready() {
                self.observe(event);
            }

            if let Some((key, revision)) = own
                && let Some((_, deadline)) = self.due.get(&key, revision)
            {
                self.due.set(&key, EventWrite { revision, assumed_ttl: None }, deadline);
            }
        }
    }

    /// The latest Unix second in which a stored Event may have been written, if that is known.
    fn last_write(&self, entry: &ObjectEntry) -> Option<i64> {
        let (revision, second) = self.seen?;
        (entry.modified.0 <= revision).then_some(second)
    }

    fn observe(&mut self, event: InformerEvent) {
        let now = Instant::now();
        match event {
            InformerEvent::All(_, list) => {
                let before = std::mem::take(&mut self.due);
                let unix_now = self.client.clock.timestamp().unix_seconds();
                for entry in list.entries.iter() {
                    if let Some((write, deadline)) = before.get(&entry.key, entry.modified) {
                        self.due.set(&entry.key, write, deadline);
                    } else if let Some(ttl) = self.ttl_at(entry.modified) {
                        // Subtract one second, because stored times are rounded down.
                        let age = unix_now - self.last_write(entry).unwrap_or(unix_now) - 1;
                        let age = Duration::from_secs(age.try_into().unwrap_or(0));
                        let write = EventWrite { revision: entry.modified, assumed_ttl: Some(ttl) };
                        self.due.set(&entry.key, write, now + ttl.saturating_sub(age));
                    }
                }
            }
            InformerEvent::Changed(_, event) => match event.kind {
                EventKind::Put => {
                    let write =
                        EventWrite { revision: event.revision(), assumed_ttl: Some(self.ttl) };
                    self.due.set(&event.current.key, write, now + self.ttl);
                }
                EventKind::Delete => self.due.remove(&event.current.key),
            },
            InformerEvent::Unserved(_) => {}
        }
    }

    /// The TTL of an Event that was written at this revision; `None` if it is kept forever.
    fn ttl_at(&self, written: Revision) -> Option<Duration> {
        match self.periods.iter().rfind(|(after, _)| *after < written.0) {
            // Use the longer of the recorded and the current TTL, because earlier versions of this
            // server did not record their TTL.
            Some(&(_, ttl)) => (ttl > 0).then_some(Duration::from_secs(ttl).max(self.ttl)),
            None => Some(self.ttl),
        }
    }

    async fn remove_expired(&mut self) {
        let now = Instant::now();
        let expired = self.due.in_order.iter().take_while(|((deadline, _), _)| *deadline <= now);
        let expired =
            Vec::from_iter(expired.take(AT_ONCE_MAX.get()).map(|(due, it)| (due.clone(), *it)));

        // Read each time, because a replica with a longer TTL may have started.
        let longest = match &self.longest {
            Some(read) => read().await,
            None => Some(self.ttl),
        };
        let Some(longest) = longest else { return tokio::time::sleep(RETRY).await };

        let mut deletions = Vec::new();
        for ((deadline, key), write) in expired {
            match write.assumed_ttl {
                Some(_) if longest.is_zero() && self.longest.is_some() => self.due.remove(&key),
                Some(assumed) if assumed < longest => {
                    let write = EventWrite { assumed_ttl: Some(longest), ..write };
                    self.due.set(&key, write, deadline + longest.saturating_sub(assumed));
                }
                _ => deletions.push((key, write.revision)),
            }
        }

        let store = &self.store;
        let deletions = deletions.into_iter().map(|(key, revision)| async move {
            (store.delete(key.as_str(), revision).await, key)
        });

        let mut failure = None;
        for (deleted, key) in futures_util::future::join_all(deletions).await {
            match deleted {
                Ok(_) | Err(Error::Conflict(_) | Error::KeyNotFound) => self.due.remove(&key),
                Err(error) => failure = Some(error),
            }
        }
        if let Some(error) = failure {
            tracing::warn!(%error, "expired Events cannot be removed");
            tokio::time::sleep(RETRY).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use api::time::Timestamp;
    use registry::testing::{NOW, TestCluster};
    use serde_json::json;
    use storage::cache::Freshness;
    use tokio::time::sleep;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    struct Events(Client, Arc<ObjectStore>);

    impl Events {
        async fn new() -> Self {
            let client = Client::for_test(Arc::new(TestCluster::start().await.registry));
            let store = ResourceClient::find(&client, "", "events").unwrap().store;
            Self(client, store)
        }

        async fn write(&self, name: &str, metadata: serde_json::Value) {
            let key = self.1.resource.key("a", name);
            let store = &self.1;
            let mut event = json!({"kind": "Event", "apiVersion": "v1", "metadata": metadata});
            event["metadata"]["name"] = json!(name);
            let written = match store.cache.peek(&key) {
                None => store.create(&key, &event, Default::default()).await,
                Some(old) => store.update(&key, &event, Default::default(), old.modified).await,
            };
            written.unwrap();
        }

        async fn after(&self, minutes: u32) -> Vec<String> {
            sleep(MINUTE * minutes).await;
            let list = self.1.cache.list(Freshness::Consistent).await.unwrap();
            list.entries.iter().map(|entry| entry.object.metadata.name.clone()).collect()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_event_lasts_from_its_last_write_and_no_finalizer_keeps_it() {
        let events = Events::new().await;
        start(&events.0, MINUTE * 60, EventHistory::default(), None);
        events.write("held", json!({"finalizers": ["example.com/a"]})).await;
        events.write("updated", json!({})).await;
        assert_eq!(events.after(59).await, ["held", "updated"]);
        events.write("updated", json!({})).await;
        assert_eq!(events.after(2).await, ["updated"]);
        assert_eq!(events.after(59).await, [""; 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_event_of_another_replica_gets_the_longest_ttl() {
        for (minutes, left) in [(10_u32, 0), (0, 1)] {
            let events = Events::new().await;
            events.write("other", json!({})).await;
            let longest: LongestTtl =
                Box::new(move || Box::pin(async move { Some(MINUTE * minutes) }));
            start(&events.0, MINUTE, EventHistory::default(), Some(longest));
            events.write("own", json!({})).await;
            assert_eq!(events.after(9).await, ["other"]);
            assert_eq!(events.after(2).await.len(), left);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_restart_with_a_shorter_ttl_an_event_keeps_that_of_its_write() {
        let events = Events::new().await;
        let mut periods = Vec::new();
        for (name, minutes) in [("forever", 0), ("long", 10), ("short", 1)] {
            let after = events.1.cache.list(Freshness::Consistent).await.unwrap().revision;
            periods.push((after.0, 60 * minutes));
            events.write(name, json!({})).await;
        }
        assert_eq!(events.after(0).await.len(), 3);
        start(&events.0, MINUTE, EventHistory { seen: None, periods }, None);
        assert_eq!(events.after(9).await, ["forever", "long"]);
        assert_eq!(events.after(2).await, ["forever"]);
        events.write("forever", json!({})).await;
        assert_eq!(events.after(2).await, [""; 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn after_a_restart_an_event_is_dated_by_its_revision_whatever_times_it_has() {
        let now = NOW.parse::<Timestamp>().unwrap().unix_seconds();
        let past = json!({"creationTimestamp": "2000-01-01T00:00:00Z"});
        let events = Events::new().await;
        events.write("old", past.clone()).await;
        events.write("updated", past.clone()).await;
        events.write("forged", json!({"managedFields": [{"time": "2200-01-01T00:00:00Z"}]})).await;
        let seen = events.1.cache.list(Freshness::Consistent).await.unwrap().revision;
        events.write("updated", past).await;
        let history = EventHistory { seen: Some((seen.0, now - 50 * 60)), periods: Vec::new() };
        start(&events.0, MINUTE * 60, history, None);
        assert_eq!(events.after(9).await, ["forged", "old", "updated"]);
        assert_eq!(events.after(2).await, ["updated"]);
        assert_eq!(events.after(48).await, ["updated"]);
        assert_eq!(events.after(2).await, [""; 0]);
    }
}
