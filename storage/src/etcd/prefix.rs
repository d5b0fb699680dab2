//! A whole prefix at once: claiming it, reading it, filling it.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::Settings;
use super::client::{Client, SMALL_READ};
use super::layout::{Layout, Numbering, format_value};
use super::wire::{self, Compare, RangeRequest, RequestOp, TxnRequest, TxnResponse};
use crate::backend::{Error, KeyValue, Revision};
use crate::sled::tools::Contents;

const PAGE_KEYS: u64 = 2000;
const PAGE_READ: Duration = Duration::from_secs(60);
/// Writes of an import that share a sync of etcd's disk.
const IMPORTED_TOGETHER: usize = 64;

const FOREIGN: &str = "holds data that this server did not write, such as kube-apiserver's, and is \
    left untouched: choose another with --etcd-prefix";

/// The key `head`, in etcd's numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) revision: u64,
    /// How many changes were made.
    pub(super) version: u64,
}

impl From<&wire::KeyValue> for Head {
    fn from(head: &wire::KeyValue) -> Self {
        Self { revision: head.mod_revision, version: head.version }
    }
}

/// A prefix at etcd's revision `read_at`.
pub(super) struct Loaded {
    pub(super) numbering: Numbering,
    pub(super) head: Head,
    pub(super) read_at: u64,
    pub(super) contents: Contents,
}

#[derive(Debug)]
pub(super) struct Prefix {
    pub(super) client: Client,
    pub(super) layout: Layout,
}

impl Prefix {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        Ok(Self { client: Client::new(settings)?, layout: Layout::new(&settings.prefix) })
    }

    pub(super) async fn get(&self, key: Vec<u8>) -> Result<Option<wire::KeyValue>, Error> {
        Ok(self.client.range(RangeRequest::of(key), SMALL_READ).await?.kvs.pop())
    }

    pub(super) async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        self.client.write(wire::TXN, request).await.map_err(super::client::Failed::of_write)
    }

    /// Makes the prefix a store if it is empty. Of servers that start together, one does.
    pub(super) async fn claim(&self, format: Bytes) -> Result<bool, Error> {
        let (key, range_end) = self.layout.bounds();
        let first = RangeRequest { key, range_end, limit: 1, revision: 0 };
        if !self.client.range(first, SMALL_READ).await?.kvs.is_empty() {
            return Ok(false);
        }
        let claimed = self.txn(TxnRequest {
            compare: vec![Compare::modified_at(self.layout.format(), 0)],
            success: self.formatting(format),
            failure: Vec::new(),
        });
        Ok(claimed.await?.succeeded)
    }

    fn formatting(&self, format: Bytes) -> Vec<RequestOp> {
        vec![
            RequestOp::put(self.layout.format(), format),
            RequestOp::put(self.layout.head(), Bytes::new()),
        ]
    }

    /// `absent` says what it means that the prefix is no store.
    pub(super) async fn load(&self, absent: &str) -> Result<Loaded, Error> {
        let read = self.client.range(RangeRequest::of(self.layout.format()), SMALL_READ).await?;
        let numbering =
            self.layout.numbering(read.kvs.first().ok_or_else(|| self.layout.refusal(absent))?)?;
        let ((mut key, range_end), read_at) = (self.layout.bounds(), read.header.revision);
        let (mut head, mut entries) = (Head::default(), Vec::new());
        loop {
            let request = RangeRequest {
                key,
                range_end: range_end.clone(),
                limit: PAGE_KEYS,
                revision: read_at,
            };
            let page = self.client.range(request, PAGE_READ).await?;
            key = page.kvs.last().map(|last| [&last.key[..], &[0]].concat()).unwrap_or_default();
            for stored in page.kvs {
                match self.layout.stored_key(&stored.key) {
                    Some(key) => entries.push(numbering.entry(key, stored)),
                    None if stored.key == self.layout.head() => head = Head::from(&stored),
                    None => {}
                }
            }
            if !page.more {
                break;
            }
        }
        // Not `read_at`, which other prefixes move: every replica must be able to reach it.
        let revision = entries
            .iter()
            .map(|entry| entry.modified)
            .fold(numbering.ours(head.revision), Revision::max);
        Ok(Loaded { numbering, head, read_at, contents: Contents { revision, entries } })
    }

    /// Loads the store, which is made if the prefix is empty.
    pub(super) async fn open(&self) -> Result<Loaded, Error> {
        self.claim(format_value(Revision::FIRST, false)).await?;
        self.load(FOREIGN).await
    }
}

/// Reads a store at one revision. Servers may be running.
///
/// # Errors
///
/// If etcd is unavailable, or the prefix is no store.
pub async fn export(settings: &Settings) -> Result<Contents, Error> {
    Ok(Prefix::new(settings)?.load("holds no store of this server").await?.contents)
}

/// Fills an empty prefix, and returns its revision. All keys get new revisions, above those of
/// `contents`. No server opens it before it is complete.
///
/// # Errors
///
/// If etcd is unavailable, the prefix is not empty, or a value is too large for etcd.
pub async fn import(settings: &Settings, contents: &Contents) -> Result<Revision, Error> {
    let prefix = &Prefix::new(settings)?;
    if !prefix.claim(format_value(contents.revision, true)).await? {
        return Err(prefix
            .layout
            .refusal("is not empty: a store is imported into an empty prefix"));
    }
    // One for each revision, as in any store.
    let put = |KeyValue { key, value, .. }: KeyValue| async move {
        let success = vec![RequestOp::put(prefix.layout.data(&key), value)];
        let written = prefix.txn(TxnRequest { success, ..TxnRequest::default() }).await;
        written.map(drop).map_err(|why| {
            prefix.layout.refusal(&format!("is left incomplete at {}: {why}", key.as_str()))
        })
    };
    let puts = stream::iter(contents.entries.iter().cloned()).map(put);
    puts.buffer_unordered(IMPORTED_TOGETHER).try_collect::<()>().await?;
    let success = prefix.formatting(format_value(contents.revision, false));
    let completed = prefix.txn(TxnRequest { success, ..TxnRequest::default() }).await?;
    let format = prefix.get(prefix.layout.format()).await?.unwrap_or_default();
    Ok(prefix.layout.numbering(&format)?.ours(completed.header.revision))
}
