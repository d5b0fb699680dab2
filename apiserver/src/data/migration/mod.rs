//! Migrates custom resources that are stored in an API version that was removed from their CRD.
//!
//! Early versions of this server served such objects; kube-apiserver and later versions respond
//! with 500. So objects written by an early version are converted to the CRD's storage version,
//! once. Each write is conditional and the installation record is updated last, so replicas can
//! start together and a crash loses nothing.

#[cfg(test)]
mod tests;

use futures_util::future::join_all;
use registry::records::layout::{CRDS, INSTALLATION_KEY};
use registry::records::stranded::{Crd, Scope, UNMIGRATED};
use serde_json::Value;
use storage::{At, Backend, Change, Error, Guard, Key, KeyValue, Page};

use crate::data::installation;
use crate::data::store::{self, CONCURRENCY};

/// The maximum number of object names that are logged for one CRD.
const LOGGED_MAX: usize = 100;

/// Migrates the objects that need no conversion webhook, and logs the others. A failure does not
/// abort startup; the migration is retried at the next startup.
pub(crate) async fn run(backend: &dyn Backend) {
    if let Err(error) = try_run(backend).await {
        tracing::warn!(%error, "custom resources in removed versions may not be migrated yet");
    }
}

async fn try_run(backend: &dyn Backend) -> Result<(), store::OpenStoreError> {
    let record = backend.get(&Key::new(INSTALLATION_KEY), At::Latest).await?.value;
    let Some(scope) = Scope::of(record.as_ref()) else { return Ok(()) };

    let mut left = Vec::new();
    let crds = backend.range(CRDS, At::Latest, Page::default()).await?;
    for stored in crds.value {
        let Some(crd) = scope.crd(&stored) else { continue };
        let objects = backend.range(&crd.prefix, At::Latest, Page::default()).await?.value;
        let is_done = if crd.has_webhook {
            !log_objects_needing_webhook(&crd, &objects)
        } else {
            // Guard the writes with the revision of the CRD list. The CRD's own revision may
            // predate an import or a restore, and a guard with such a revision always fails.
            migrate(backend, &crd, &Guard::new(stored.key, crds.revision), &objects).await?
        };
        if !is_done {
            left.push(Value::from(crd.name));
        }
    }

    installation::update_installation_record(backend, |record| {
        // Leave out the CRDs that another replica has finished migrating meanwhile.
        if let Some(Value::Array(recorded)) = record.get(UNMIGRATED) {
            left.retain(|name| recorded.contains(name));
        }
        record.insert(UNMIGRATED.to_owned(), left.clone().into());
    })
    .await
}

/// Migrates the objects of one CRD, and returns whether all succeeded. `guard` stops the writes if
/// another replica changes the CRD. An object that is too large is skipped. Any other storage error
/// aborts the migration, because each further write could block for a minute.
async fn migrate(
    backend: &dyn Backend,
    crd: &Crd,
    guard: &Guard,
    objects: &[KeyValue],
) -> Result<bool, Error> {
    let objects = Vec::from_iter(objects.iter().filter(|stored| crd.covers(stored)));
    let mut count = 0;
    let mut is_done = true;
    for batch in objects.chunks(CONCURRENCY.get()) {
        let writes = batch.iter().map(|stored| migrate_object(backend, crd, guard, stored));
        for (stored, written) in batch.iter().zip(join_all(writes).await) {
            match written {
                Ok(is_written) => count += usize::from(is_written),
                Err(error @ Error::TooLarge { .. }) => {
                    let key = stored.key.as_str();
                    tracing::warn!(key, %error, "an object in a removed version cannot be migrated");
                    is_done = false;
                }
                Err(Error::Conflict(_)) => {
                    tracing::warn!(crd = crd.name, "the CRD changed; the next start migrates more");
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
    }

    if count > 0 {
        tracing::warn!(crd = crd.name, count, "migrated objects from a removed version");
    }
    Ok(is_done)
}

/// Returns whether the object was written. A conflict error always means that the CRD has changed.
async fn migrate_object(
    backend: &dyn Backend,
    crd: &Crd,
    guard: &Guard,
    stored: &KeyValue,
) -> Result<bool, Error> {
    let mut stored = stored.clone();
    while let Some(value) = crd.migrated(&stored.value) {
        let change = Change::Update { key: stored.key, value, expected: stored.modified };
        match backend.commit(storage::Commit { guard: Some(guard.clone()), ..change.into() }).await
        {
            // Another replica has written the object, and may have left it in its old version.
            Err(Error::Conflict(found)) if found.key != guard.key => stored = *found,
            Err(Error::KeyNotFound) => break,
            written => return written.map(|_| true),
        }
    }
    Ok(false)
}

/// Logs the objects that only the CRD's conversion webhook could migrate, and returns whether there
/// are any.
fn log_objects_needing_webhook(crd: &Crd, objects: &[KeyValue]) -> bool {
    let mut names = Vec::from_iter(objects.iter().filter_map(|stored| crd.describe(stored)));
    if names.len() > LOGGED_MAX {
        let more = names.split_off(LOGGED_MAX).len();
        names.push(format!("and {more} more"));
    }
    if !names.is_empty() {
        tracing::warn!("{}", crd.remedy(&names));
    }
    !names.is_empty()
}
