//! Earlier lists whose objects must be rebuilt from the store's copies, one page at a time.

use std::sync::Arc;

use tasks::run_blocking;

use super::fill::{INLINE_DECODE_BYTES_MAX, SharedEntry, read_all, read_page};
use super::versions::{ObjectVersion, OutlineFilter};
use super::{Cache, Decoder, Entry, List, ReadError};
use crate::backend::{Error, Key, KeyValue, Page, Revision};

/// Where to read the objects of an earlier revision.
pub enum PastList<'a, D: Decoder> {
    /// The complete list, served from the cache.
    Cached(List<D::Object>),
    /// The cache has packed some objects of the revision, or no longer has the revision.
    Stored(StoredList<'a, D>),
}

/// A handle for reading the objects at an old revision.
pub struct StoredList<'a, D: Decoder> {
    pub(super) cache: &'a Cache<D>,
    /// The revision.
    pub revision: Revision,
    /// The objects in key order, if the cache's history reaches back to the revision. Otherwise
    /// they are read from the backend.
    pub(super) versions: Option<Arc<[ObjectVersion<D::Object>]>>,
}

impl<D: Decoder> StoredList<'_, D> {
    /// Reads up to `limit` objects below `prefix`, beginning at the key `from`. Also returns the
    /// key of the object after them. Packed objects that `may_select` rejects are skipped.
    ///
    /// # Errors
    ///
    /// [`ReadError::TooOld`] if the revision is compacted.
    pub async fn read(
        &self,
        prefix: &str,
        from: String,
        limit: usize,
        may_select: OutlineFilter<'_, D::Object>,
    ) -> Result<(Vec<SharedEntry<D>>, Option<Key>), ReadError> {
        if let Some(versions) = &self.versions {
            let ahead = versions_from(versions, prefix, &from);
            let wanted = (0..ahead.len()).filter(|at| !ahead[*at].is_left_out(may_select));
            let wanted: Vec<_> = wanted.take(limit).collect();
            // A full page is continued even if all the objects after it are left out.
            let next = wanted.last().and_then(|last| ahead.get(last + 1));
            let entries = self.cache.unpack_listed(wanted.iter().map(|at| &ahead[*at]));
            return Ok((entries, next.map(|next| next.key().clone())));
        }

        let page = Page { from: Some(from), limit: Some(limit + 1) };
        let stored = read_page(&*self.cache.backend, prefix, self.revision, page).await;
        let stored = stored.map_err(|error| self.read_error(error))?;
        let (wanted, rest) = stored.split_at(limit.min(stored.len()));
        Ok((self.decode_changed(wanted), rest.first().map(|next| next.key.clone())))
    }

    pub(super) async fn read_all(&self) -> Result<Vec<SharedEntry<D>>, ReadError> {
        if let Some(versions) = &self.versions {
            return Ok(self.cache.unpack_listed(versions.iter()));
        }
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
        if let Some(versions) = &self.versions {
            return Ok(versions_from(versions, prefix, from).len());
        }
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

/// The versions below `prefix`, beginning at the key `from`.
fn versions_from<'a, T>(
    versions: &'a [ObjectVersion<T>],
    prefix: &str,
    from: &str,
) -> &'a [ObjectVersion<T>] {
    let first = from.max(prefix);
    let rest = &versions[versions.partition_point(|version| version.key().as_str() < first)..];
    &rest[..rest.partition_point(|version| version.key().as_str().starts_with(prefix))]
}
