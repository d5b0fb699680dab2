//! Decodes stored values, and performs the initial load ("fill") of a new cache while the other
//! caches keep receiving changes.
//!
//! Changes that arrive while a cache is being filled are buffered without a size limit.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tasks::{delay_in_tests, run_blocking};
use tuning::Tunable;

use super::state::CacheState;
use super::{Cache, Decoder, Entry};
use crate::backend::{At, Backend, Error, Event, EventKind, KeyValue, Page, Revision};

/// Decoding a list of more bytes than this runs as blocking work, so that it does not delay other
/// tasks.
pub(super) const INLINE_DECODE_BYTES_MAX: Tunable = Tunable::new(128 * 1024);

pub(super) type SharedEntry<D> = Arc<Entry<<D as Decoder>::Object>>;

pub(super) fn decode_all<D: Decoder>(decoder: &D, stored: &[KeyValue]) -> Vec<SharedEntry<D>> {
    let bytes: usize = stored.iter().map(|stored| stored.value.len()).sum();
    let decode = || stored.iter().map(|stored| Entry::decoded(decoder, stored)).collect();
    run_blocking(bytes > INLINE_DECODE_BYTES_MAX.get(), decode)
}

pub(super) async fn read_all(
    backend: &dyn Backend,
    prefix: &str,
    revision: Revision,
) -> Result<Vec<KeyValue>, Error> {
    read_page(backend, prefix, revision, Page::default()).await
}

/// Reads a page from the backend. This runs as blocking work, because an encrypted store decrypts
/// every value.
pub(super) async fn read_page(
    backend: &dyn Backend,
    prefix: &str,
    revision: Revision,
    page: Page,
) -> Result<Vec<KeyValue>, Error> {
    let read = || backend.range(prefix, At::Exact(revision), page);
    let mut read = run_blocking(true, read);
    Ok(poll_fn(|context| run_blocking(true, || read.as_mut().poll(context))).await?.value)
}

impl<D: Decoder> Cache<D> {
    /// Decodes the objects in `events`. All earlier events must already be applied to the cache,
    /// because a delete event reuses the cached object instead of decoding it again.
    pub(super) fn decode_changes(&self, events: &[Arc<Event>]) -> Vec<(EventKind, SharedEntry<D>)> {
        let decode = |(index, event): (usize, &Arc<Event>)| {
            let stored = &event.current;
            let is_last_value_cached = event.kind == EventKind::Delete
                && events[..index].iter().all(|earlier| earlier.current.key != stored.key);
            let last = if is_last_value_cached { self.peek(stored.key.as_str()) } else { None };
            let object = match last {
                Some(last) => self.decoder.decode_deleted(stored, &last.object),
                None => self.decoder.decode(stored),
            };
            (event.kind, Entry::with_object(stored, object))
        };
        events.iter().enumerate().map(decode).collect()
    }

    /// Loads a new cache with the objects at revision `joined`, then applies the later changes that
    /// were buffered meanwhile.
    pub(super) async fn fill(&self, joined: Revision) -> Result<(), Error> {
        let (revision, stored) = match read_all(&*self.backend, &self.prefix, joined).await {
            // The `Feed` task lags so far behind that its revision, `joined`, is already compacted.
            // Load the newest revision instead, and wait for the task to reach it.
            Err(Error::Compacted { .. }) => {
                let newest = self.backend.status().revision;
                let stored = read_all(&*self.backend, &self.prefix, newest).await?;
                self.wait_for(newest).await?;
                (newest, stored)
            }
            stored => (joined, stored?),
        };
        delay_in_tests().await;

        let state = CacheState::new(decode_all(&self.decoder, &stored), revision);
        self.run_unless_reloaded(|| *self.state.lock() = state);

        while let Some(mut events) = self.take_deferred_changes() {
            events.retain(|event| event.revision() > revision);
            run_blocking(true, || {
                for event in events.chunks(1) {
                    self.events.fetch_add(1, Ordering::Relaxed);
                    let changes = self.decode_changes(event);
                    let fresh_since = self.fresh_since();
                    self.run_unless_reloaded(|| self.state.lock().apply(changes, fresh_since));
                }
            });
        }
        Ok(())
    }

    /// Runs one step (`change`) of the initial load. Skips it if the `Feed` task has reloaded the
    /// cache in the meantime, because the cache then has newer contents.
    fn run_unless_reloaded(&self, change: impl FnOnce()) {
        let deferred = self.deferred.lock();
        if deferred.is_some() {
            change();
        }
    }

    /// Takes the changes that were buffered during the initial load. If there are none, returns
    /// `None` and turns buffering off, so that later changes are applied directly.
    fn take_deferred_changes(&self) -> Option<Vec<Arc<Event>>> {
        let mut deferred = self.deferred.lock();
        let events = deferred.take().filter(|events| !events.is_empty())?;
        *deferred = Some(Vec::new());
        Some(events)
    }
}
