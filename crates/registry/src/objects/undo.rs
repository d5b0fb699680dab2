//! Rolls back a request's first write, such as a quota update, if its next write fails during an
//! etcd outage.
//!
//! The client is asked to retry that request. The retry must not be blocked by the quota, ClusterIP
//! or disruption budget that the first attempt used up. The undo needs etcd too, so a task repeats
//! it until etcd is back. It must be conditional on the revision of the first write, because a
//! controller may have corrected the object meanwhile.
//!
//! The client's retry can still be rejected in three cases: it reaches another replica before the
//! undo is done, another writer has changed the object, or this replica stops.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use storage::Error;
use tokio::sync::watch;

use super::{ObjectEntry, ObjectStore};

const POLL: Duration = Duration::from_millis(100);
/// How long an undo is retried. By then clients have stopped retrying, and any remaining
/// inconsistency is left to the controllers.
const UNDO_TIMEOUT: Duration = Duration::from_secs(300);

/// Counts the writes to one store that still have to be undone.
#[derive(Debug, Clone)]
pub(super) struct PendingUndoCount(Arc<watch::Sender<usize>>);

impl Default for PendingUndoCount {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(0)))
    }
}

/// Repeats `undo` in the background while etcd is unavailable, for up to `UNDO_TIMEOUT`. Does
/// nothing for a local store.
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
            if !matches!(attempt.await, Err(Error::ReadOnly(_) | Error::NotMade(_))) {
                break;
            }
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::spawn(async move {
        let _in_time = tokio::time::timeout(UNDO_TIMEOUT, undoing).await;
        pending.send_modify(|count| *count -= 1);
    });
}

/// Waits until this replica has no pending undo for the store. Callers should do a consistent read
/// first. During an outage that read fails the request, whereas this function would keep waiting.
pub async fn finished(store: &ObjectStore) {
    if store.is_shared() {
        drop(store.undoing.0.subscribe().wait_for(|count| *count == 0).await);
    }
}

/// Sets the status of the object `written` back to `status`, unless the object has been modified
/// since.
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
