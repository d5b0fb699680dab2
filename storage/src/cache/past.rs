//! Lists that are older than a cache's history. They are read from the backend, one page at a time.

use tasks::run_blocking;

use super::fill::{INLINE_DECODE_BYTES_MAX, SharedEntry, read_page};
use super::{Cache, Decoder, Entry, List, ReadError};
use crate::backend::{Error, KeyValue, Page, Revision};

/// Where to read the objects of an earlier revision.
pub enum PastList<'a, D: Decoder> {
    /// The complete list, served from the cache.
    Cached(List<D::Object>),
    /// The revision is too old for the cache, so the list must be read from the backend.
    Stored(StoredList<'a, D>),
}

/// A handle for reading the objects at an old revision from the backend.
pub struct StoredList<'a, D: Decoder> {
    pub(super) cache: &'a Cache<D>,
    /// The revision.
    pub revision: Revision,
}

impl<D: Decoder> StoredList<'_, D> {
    /// Reads a page of the objects below `prefix`. Objects that are unchanged since the revision
    /// come from the cache, so only the others are decoded.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooOld`] if the revision is compacted.
    pub async fn read(&self, prefix: &str, page: Page) -> Result<Vec<SharedEntry<D>>, ReadError> {
        let stored = read_page(&*self.cache.backend, prefix, self.revision, page).await;
        let stored = stored.map_err(|error| self.read_error(error))?;
        let entry = |stored: &KeyValue| match self.cache.peek(stored.key.as_str()) {
            Some(cached) if cached.modified == stored.modified => cached,
            _ => Entry::decoded(&self.cache.decoder, stored),
        };
        let bytes: usize = stored.iter().map(|stored| stored.value.len()).sum();
        Ok(run_blocking(bytes > INLINE_DECODE_BYTES_MAX.get(), || {
            stored.iter().map(entry).collect()
        }))
    }

    /// Counts the objects below `prefix`, beginning at the key `from`.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooOld`] if the revision is compacted.
    pub async fn count(&self, prefix: &str, from: &str) -> Result<usize, ReadError> {
        let counted = self.cache.backend.count_keys(prefix, from, self.revision).await;
        counted.map_err(|error| self.read_error(error))
    }

    fn read_error(&self, error: Error) -> ReadError {
        let requested = self.revision;
        match error {
            Error::Compacted { oldest } => ReadError::TooOld { requested, oldest },
            Error::FutureRevision { current } => ReadError::TooLarge { requested, current },
            error => error.into(),
        }
    }
}
