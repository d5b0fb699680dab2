//! Handles encryption for custom resources whose CRD has been deleted. They stay in the store if
//! the CRD was deleted by a `deletecollection`, or if its finalizer was removed.
//!
//! As in kube-apiserver, these objects are served again if the CRD is recreated, so they are never
//! deleted. Clients cannot update them after a key rotation, so the server re-encrypts them itself.
//! An object that cannot be decrypted is quarantined ("set aside" in the logs): it is moved to a
//! storage key that no CRD uses, until its encryption key is configured again.

use std::collections::BTreeSet;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use registry::records::layout::CRDS;
use storage::{At, Backend, Change, Error, Guard, Key, KeyValue, Page, Revision, Snapshot};

use super::keys::{EncryptionKeys, resource_of};
use crate::data::store::CONCURRENCY;

/// The storage key prefix of quarantined objects. It is followed by the object's revision and its
/// original storage key.
const QUARANTINE_KEY_PREFIX: &str = "leftovers:";
/// This prefix is added to a quarantined object's value, so that no version of this server tries to
/// decrypt the value.
const QUARANTINE_VALUE_PREFIX: &[u8] = b"leftover:";

/// Returns the storage key of the CRD that defines the object at `key`, or `None` if the object is
/// an internal entry or belongs to a built-in API group.
fn crd_key_of(key: &str) -> Option<String> {
    let (group, plural) = resource_of(key)?;
    // This lists the built-in groups that the server can serve, even if they are disabled or absent
    // from the emulated Kubernetes version.
    let built_in = openapi::recorded::group_versions();
    let is_custom =
        group.contains('.') && built_in.iter().all(|known| known.group_version().group != group);
    is_custom.then(|| format!("{CRDS}{plural}.{group}"))
}

/// Returns a predicate that is true for the key of a custom resource whose CRD is not in `stored`.
fn deleted_crd_predicate(stored: &[KeyValue]) -> impl Fn(&Key) -> bool {
    let keys = stored.iter().map(|entry| entry.key.as_str());
    let crds: BTreeSet<_> = keys.filter(|key| key.starts_with(CRDS)).collect();
    move |key| crd_key_of(key.as_str()).is_some_and(|crd| !crds.contains(&*crd))
}

/// Commits a change to an object of a deleted CRD. On etcd, this fails with a conflict if the CRD
/// was recreated after revision `seen`.
async fn commit_unless_crd_recreated(
    raw: &dyn Backend,
    change: Change,
    seen: Revision,
) -> Result<(), Error> {
    let crd = Key::new(&crd_key_of(change.key().as_str()).unwrap_or_default());
    raw.commit(storage::Commit { guard: Some(Guard::new(crd, seen)), ..change.into() })
        .await
        .map(drop)
}

async fn write_concurrently<T, F>(items: Vec<T>, write: impl FnMut(T) -> F) -> Result<(), Error>
where
    F: Future<Output = Result<(), Error>>,
{
    stream::iter(items).map(write).buffer_unordered(CONCURRENCY.get()).try_collect().await
}

/// The objects of deleted CRDs that no configured key can decrypt.
#[derive(Debug)]
#[must_use]
pub(crate) struct UndecryptableObjects {
    values: Vec<KeyValue>,
    seen: Revision,
}

impl UndecryptableObjects {
    /// Finds the unreadable objects of deleted CRDs. Fails if a value that does not belong to a
    /// deleted CRD is unreadable with `keys`.
    pub(super) fn find(
        stored: &Snapshot<Vec<KeyValue>>,
        keys: &EncryptionKeys,
    ) -> Result<Self, String> {
        let is_crd_deleted = deleted_crd_predicate(&stored.value);
        let mut values = Vec::new();
        for it in &stored.value {
            match keys.read(it.key.as_str(), &it.value) {
                Ok(_) => {}
                Err(_) if is_crd_deleted(&it.key) => values.push(it.clone()),
                Err(why) => return Err(why),
            }
        }
        Ok(Self { values, seen: stored.revision })
    }

    /// Moves these objects to another key prefix, so that a recreated CRD does not find them.
    pub(crate) async fn quarantine(self, raw: &dyn Backend) -> Result<(), String> {
        let Self { values, seen } = self;
        let Some(first) = values.first().map(|entry| entry.key.as_str().to_owned()) else {
            return Ok(());
        };
        let count = values.len();
        write_concurrently(values, |value| quarantine(raw, value, seen)).await.map_err(
            |error| {
                format!("objects of deleted CRDs, such as {first}, cannot be set aside: {error}")
            },
        )?;
        tracing::warn!(
            count,
            first,
            "objects of deleted CRDs cannot be decrypted, and are set aside until their key returns"
        );
        raw.catch_up().await.map_err(|error| error.to_string())
    }
}

async fn quarantine(raw: &dyn Backend, stored: KeyValue, seen: Revision) -> Result<(), Error> {
    let KeyValue { key, value, modified, .. } = stored;
    let aside = Key::new(&format!("{QUARANTINE_KEY_PREFIX}{modified}{}", key.as_str()));
    let value = bytes::Bytes::from([QUARANTINE_VALUE_PREFIX, &value].concat());
    match raw.commit(Change::Create { key: aside, value: value.clone() }.into()).await {
        // The copy already exists: another replica made it, or a previous run was killed before it
        // deleted the original.
        Err(Error::KeyExists(found)) if found.value == value => {}
        created => drop(created?),
    }
    match commit_unless_crd_recreated(raw, Change::Delete { key, expected: modified }, seen).await {
        Err(Error::KeyNotFound) => Ok(()),
        deleted => deleted,
    }
}

/// Restores the quarantined objects that `keys` can now decrypt, unless their CRD has been
/// recreated or another object has taken their storage key in the meantime.
pub(super) async fn restore(raw: &dyn Backend, keys: &EncryptionKeys) -> Result<(), Error> {
    let aside = raw.range(QUARANTINE_KEY_PREFIX, At::Latest, Page::default()).await?.value;
    if aside.is_empty() {
        return Ok(());
    }

    let crds = raw.range(CRDS, At::Latest, Page::default()).await?;
    let is_crd_deleted = deleted_crd_predicate(&crds.value);
    let seen = crds.revision;

    let readable = aside.into_iter().filter_map(|aside| {
        let former = &aside.key.as_str()[aside.key.as_str().find('/')?..];
        let value = keys.reencrypt(
            raw,
            former,
            &aside.value.slice_ref(aside.value.strip_prefix(QUARANTINE_VALUE_PREFIX)?),
        );
        let key = Some(Key::new(former)).filter(&is_crd_deleted)?;
        Some((Change::Create { key, value: value.ok()? }, aside))
    });
    let readable = Vec::from_iter(readable);

    write_concurrently(readable, |(create, aside)| async move {
        match commit_unless_crd_recreated(raw, create, seen).await {
            Err(Error::KeyExists(_) | Error::Conflict(_)) => return Ok(()),
            created => created?,
        }
        raw.commit(Change::Delete { key: aside.key, expected: aside.modified }.into())
            .await
            .map(drop)
    })
    .await
}

/// Re-encrypts the objects of deleted CRDs with the current write key.
pub(super) async fn reencrypt_all(raw: &dyn Backend, keys: &EncryptionKeys) -> Result<(), Error> {
    let stored = raw.range("", At::Latest, Page::default()).await?.value;
    let is_crd_deleted = deleted_crd_predicate(&stored);
    let leftovers =
        Vec::from_iter(stored.iter().filter(|entry| is_crd_deleted(&entry.key)).cloned());
    write_concurrently(leftovers, |stored| async move {
        super::reencrypt_if_stale(raw, keys, &stored).await
    })
    .await
}
