//! Lists that are older than a cache's history. They are read from the backend, one page at a time.

use tasks::run_blocking;

use super::fill::{INLINE_DECODE_BYTES_MAX, SharedEntry, read_all, read_page};
use super::{Cache, Decoder, Entry, List, ReadError};
use crate::backend::{Error, Key, KeyValue, Page, Revision};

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
    /// Reads up to `limit` objects below `prefix`, beginning at the key `from`. Also returns the
    /// key of the object after them.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooOld`] if the revision is compacted.
    pub async fn read(
        &self,
        prefix: &str,
        from: String,
        limit: usize,
    ) -> Result<(Vec<SharedEntry<D>>, Option<Key>), ReadError> {
        let page = Page { from: Some(from), limit: Some(limit + 1) };
        let stored = read_page(&*self.cache.backend, prefix, self.revision, page).await;
        let stored = stored.map_err(|error| self.read_error(error))?;
        let (wanted, rest) = stored.split_at(limit.min(stored.len()));
        Ok((self.decode_changed(wanted), rest.first().map(|next| next.key.clone())))
    }

    pub(super) async fn read_all(&self) -> Result<Vec<SharedEntry<D>>, ReadError> {
        let stored = read_all(&*self.cache.backend, &self.cache.prefix, self.revision).await;
        Ok(self.decode_changed(&stored.map_err(|error| self.read_error(error))?))
    }

    /// Objects that are unchanged since the revision come from the cache, so only the others are
    /// decoded.
    fn decode_changed(&self, stored: &[KeyValue]) -> Vec<SharedEntry<D>> {
        let entry = |stored: &KeyValue| match self.cache.peek(stored.key.as_str()) {
            Some(cached) if cached.modified == stored.modified => cached,
            _ => Entry::decoded(&self.cache.decoder, stored),
        };
        let bytes: usize = stored.iter().map(|stored| stored.value.len()).sum();
        run_blocking(bytes > INLINE_DECODE_BYTES_MAX.get(), || stored.iter().map(entry).collect())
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
