//! Stores the objects of each resource. Reads come from the watch cache, and writes go to the
//! storage backend.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use serde_json::Value;
use storage::cache::{Cache, CacheSet, Caches, Decoder as _, Entry, Freshness};
use storage::{Backend, Change, Commit, Error, Fence, Guard, Key, KeyValue, Revision, SpaceClass};
use tokio::sync::mpsc;

use super::in_flight::{PreparedCacheEntry, UncachedWriteGuard, UncachedWrites};
use super::text_search::{UnparsedText, insert_unparsed};
use super::{ManagedFieldsCache, Object, ObjectDecoder, stored, undo};
use crate::context::{DependencyWait, WriteDependency};
use crate::resources::{Resource, Resources, key_prefix};
use crate::work::CpuCost;
use codec::raw::RawTexts;

/// An object and its revision.
pub type ObjectEntry = Arc<Entry<Object>>;

/// The objects of one resource.
#[derive(Debug)]
pub struct ObjectStore {
    /// The resource, in its storage version.
    pub resource: Arc<Resource>,
    /// The watch cache, which serves reads.
    pub cache: Arc<Cache<ObjectDecoder>>,
    pub(crate) backend: Arc<dyn Backend>,
    /// A precondition that is added to each create and update that has no `Guard` of its own. The
    /// flag is set once a write has conflicted on that precondition.
    pub(super) guard: Option<(Guard, AtomicBool)>,
    pub(crate) shapes: ManagedFieldsCache,
    pub(super) in_flight: Arc<UncachedWrites>,
    pub(super) undoing: undo::PendingUndoCount,
    /// Receives the key and revision of each create and update, unless the channel is full. See
    /// [`Self::report_writes`].
    pub(crate) written: OnceLock<mpsc::Sender<(Key, Revision)>>,
}

/// A write's preconditions on other keys.
pub(crate) type CommitConditions = (Option<Fence>, Option<Guard>);

/// The JSON of an object that is about to be stored. Until this is dropped, the watch cache can
/// take a prepared entry instead of parsing that JSON.
pub(crate) struct EncodedObject<'a> {
    pub(crate) value: Bytes,
    _offer: Option<UncachedWriteGuard<'a>>,
}

impl ObjectStore {
    /// Stores a new object. Its `RawExtension` fields keep the exact text that the client sent.
    ///
    /// # Errors
    ///
    /// [`Error::KeyExists`] and others.
    pub async fn create(
        &self,
        key: &str,
        object: &Value,
        raw: RawTexts,
    ) -> Result<ObjectEntry, Error> {
        self.put(key, stored::encode(object, self.resource.layout, &raw), None, (None, None)).await
    }

    /// Replaces the object if it is at revision `expected`.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`], [`Error::KeyNotFound`] and others.
    pub async fn update(
        &self,
        key: &str,
        object: &Value,
        raw: RawTexts,
        expected: Revision,
    ) -> Result<ObjectEntry, Error> {
        self.update_with_text(key, object, (&raw, None), expected).await
    }

    /// Like [`Self::update`], for an object whose managedFields may be given as text.
    pub(crate) async fn update_with_text(
        &self,
        key: &str,
        object: &Value,
        (raw, fields): (&RawTexts, Option<UnparsedText<'_>>),
        expected: Revision,
    ) -> Result<ObjectEntry, Error> {
        let encoded = stored::encode(object, self.resource.layout, raw);
        let encoded = insert_unparsed(encoded, fields)?;
        self.put(key, encoded, Some(expected), (None, None)).await
    }

    /// Creates an object, or replaces the one at revision `expected`.
    pub(crate) async fn write(
        &self,
        key: &str,
        object: Value,
        (raw, fields): (&RawTexts, Option<UnparsedText<'_>>),
        expected: Option<Revision>,
        conditions: CommitConditions,
    ) -> Result<ObjectEntry, Error> {
        let encoded = self.encode(key, object, raw, fields)?;
        self.put(key, encoded.value.clone(), expected, conditions).await
    }

    /// Encodes the object for storage. It consumes the object, so that its memory is freed before
    /// the write waits for the disk. The next request then reuses memory that is still in the CPU's
    /// cache.
    pub(crate) fn encode<'a>(
        &'a self,
        key: &'a str,
        object: Value,
        raw: &RawTexts,
        fields: Option<UnparsedText<'_>>,
    ) -> Result<EncodedObject<'a>, Error> {
        let (value, summary) = stored::encode_and_summarize(object, &self.resource, raw, fields)?;
        let prepared = match summary {
            Some(summary) => Some(PreparedCacheEntry::Summary(summary)),
            None if CpuCost::parsing(value.len()).is_long() => Some(PreparedCacheEntry::Decoded(
                Box::new(self.decode_uncommitted(&Key::new(key), &value)),
            )),
            None => None,
        };
        let offer = prepared.map(|prepared| self.in_flight.register(key, value.clone(), prepared));
        Ok(EncodedObject { value, _offer: offer })
    }

    /// Deletes the object if it is at revision `expected`. Returns the revision of the deletion.
    ///
    /// # Errors
    ///
    /// [`Error::Conflict`], [`Error::KeyNotFound`] and others.
    pub async fn delete(&self, key: &str, expected: Revision) -> Result<Revision, Error> {
        let _wait = DependencyWait::on(WriteDependency::Storage);
        let change = Change::Delete { key: Key::new(key), expected };
        let committed = self.backend.commit(change.into()).await?;
        self.cache.wait_for(committed.revision).await?;
        Ok(committed.revision)
    }

    /// Stores a new built-in object with the metadata of `model`, except for its name and uid.
    /// Admission and validation are skipped. So `content` must be the JSON that a normal create
    /// would store after the metadata, and must result in the same managedFields as `model` has.
    pub async fn create_copy(
        &self,
        model: &Object,
        name: &str,
        content: &str,
    ) -> Result<(), Error> {
        let model = &model.metadata;
        let head = self.resource.type_meta_json();
        let uid = uuid::Uuid::new_v4().to_string();
        let metadata = String::from_utf8_lossy(&model.json)
            .replacen(&format!(r#""name":"{}""#, model.name), &format!(r#""name":"{name}""#), 1)
            .replacen(&model.uid, &uid, 1);
        let value = format!(r#"{head}"metadata":{metadata},{content}}}"#);
        let key = self.resource.key(&model.namespace, name);
        let value = value.as_bytes();
        self.put(&key, Bytes::copy_from_slice(value), None, (None, None)).await.map(drop)
    }

    /// Commits the JSON of an object, in compressed form if etcd rejects it as too large.
    pub(crate) async fn put(
        &self,
        key: &str,
        value: Bytes,
        expected: Option<Revision>,
        conditions: CommitConditions,
    ) -> Result<ObjectEntry, Error> {
        match self.put_encoded(key, &value, &value, expected, conditions.clone()).await {
            Err(Error::TooLarge { .. }) if self.is_shared() => {}
            result => return result,
        }
        let compressed = storage::compressed::compress(&value)?;
        self.put_encoded(key, &value, &compressed, expected, conditions).await
    }

    /// Commits `written` to the backend, and waits until the watch cache has the change. `value` is
    /// the object's JSON, and `written` is either the same bytes or their compressed form.
    pub(crate) async fn put_encoded(
        &self,
        key: &str,
        value: &Bytes,
        written: &Bytes,
        expected: Option<Revision>,
        (fence, guard): CommitConditions,
    ) -> Result<ObjectEntry, Error> {
        let _wait = DependencyWait::on(WriteDependency::Storage);
        let key = Key::new(key);
        let change = || match expected {
            None => Change::Create { key: key.clone(), value: written.clone() },
            Some(expected) => Change::Update { key: key.clone(), value: written.clone(), expected },
        };

        let guard = guard.or_else(|| Some(self.guard.as_ref()?.0.clone()));
        let committed = self.commit(Commit { fence, guard, ..change().into() }).await;
        let committed = match committed {
            // Updates of an object that is being deleted may use the reserved space. Otherwise a
            // full store could not be emptied, because setting a deletionTimestamp and removing
            // finalizers are writes too.
            Err(Error::NoSpace) if !self.is_shared() && self.is_being_deleted(&key, value) => {
                self.backend.commit(Commit { space: SpaceClass::Reserve, ..change().into() }).await
            }
            committed => committed,
        }?;

        self.cache.wait_for(committed.revision).await?;
        let modified = committed.revision;
        if let Some(written) = self.written.get() {
            drop(written.try_send((key.clone(), modified)));
        }

        // Reuse the entry that the cache decoded, unless a later write replaced it.
        if let Some(entry) =
            self.cache.peek(key.as_str()).filter(|entry| entry.modified == modified)
        {
            return Ok(entry);
        }
        let stored = KeyValue { key, value: value.clone(), created: modified, modified };
        let object = ObjectDecoder::new(&self.resource).decode(&stored);
        Ok(Arc::new(Entry::new(stored.key, modified, stored.value.len(), object)))
    }

    fn is_being_deleted(&self, key: &Key, value: &Bytes) -> bool {
        self.decode_uncommitted(key, value).metadata.deletion_timestamp.is_some()
    }

    fn decode_uncommitted(&self, key: &Key, value: &Bytes) -> Object {
        let (created, modified) = Default::default();
        let stored = KeyValue { key: key.clone(), value: value.clone(), created, modified };
        ObjectDecoder::new(&self.resource).decode(&stored)
    }

    /// Commits, and notes whether the guard has failed.
    async fn commit(&self, commit: Commit) -> Result<storage::Committed, Error> {
        let barrier = commit.guard.as_ref().map(|guard| guard.key.clone());
        let committed = self.backend.commit(commit).await;
        if matches!(&committed, Err(Error::Conflict(with)) if Some(&with.key) == barrier.as_ref()) {
            self.guard.iter().for_each(|(_, is_barred)| is_barred.store(true, Ordering::Relaxed));
            // Wait for the cache to catch up, so that a retry sees the write that raised the
            // barrier.
            drop(Box::pin(self.cache.wait_until(Freshness::Consistent)).await);
        }
        committed
    }

    /// Whether the stored bytes need a migration, for example because they use an earlier storage
    /// version or outdated encryption. If so, even a no-op update rewrites them.
    pub(crate) async fn is_stale(&self, key: &str) -> bool {
        self.cache.peek(key).is_some_and(|entry| {
            entry.object.is_of_former_version || entry.object.outdated.is_some()
        }) || self.backend.is_stale(&Key::new(key)).await
    }

    /// Whether the key is still at `revision` and already holds `object`, so that the write can be
    /// skipped.
    pub(crate) async fn already_stores(
        &self,
        key: &str,
        revision: Revision,
        object: &Value,
    ) -> bool {
        // A built-in object is cached without its kind and apiVersion.
        let stored = |held: &Object| {
            if self.resource.is_typed() && !held.is_outdated() {
                held.value(&self.resource)
            } else {
                held.as_stored()
            }
        };
        self.cache
            .peek(key)
            .is_some_and(|entry| entry.modified == revision && stored(&entry.object) == *object)
            && !self.backend.is_stale(&Key::new(key)).await
    }

    /// Whether other replicas of the server write to the same backend.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.backend.is_shared()
    }

    /// Whether the backend is shared with other replicas, and the watch on it is healthy. The
    /// caches then have all writes that this replica has acknowledged, and get the writes of other
    /// replicas a moment later.
    pub(crate) fn is_shared_and_healthy(&self) -> bool {
        self.is_shared() && self.backend.status().failure.is_none()
    }

    /// Returns the cached objects in `namespace`, or all objects if `namespace` is empty.
    #[must_use]
    pub fn peek_in(&self, namespace: &str) -> Vec<ObjectEntry> {
        self.cache.peek_below(&self.resource.key_prefix_in(namespace))
    }

    /// Registers the channel `to`, which then receives the key and revision of every create and
    /// update that this replica makes here. A message is sent once the watch cache has the write,
    /// and is dropped if the channel is full. Only the first call has an effect.
    pub fn report_writes(&self, to: mpsc::Sender<(Key, Revision)>) {
        drop(self.written.set(to));
    }

    /// The backend, for access to keys that do not hold Kubernetes objects.
    #[must_use]
    pub fn backend(&self) -> Arc<dyn Backend> {
        Arc::clone(&self.backend)
    }
}

/// Opens the stores of custom resources at run time.
#[derive(Debug)]
pub struct StoreOpener {
    caches: Caches,
    pub(crate) backend: Arc<dyn Backend>,
}

impl StoreOpener {
    /// Opens the store of a resource, and decodes its stored objects to fill the watch cache.
    ///
    /// # Errors
    ///
    /// Backend errors.
    pub async fn open(&self, resource: &Arc<Resource>) -> Result<Arc<ObjectStore>, Error> {
        let decoder = ObjectDecoder::new(resource);
        Ok(Arc::new(ObjectStore {
            resource: Arc::clone(resource),
            in_flight: Arc::clone(&decoder.in_flight),
            undoing: undo::PendingUndoCount::default(),
            written: OnceLock::new(),
            cache: self.caches.cache(resource.key_prefix(), decoder).await?,
            backend: Arc::clone(&self.backend),
            guard: None,
            shapes: ManagedFieldsCache::default(),
        }))
    }
}

/// The stores of all resources.
#[derive(Debug, Clone, Default)]
pub struct Stores {
    stores: BTreeMap<String, Arc<ObjectStore>>,
}

impl Stores {
    /// Opens a store for each resource and feeds their caches.
    ///
    /// # Errors
    ///
    /// Backend errors.
    pub async fn open(
        backend: &Arc<dyn Backend>,
        resources: &Resources,
    ) -> Result<(Self, StoreOpener), Error> {
        let caches = CacheSet::new(Arc::clone(backend))?;
        let mut stores = Self::default();
        for resource in resources.stored() {
            let decoder = ObjectDecoder::new(resource);
            stores.add(Arc::new(ObjectStore {
                resource: Arc::clone(resource),
                in_flight: Arc::clone(&decoder.in_flight),
                undoing: undo::PendingUndoCount::default(),
                written: OnceLock::new(),
                cache: caches.cache(resource.key_prefix(), decoder).await?,
                backend: Arc::clone(backend),
                guard: None,
                shapes: ManagedFieldsCache::default(),
            }));
        }
        let (feed, caches) = caches.feed();
        tokio::spawn(feed.run());
        Ok((stores, StoreOpener { caches, backend: Arc::clone(backend) }))
    }

    /// Adds a store, replacing any with the same key prefix.
    pub fn add(&mut self, store: Arc<ObjectStore>) {
        self.stores.insert(store.resource.key_prefix().to_owned(), store);
    }

    /// The store of a resource.
    #[must_use]
    pub fn of(&self, resource: &Resource) -> Option<&Arc<ObjectStore>> {
        self.stores.get(resource.key_prefix())
    }

    /// The store of a resource by its group and plural.
    #[must_use]
    pub fn find(&self, group: &str, plural: &str) -> Option<&Arc<ObjectStore>> {
        self.stores.get(&key_prefix(group, plural))
    }

    /// A cached object. The namespace is empty for cluster-scoped resources.
    #[must_use]
    pub fn peek(
        &self,
        group: &str,
        plural: &str,
        namespace: &str,
        name: &str,
    ) -> Option<ObjectEntry> {
        let store = self.find(group, plural)?;
        store.cache.peek(&store.resource.key(namespace, name))
    }

    /// All stores.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<ObjectStore>> {
        self.stores.values()
    }
}
