//! The in-memory index of keys and their recent versions. It has no clock or I/O, and its caller
//! locks it. Only the values have locks of their own, so that diffs can replace them later.

mod content;
mod diff;
pub(crate) mod shared_change;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use bytes::Bytes;

use self::content::VersionValue;
use self::shared_change::SharedVersion;
use crate::backend::{
    At, Change, Committed, Error, Event, EventKind, Key, KeyValue, Page, Revision, Snapshot,
};

pub use self::shared_change::SharedChange;

/// One version of a key; a deletion has no value.
#[derive(Debug, Clone)]
struct KeyVersion {
    revision: Revision,
    created: Revision,
    value: Option<VersionValue>,
}

impl KeyVersion {
    fn share(&self, key: &Key) -> Option<SharedVersion> {
        let value = self.value.clone()?;
        Some(SharedVersion {
            key: key.clone(),
            value,
            created: self.created,
            modified: self.revision,
        })
    }
}

/// A change in the log.
#[derive(Debug)]
struct LoggedChange {
    revision: Revision,
    key: Key,
    /// Whether the change is an update or deletion, so that compacting it frees an old version.
    frees_version: bool,
}

/// All keys with their retained versions, and the order of the changes.
#[derive(Debug)]
pub struct Index {
    keys: BTreeMap<Key, VecDeque<KeyVersion>>,
    /// The changes after `compacted`, oldest first.
    log: VecDeque<LoggedChange>,
    revision: Revision,
    /// The oldest revision that can be read.
    compacted: Revision,
    /// The revision of the last explicit compaction. Unlike `compacted`, it does not advance when
    /// history is dropped to fit the size limit.
    expired: Revision,
    live_keys: usize,
    bytes: u64,
    /// The part of `bytes` that overwritten versions and deletions take.
    history_bytes: u64,
}

impl Default for Index {
    fn default() -> Self {
        Self::restore(Revision::FIRST, [])
    }
}

impl Index {
    /// An index that holds these keys and no history before `revision`.
    pub fn restore(revision: Revision, entries: impl IntoIterator<Item = KeyValue>) -> Self {
        let mut index = Self {
            keys: BTreeMap::new(),
            log: VecDeque::new(),
            revision,
            compacted: revision,
            expired: revision,
            live_keys: 0,
            bytes: 0,
            history_bytes: 0,
        };
        for KeyValue { key, value, created, modified } in entries {
            index.live_keys += 1;
            index.bytes += stored_bytes(&key, Some(&value));
            let version =
                KeyVersion { revision: modified, created, value: Some(VersionValue::new(value)) };
            index.keys.insert(key, VecDeque::from([version]));
        }
        index
    }

    /// The current revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The revision up to which history is compacted.
    #[must_use]
    pub fn compacted(&self) -> Revision {
        self.compacted
    }

    /// The revision of the last explicit compaction, ignoring history dropped to fit the size
    /// limit.
    pub(crate) fn last_explicit_compaction(&self) -> Revision {
        self.expired
    }

    /// How many bytes a compaction up to the current revision would free.
    pub(crate) fn history_bytes(&self) -> u64 {
        self.history_bytes
    }

    /// The number of keys.
    #[must_use]
    pub fn keys(&self) -> usize {
        self.live_keys
    }

    /// The size of all retained versions, including keys and deletions.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Checks a change's precondition, and returns the key's current value.
    ///
    /// # Errors
    ///
    /// [`Error::KeyExists`], [`Error::KeyNotFound`], [`Error::Conflict`].
    pub fn check(&self, change: &Change) -> Result<Option<KeyValue>, Error> {
        let current = self.latest(change.key());
        match (change, current) {
            (Change::Create { .. }, Some(current)) => Err(Error::KeyExists(Box::new(current))),
            (Change::Create { .. }, None) => Ok(None),
            (Change::Update { .. } | Change::Delete { .. }, None) => Err(Error::KeyNotFound),
            (Change::Update { expected, .. } | Change::Delete { expected, .. }, Some(current)) => {
                if current.modified == *expected {
                    Ok(Some(current))
                } else {
                    Err(Error::Conflict(Box::new(current)))
                }
            }
        }
    }

    /// Applies a change at the next revision.
    ///
    /// # Errors
    ///
    /// The errors of [`Self::check`]; the index is then unchanged.
    pub fn apply(&mut self, change: &Change) -> Result<(Committed, Event), Error> {
        let previous = self.check(change)?;
        Ok(self.append_version(
            self.revision.next(),
            change.key().clone(),
            change.value().cloned(),
            previous,
        ))
    }

    /// Applies a change at the revision that etcd assigned to it. `value` is `None` for a deletion.
    pub(crate) fn apply_at_revision(
        &mut self,
        revision: Revision,
        key: Key,
        value: Option<Bytes>,
    ) -> Event {
        let previous = self.latest(&key);
        self.append_version(revision, key, value, previous).1
    }

    fn append_version(
        &mut self,
        revision: Revision,
        key: Key,
        value: Option<Bytes>,
        previous: Option<KeyValue>,
    ) -> (Committed, Event) {
        let created = previous.as_ref().map_or(revision, |previous| previous.created);
        self.revision = revision;
        self.bytes += stored_bytes(&key, value.as_ref());
        match (&previous, &value) {
            (None, Some(_)) => self.live_keys += 1,
            (Some(_), None) => self.live_keys -= 1,
            _ => {}
        }
        let replaced = previous.as_ref().map_or(0, |old| stored_bytes(&key, Some(&old.value)));
        let outdated = replaced + if value.is_none() { stored_bytes(&key, None) } else { 0 };
        self.history_bytes += outdated;
        let version = KeyVersion { revision, created, value: value.clone().map(VersionValue::new) };
        let entry = self.keys.entry(key);
        // Reuse the stored key, so that all versions here and in the caches share one allocation.
        let key = entry.key().clone();
        let versions = entry.or_insert_with(|| VecDeque::with_capacity(1));
        versions.push_back(version);
        self.log.push_back(LoggedChange {
            revision,
            key: key.clone(),
            frees_version: outdated > 0,
        });

        let kind = if value.is_some() { EventKind::Put } else { EventKind::Delete };
        let last_value = value.or_else(|| previous.as_ref().map(|previous| previous.value.clone()));
        let current =
            KeyValue { key, value: last_value.unwrap_or_default(), created, modified: revision };
        let event = Event { kind, current, previous: previous.clone() };
        (Committed { revision, previous }, event)
    }

    /// Reads one key.
    ///
    /// # Errors
    ///
    /// [`Error::Compacted`], [`Error::FutureRevision`].
    pub fn get(&self, key: &Key, at: At) -> Result<Snapshot<Option<KeyValue>>, Error> {
        let revision = self.resolve(at)?;
        let value = self.shared_version(key, revision).map(SharedVersion::into_key_value);
        Ok(Snapshot { revision, value })
    }

    /// Reads the keys that start with `prefix`.
    ///
    /// # Errors
    ///
    /// [`Error::Compacted`], [`Error::FutureRevision`].
    pub fn range(
        &self,
        prefix: &str,
        at: At,
        page: &Page,
    ) -> Result<Snapshot<Vec<KeyValue>>, Error> {
        let mut read = Snapshot { revision: self.resolve(at)?, value: Vec::new() };
        self.range_step(prefix, page, usize::MAX, &mut read)?;
        Ok(rebuild_values(read))
    }

    /// Performs one step of a range read: visits up to `keys_max` keys (including deleted keys),
    /// and appends the existing entries to `read`. Returns the page to continue with, or `None`
    /// when done.
    pub(crate) fn range_step(
        &self,
        prefix: &str,
        page: &Page,
        keys_max: usize,
        read: &mut Snapshot<Vec<SharedVersion>>,
    ) -> Result<Option<Page>, Error> {
        let revision = self.resolve(At::Exact(read.revision))?;
        let from = page.from.as_deref().filter(|from| *from > prefix).unwrap_or(prefix);
        let keys = self.keys.range::<str, _>((Bound::Included(from), Bound::Unbounded));
        for (visited, (key, versions)) in keys.enumerate() {
            if !key.as_str().starts_with(prefix) || page.limit == Some(read.value.len()) {
                break;
            }
            if visited == keys_max {
                return Ok(Some(Page { from: Some(key.as_str().to_owned()), limit: page.limit }));
            }
            read.value.extend(entry_at_revision(key, versions, revision));
        }
        Ok(None)
    }

    /// Like [`Self::range_step`], but only counts. Returns the key to continue from.
    pub(crate) fn count_step(
        &self,
        prefix: &str,
        from: &Key,
        keys_max: usize,
        counted: &mut Snapshot<usize>,
    ) -> Result<Option<Key>, Error> {
        let revision = self.resolve(At::Exact(counted.revision))?;
        let keys = self.keys.range::<Key, _>(from..);
        let mut keys = keys.take_while(|(key, _)| key.as_str().starts_with(prefix));
        for (_, versions) in keys.by_ref().take(keys_max) {
            let known = versions.partition_point(|version| version.revision <= revision);
            counted.value += usize::from(known > 0 && versions[known - 1].value.is_some());
        }
        Ok(keys.next().map(|(key, _)| key.clone()))
    }

    /// Scans the next `changes_max` changes, and adds those under the prefix to `events`. Returns
    /// the revision to continue after, if more changes follow.
    pub(crate) fn events_step(
        &self,
        prefix: &str,
        after: Revision,
        changes_max: usize,
        events: &mut Vec<SharedChange>,
    ) -> Result<Option<Revision>, Error> {
        if after < self.compacted {
            return Err(Error::Compacted { oldest: self.compacted });
        }
        let start = self.log.partition_point(|change| change.revision <= after);
        let end = start.saturating_add(changes_max).min(self.log.len());
        let changes =
            self.log.range(start..end).filter(|change| change.key.as_str().starts_with(prefix));
        let changes = changes.filter_map(|change| self.shared_change(&change.key, change.revision));
        events.extend(changes);
        Ok(self.log.get(end).map(|next| Revision(next.revision.0 - 1)))
    }

    /// Discards the versions that were overwritten or deleted up to a revision.
    ///
    /// # Errors
    ///
    /// [`Error::FutureRevision`]; the index is then unchanged.
    pub fn compact(&mut self, up_to: Revision) -> Result<(), Error> {
        self.compact_step(up_to, usize::MAX).map(drop)
    }

    /// Compacts at most `changes_max` changes, and returns whether `up_to` is reached.
    pub(crate) fn compact_step(
        &mut self,
        up_to: Revision,
        changes_max: usize,
    ) -> Result<bool, Error> {
        if up_to > self.revision {
            return Err(Error::FutureRevision { current: self.revision });
        }
        for _ in 0..changes_max {
            if self.log.front().is_none_or(|change| change.revision > up_to) {
                self.compacted = self.compacted.max(up_to);
                self.expired = self.expired.max(up_to);
                return Ok(true);
            }
            self.compact_oldest_change();
        }
        Ok(false)
    }

    /// Compacts at most `changes_max` changes, and returns whether the history fits `bytes_max`.
    pub(crate) fn trim_step(&mut self, bytes_max: u64, changes_max: usize) -> bool {
        for _ in 0..changes_max {
            if self.history_bytes <= bytes_max || self.log.is_empty() {
                return true;
            }
            self.compact_oldest_change();
        }
        false
    }

    /// Compacts the oldest change: drops the version that it replaced and, for a deletion, the
    /// tombstone too.
    fn compact_oldest_change(&mut self) {
        let Some(LoggedChange { revision, key, frees_version }) = self.log.pop_front() else {
            return;
        };
        self.compacted = revision;
        if !frees_version {
            return;
        }
        let Some(versions) = self.keys.get_mut(&key) else { return };
        while let Some(dropped) = versions.pop_front_if(|version| {
            version.revision < revision || (version.revision == revision && version.value.is_none())
        }) {
            let bytes =
                stored_bytes(&key, None) + dropped.value.map_or(0, |value| value.len() as u64);
            self.bytes -= bytes;
            self.history_bytes -= bytes;
        }
        if versions.is_empty() {
            self.keys.remove(&key);
        } else if versions.len() * 4 <= versions.capacity() {
            versions.shrink_to(versions.len() * 2 - 1);
        }
    }

    fn latest(&self, key: &Key) -> Option<KeyValue> {
        self.shared_version(key, self.revision).map(SharedVersion::into_key_value)
    }

    /// The version of a key at a revision that [`Self::resolve`] has accepted.
    pub(crate) fn shared_version(&self, key: &Key, revision: Revision) -> Option<SharedVersion> {
        entry_at_revision(key, self.keys.get(key)?, revision)
    }

    pub(crate) fn resolve(&self, at: At) -> Result<Revision, Error> {
        match at {
            At::Latest => Ok(self.revision),
            At::Exact(revision) if revision > self.revision => {
                Err(Error::FutureRevision { current: self.revision })
            }
            At::Exact(revision) if revision < self.compacted => {
                Err(Error::Compacted { oldest: self.compacted })
            }
            At::Exact(revision) => Ok(revision),
        }
    }

    /// The change of a key at a revision, unless it is compacted.
    pub(crate) fn shared_change(&self, key: &Key, revision: Revision) -> Option<SharedChange> {
        if revision <= self.compacted {
            return None;
        }
        let versions = self.keys.get(key)?;
        let at = versions.binary_search_by_key(&revision, |version| version.revision).ok()?;
        let previous = at.checked_sub(1).map(|before| versions[before].clone());
        Some(SharedChange { key: key.clone(), current: versions[at].clone(), previous })
    }
}

/// The size charged against the store's limits for one version: its key, its value and an estimated
/// overhead.
pub(crate) fn stored_bytes(key: &Key, value: Option<&Bytes>) -> u64 {
    const OVERHEAD_BYTES: u64 = 64;
    key.as_str().len() as u64 + value.map_or(0, |value| value.len() as u64) + OVERHEAD_BYTES
}

/// Completes a range read. This can be slow for old versions, and does not need the index.
pub(crate) fn rebuild_values(read: Snapshot<Vec<SharedVersion>>) -> Snapshot<Vec<KeyValue>> {
    let value = read.value.into_iter().map(SharedVersion::into_key_value).collect();
    Snapshot { revision: read.revision, value }
}

fn entry_at_revision(
    key: &Key,
    versions: &VecDeque<KeyVersion>,
    revision: Revision,
) -> Option<SharedVersion> {
    let at = versions.partition_point(|version| version.revision <= revision).checked_sub(1)?;
    versions[at].share(key)
}

#[cfg(test)]
mod tests;
