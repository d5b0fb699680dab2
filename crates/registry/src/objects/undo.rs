//! Undoes the first write of a request whose next write failed in an outage of etcd.
//!
//! The client is asked to retry that request. The retry must not be blocked by the quota, ClusterIP
//! or disruption budget that the first attempt used up. The undo needs etcd too, so a task repeats
//! it until etcd is back. It must be conditional on the revision of the first write, because a
//! controller may have corrected the object meanwhile.
//!
//! So a retry can still be refused: if it reaches another replica first, if another writer has
//! changed the object, or if this replica stops.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use storage::Error;
use tokio::sync::watch;

use super::{ObjectEntry, ObjectStore};

const POLL: Duration = Duration::from_millis(100);
/// How long an undo is retried. After this time no client still retries, and the controllers repair
/// what is left.
const OUTAGE_MAX: Duration = Duration::from_secs(300);

/// How many writes to one store wait to be undone.
#[derive(Debug, Clone)]
pub(super) struct PendingUndoCount(Arc<watch::Sender<usize>>);

impl Default for PendingUndoCount {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(0)))
    }
}

/// Repeats `undo` in the background for as long as etcd is unavailable.
pub fn after_outage<F>(store: &ObjectStore, undo: impl Fn() -> F + Send + 'static)
where
    F: Future<Output = Result<(), Error>> + Send,
{
    if !store.is_shared() {
        return;
    }
    let PendingUndoCount(pending) = store.undoing.clone();
    pending.send_modify(|count| *count += 1);
    let undoing = async move {
        loop {
            let attempt = undo();
            if !matches!(attempt.await, Err(Error::ReadOnly(_))) {
                break;
            }
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::spawn(async move {
        let _in_time = tokio::time::timeout(OUTAGE_MAX, undoing).await;
        pending.send_modify(|count| *count -= 1);
    });
}

/// Waits until this replica has no pending undo for a store. Make a consistent read first, so that
/// during an outage the request fails there instead of waiting here.
pub async fn finished(store: &ObjectStore) {
    if store.is_shared() {
        drop(store.undoing.0.subscribe().wait_for(|count| *count == 0).await);
    }
}

/// Replaces the status of an object that has not changed since it was `written`.
///
/// # Errors
///
/// A conflict if it has changed, and errors of the backend.
pub async fn restore_status(
    store: Arc<ObjectStore>,
    written: ObjectEntry,
    status: Value,
) -> Result<(), Error> {
    let mut object = written.object.value(&store.resource);
    object["status"] = status;
    let object = store.resource.to_stored(object);
    let raw = written.object.raw();
    store.update(written.key.as_str(), &object, raw, written.modified).await.map(drop)
}
