//! Turns overwritten values into diffs. Large values go to a background thread, because all writes
//! of a store are applied one after the other, and would otherwise wait for that work.

use std::sync::OnceLock;
use std::sync::mpsc::{SyncSender, sync_channel};

use tuning::Tunable;

use crate::backend::{Event, EventKind};
use crate::mvcc::SharedChange;

/// Values below this size are not stored as diffs, because the saving is not worth the work.
const VALUE_BYTES_MIN: Tunable = Tunable::new(1 << 10);
/// Up to this size, computing a diff takes about as long as waking the thread.
const INLINE_BYTES_MAX: Tunable = Tunable::new(32 << 10);
/// The number of updates that may wait for the thread.
const WAITING_MAX: Tunable = Tunable::new(256);

/// The thread starts at the first large update, and ends after this value is dropped.
#[derive(Debug, Default)]
pub(super) struct DiffWorker(OnceLock<SyncSender<SharedChange>>);

impl DiffWorker {
    /// Whether the event overwrites a value that is worth storing as a diff.
    pub(super) fn wants(event: &Event) -> bool {
        event.kind == EventKind::Put
            && event.previous.as_ref().is_some_and(|old| old.value.len() >= VALUE_BYTES_MIN.get())
    }

    pub(super) fn submit(&self, update: SharedChange) {
        if update.bytes() <= INLINE_BYTES_MAX.get() {
            update.replace_previous_with_diff();
        } else {
            // If the thread is far behind or could not start, the value stays whole.
            drop(self.0.get_or_init(spawn_thread).try_send(update));
        }
    }
}

fn spawn_thread() -> SyncSender<SharedChange> {
    let (sender, updates) = sync_channel::<SharedChange>(WAITING_MAX.get());
    let work = move || updates.iter().for_each(|update| update.replace_previous_with_diff());
    if let Err(error) = std::thread::Builder::new().name("storage-diffs".to_owned()).spawn(work) {
        tracing::warn!(%error, "a thread could not start, so old versions of large objects take more memory");
    }
    sender
}
