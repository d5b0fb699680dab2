//! Barriers let one replica make the in-flight writes of other replicas fail.
//!
//! A barrier is a storage key without an object, and to *raise* it is to write that key. A write
//! that has the barrier as its [`Guard`] conflicts if the barrier was raised after the write read
//! its inputs, however long the write is delayed, unless the barrier has been removed again.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use storage::{At, Change, Error, Guard, Key, Revision};

use super::{ManagedFieldsCache, ObjectStore};

impl ObjectStore {
    /// A handle to this store that adds `guard` to each create and update.
    #[must_use]
    pub fn guarded(&self, guard: Guard) -> Arc<Self> {
        Arc::new(Self {
            resource: Arc::clone(&self.resource),
            cache: Arc::clone(&self.cache),
            backend: Arc::clone(&self.backend),
            guard: Some((guard, AtomicBool::new(false))),
            shapes: ManagedFieldsCache::default(),
            in_flight: Arc::clone(&self.in_flight),
            undoing: self.undoing.clone(),
            written: self.written.clone(),
        })
    }

    /// Whether a write has conflicted on the precondition given to [`Self::guarded`]. Later creates
    /// and updates through this handle will then fail too, as long as the barrier exists.
    #[must_use]
    pub fn is_barred(&self) -> bool {
        self.guard.as_ref().is_some_and(|(_, is_barred)| is_barred.load(Ordering::Relaxed))
    }

    /// Writes the barrier key, so that pending writes which it guards conflict. Waits for the
    /// caches to see that write, and returns its revision.
    ///
    /// # Errors
    ///
    /// Backend errors, and a conflict if another replica raises it at the same time.
    pub async fn raise_barrier(&self, key: Key) -> Result<Revision, Error> {
        let value = Bytes::from_static(b"{}");
        let change = match self.backend.get(&key, At::Latest).await?.value {
            Some(raised) => Change::Update { key, value, expected: raised.modified },
            None => Change::Create { key, value },
        };
        let revision = self.backend.commit(change.into()).await?.revision;
        self.cache.wait_for(revision).await?;
        Ok(revision)
    }

    /// Deletes a barrier key, unless it was written again after revision `seen`.
    ///
    /// # Errors
    ///
    /// Backend errors.
    pub async fn remove_barrier(&self, key: Key, seen: Revision) -> Result<(), Error> {
        match self.backend.get(&key, At::Latest).await?.value {
            Some(raised) if raised.modified <= seen => {
                let change = Change::Delete { key, expected: raised.modified };
                self.backend.commit(change.into()).await.map(drop)
            }
            _ => Ok(()),
        }
    }
}
