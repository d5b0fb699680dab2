//! Operations on a whole prefix: initialize, load, export and import.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tuning::Tunable;

use super::Settings;
use super::client::{EtcdClient, EtcdConnection};
use super::failed::{CallError, WriteError};
use super::layout::{HeadState, KeyLayout, RevisionMapping, format_value};
use super::scan::scan;
use super::wire::{Compare, RangeRequest, RequestOp, ResponseHeader, TxnRequest};
use crate::backend::{Error, KeyValue, Revision};
use crate::compressed::{compress, decompress_all};
use crate::sled::tools::Contents;

/// The number of concurrent writes of an import, so that they share a disk sync in etcd.
const IMPORT_CONCURRENCY: Tunable = Tunable::new(64);

/// The point in etcd's history that the in-memory copy has reached. All revisions here are etcd's.
#[derive(Debug, Clone, Copy)]
pub(super) struct MirrorPosition {
    pub(super) cluster_id: u64,
    pub(super) mapping: RevisionMapping,
    pub(super) head: HeadState,
    /// Whether the etcd key `head:whole` exists, which means that `head` reflects every change.
    pub(super) is_head_current: bool,
    /// All changes up to this revision are known.
    pub(super) revision: u64,
    /// An upper bound on the revision of the store's last change. It can exceed `head.revision`,
    /// because deletions do not update the key `head` while etcd is out of space.
    pub(super) changed: u64,
    /// The number of `data:` keys.
    pub(super) keys: u64,
}

/// The result of reading the etcd keys `head` and `head:whole`, which track the store's last write.
#[derive(Debug, Clone, Copy)]
pub(super) struct HeadRead {
    /// The state of the key `head`, or `HeadState::default()` if the key is missing.
    pub(super) head: HeadState,
    pub(super) is_head_current: bool,
    pub(super) header: ResponseHeader,
}

/// An etcd client together with the key prefix under which the store lives.
#[derive(Debug)]
pub(super) struct EtcdPrefix {
    client: EtcdClient,
    pub(super) layout: KeyLayout,
}

impl EtcdPrefix {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        Ok(Self { client: EtcdClient::new(settings)?, layout: KeyLayout::new(&settings.prefix) })
    }

    pub(super) async fn connect(&self) -> Result<Arc<EtcdConnection>, CallError> {
        self.client.connect(&self.layout.format_key()).await
    }

    /// Reads the key `head` at `revision`. Revision 0 means the newest.
    pub(super) async fn read_head(
        &self,
        etcd: &EtcdConnection,
        revision: u64,
    ) -> Result<HeadRead, CallError> {
        let request = RangeRequest { revision, ..RangeRequest::between(self.layout.head_bounds()) };
        let read = etcd.read(request).await?;
        let find = |key: Vec<u8>| read.kvs.iter().find(|found| found.key == key);
        Ok(HeadRead {
            head: find(self.layout.head_key()).map(HeadState::from).unwrap_or_default(),
            is_head_current: find(self.layout.head_whole_key()).is_some(),
            header: read.header,
        })
    }

    /// Reads the revision mapping from the key `format`. `absent` is the error message if the key
    /// is missing.
    pub(super) async fn read_revision_mapping(
        &self,
        etcd: &EtcdConnection,
        absent: &str,
    ) -> Result<(RevisionMapping, ResponseHeader), Error> {
        let read = etcd.read(RangeRequest::for_key(self.layout.format_key())).await?;
        let format = read.kvs.first().ok_or_else(|| self.layout.unusable_prefix_error(absent))?;
        Ok((self.layout.read_revision_mapping(format)?, read.header))
    }

    async fn is_empty(&self, etcd: &EtcdConnection) -> Result<bool, Error> {
        // Look for the key `format` first. That is cheap, whereas the read below makes etcd count
        // all keys.
        if !etcd.read(RangeRequest::for_key(self.layout.format_key())).await?.kvs.is_empty() {
            return Ok(false);
        }
        let all = RangeRequest { count_only: true, ..RangeRequest::between(self.layout.bounds()) };
        Ok(etcd.read_page(all, usize::MAX).await?.count == 0)
    }

    /// Initializes an empty prefix, and returns whether it did. If several servers try at once,
    /// only one succeeds.
    async fn initialize_if_empty(
        &self,
        etcd: &EtcdConnection,
        format: Bytes,
    ) -> Result<bool, Error> {
        Ok(self.is_empty(etcd).await? && self.write_format_if_unchanged(etcd, 0, format).await?)
    }

    /// Writes the bookkeeping keys `format`, `head` and `head:whole`, provided that the
    /// `mod_revision` of `format` is `expected` (0 if it must not exist). Returns whether they were
    /// written.
    pub(super) async fn write_format_if_unchanged(
        &self,
        etcd: &EtcdConnection,
        expected: u64,
        format: Bytes,
    ) -> Result<bool, Error> {
        let request = TxnRequest {
            compare: vec![Compare::modified_at(self.layout.format_key(), expected)],
            success: self.initialization_ops(format),
            failure: Vec::new(),
        };
        Ok(etcd.txn(request).await?.succeeded)
    }

    fn initialization_ops(&self, format: Bytes) -> Vec<RequestOp> {
        vec![
            RequestOp::put(self.layout.format_key(), format),
            RequestOp::put(self.layout.head_key(), HeadState::new_token()),
            RequestOp::put(self.layout.head_whole_key(), Bytes::new()),
        ]
    }

    /// Reads the whole store. Returns `None` if the prefix holds no store of this server.
    pub(super) async fn load(
        &self,
        etcd: &EtcdConnection,
    ) -> Result<Option<(MirrorPosition, Contents)>, Error> {
        let layout = &self.layout;
        // Check the format first, to avoid loading data written by another program or by a newer
        // version.
        let read = etcd.read(RangeRequest::for_key(layout.format_key())).await?;
        let Some(format) = read.kvs.first() else { return Ok(None) };
        layout.read_revision_mapping(format)?;

        let header = read.header;
        let (stored, revision) = scan(etcd, layout.bounds(), header.revision).await?;
        let find = |key: Vec<u8>| {
            stored.binary_search_by(|found| found.key.cmp(&key)).ok().map(|at| &stored[at])
        };
        let Some(format) = find(layout.format_key()) else { return Ok(None) };
        let mapping = layout.read_revision_mapping(format)?;
        let Some(head) = find(layout.head_key()).map(HeadState::from) else { return Ok(None) };
        let is_head_current = find(layout.head_whole_key()).is_some();

        let entries: Vec<_> = stored
            .into_iter()
            .filter_map(|found| {
                Some(mapping.to_store_entry(layout.parse_data_key(&found.key)?, found))
            })
            .collect();

        // Use the revision of the store's last write (`head`) if it is reliable. The cluster-wide
        // `revision` also counts writes to other prefixes, so other replicas may never reach it.
        let last = mapping.to_store(if is_head_current { head.revision } else { revision });
        let last = entries.iter().map(|entry| entry.modified).fold(last, Revision::max);

        let cluster_id = header.cluster_id;
        let changed = mapping.to_etcd(last);
        let keys = entries.len() as u64;
        let position =
            MirrorPosition { cluster_id, mapping, head, is_head_current, revision, changed, keys };
        Ok(Some((position, Contents { revision: last, entries })))
    }

    /// Loads the store, creating it if the prefix is empty.
    pub(super) async fn open(
        &self,
        etcd: &EtcdConnection,
    ) -> Result<(MirrorPosition, Contents), Error> {
        self.initialize_if_empty(etcd, format_value(Revision::FIRST, false)).await?;
        self.load(etcd).await?.ok_or_else(|| self.layout.foreign_data_error())
    }
}

pub(super) async fn is_empty(settings: &Settings) -> Result<bool, Error> {
    let prefix = EtcdPrefix::new(settings)?;
    let etcd = prefix.connect().await?;
    prefix.is_empty(&etcd).await
}

/// Reads a store at one revision. Servers may be running.
///
/// # Errors
///
/// If etcd is unavailable, or the prefix holds no store.
pub async fn export(settings: &Settings) -> Result<Contents, Error> {
    let prefix = EtcdPrefix::new(settings)?;
    let etcd = prefix.connect().await?;
    let loaded = prefix.load(&etcd).await?;
    let (_, mut contents) = loaded
        .ok_or_else(|| prefix.layout.unusable_prefix_error("holds no store of this server"))?;
    decompress_all(&mut contents);
    Ok(contents)
}

/// Imports `contents` into an empty prefix, and returns the new store's revision. All keys get new
/// revisions, higher than any in `contents`. Servers refuse to open the store until the import is
/// complete.
///
/// # Errors
///
/// If etcd is unavailable, the prefix is not empty, or a value is too large for etcd.
pub async fn import(settings: &Settings, contents: &Contents) -> Result<Revision, Error> {
    let prefix = &EtcdPrefix::new(settings)?;
    let etcd = &prefix.connect().await?;
    if !prefix.initialize_if_empty(etcd, format_value(contents.revision, true)).await? {
        return Err(prefix
            .layout
            .unusable_prefix_error("is not empty: a store is imported into an empty prefix"));
    }
    // One key per transaction, because a store has one change per revision.
    let put = |KeyValue { key, value, .. }: KeyValue| async move {
        import_value(etcd, prefix.layout.data_key(&key), value).await.map_err(|why| {
            prefix
                .layout
                .unusable_prefix_error(&format!("is left incomplete at {}: {why}", key.as_str()))
        })
    };
    let puts = stream::iter(contents.entries.iter().cloned()).map(put);
    puts.buffer_unordered(IMPORT_CONCURRENCY.get()).try_collect::<()>().await?;
    let success = prefix.initialization_ops(format_value(contents.revision, false));
    let completed = etcd.txn(TxnRequest { success, ..TxnRequest::default() }).await?;
    let (mapping, _) = prefix.read_revision_mapping(etcd, "was deleted during the import").await?;
    Ok(mapping.to_store(completed.header.revision))
}

/// Puts a value, in compressed form if etcd rejects it as too large.
async fn import_value(etcd: &EtcdConnection, key: Vec<u8>, value: Bytes) -> Result<(), Error> {
    let put = |value| {
        let success = vec![RequestOp::put(key.clone(), value)];
        etcd.txn(TxnRequest { success, ..TxnRequest::default() })
    };
    match put(value.clone()).await {
        Err(WriteError::Rejected(error @ Error::TooLarge { .. })) => {
            if !value.starts_with(b"{") {
                return Err(Error::Corrupt(format!(
                    "{error}, and cannot be compressed while it is encrypted: decrypt the object \
                     before the export, or raise etcd's --max-request-bytes"
                )));
            }
            put(compress(&value)?).await?
        }
        written => written?,
    };
    Ok(())
}
