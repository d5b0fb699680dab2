//! `--record-writes`: a file that lists the clients' writes, and the watch events that were
//! delayed. `apiserver stale-check` analyses it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use registry::objects::Object;
use registry::records::writes::{Change, EXTENSION, Fact, Held, Millis, Names};
use registry::resources::Resource;
use storage::cache::{Event, HISTORY_EVENTS_MAX};
use storage::{EventKind, Revision};
use tokio::sync::mpsc;
use tokio::time::Instant;

const FILE_BYTES_MAX: usize = 64 << 20;
const QUEUED_FACTS_MAX: usize = 16_384;
const CLOSE_WAIT: Duration = Duration::from_secs(1);

/// The file in which a server logs writes for `stale-check`. A background thread writes each entry
/// without buffering, because a test suite may kill the server. The file stays locked until it is
/// complete.
pub(crate) struct WriteRecord {
    began: Instant,
    /// The entries for the writer thread. Sending `None` makes it close the file.
    queue: mpsc::Sender<Option<Fact>>,
    has_overflowed: Arc<AtomicBool>,
    /// The latest revisions that were recorded as delayed. Each watch that delays a change reports
    /// it, and this set removes the duplicates.
    held: Mutex<BTreeSet<Revision>>,
}

/// The file of `--record-writes` cannot be created in this directory.
#[derive(Debug, thiserror::Error)]
#[error("--record-writes {}: {source}", directory.display())]
pub(crate) struct OpenWriteRecordError {
    directory: PathBuf,
    source: io::Error,
}

impl WriteRecord {
    /// Checks that [`Self::open`] would succeed, without leaving a file behind.
    pub(crate) fn check(directory: &Path) -> Result<(), OpenWriteRecordError> {
        let unnamed = tempfile::tempfile_in(directory);
        unnamed
            .map(drop)
            .map_err(|source| OpenWriteRecordError { directory: directory.to_owned(), source })
    }

    pub(crate) fn open(directory: &Path) -> Result<Arc<Self>, OpenWriteRecordError> {
        let (queue, facts) = mpsc::channel(QUEUED_FACTS_MAX);
        let has_overflowed = Arc::new(AtomicBool::new(false));
        let path = directory.join(uuid::Uuid::new_v4().to_string()).with_extension(EXTENSION);
        let overflow = Arc::clone(&has_overflowed);
        let writing = File::create_new(path).and_then(|file| {
            // The lock tells readers that the file is incomplete. Ignore a failure: on a file
            // system without locks, a reader may just miss the last lines.
            drop(file.try_lock());
            std::thread::Builder::new().name("write-record".into()).spawn(move || {
                if let Err(error) = write(file, facts, &overflow, FILE_BYTES_MAX) {
                    tracing::warn!(%error, "--record-writes misses lines");
                }
            })
        });
        writing
            .map_err(|source| OpenWriteRecordError { directory: directory.to_owned(), source })?;
        Ok(Arc::new(Self { began: Instant::now(), queue, has_overflowed, held: Mutex::default() }))
    }

    /// Converts `time` to milliseconds since recording started.
    pub(crate) fn millis(&self, time: Instant) -> Millis {
        time.duration_since(self.began).as_millis().try_into().unwrap_or(Millis::MAX)
    }

    /// Queues an entry for the writer thread.
    pub(crate) fn note(&self, fact: Fact) {
        if self.queue.try_send(Some(fact)).is_err() {
            self.has_overflowed.store(true, Ordering::Relaxed);
        }
    }

    /// Records that the watch event for a change is delayed until `due`.
    pub(crate) fn note_held(
        &self,
        resource: &Resource,
        change: &Event<Object>,
        committed: Instant,
        due: Instant,
    ) {
        let mut held = self.held.lock();
        if !held.insert(change.revision()) {
            return;
        }
        if held.len() > HISTORY_EVENTS_MAX {
            held.pop_first();
        }
        drop(held);

        let event = match (change.kind, &change.previous) {
            (EventKind::Delete, _) => Change::Deleted,
            (EventKind::Put, None) => Change::Added,
            (EventKind::Put, Some(_)) => Change::Modified,
        };

        let at = self.millis(committed);
        let until = self.millis(due);
        let object = Names::of(resource, &change.current.object);
        self.note(Fact::Held(Held { at, until, event, object }));
    }

    /// Stops recording, and waits briefly for the queued entries to be written.
    pub(crate) async fn close(&self) {
        let closed = async {
            drop(self.queue.send(None).await);
            self.queue.closed().await;
        };
        let _in_time = tokio::time::timeout(CLOSE_WAIT, closed).await;
    }
}

/// Writes the queued entries to `file`. If the queue overflows or the file reaches `bytes_max`,
/// writes a truncation marker and stops, because a gap could make `stale-check` report a false
/// positive.
fn write(
    mut file: File,
    mut facts: mpsc::Receiver<Option<Fact>>,
    has_overflowed: &AtomicBool,
    bytes_max: usize,
) -> io::Result<()> {
    let mut bytes = 0;
    while let Some(Some(fact)) = facts.blocking_recv() {
        let is_full = bytes >= bytes_max || has_overflowed.load(Ordering::Relaxed);
        let mut line = serde_json::to_vec(if is_full { &Fact::Truncated } else { &fact })?;
        line.push(b'\n');
        file.write_all(&line)?;
        bytes += line.len();
        if is_full {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_file_or_queue_ends_the_record_with_a_truncation_marker() {
        let held = r#"{"fact":"held","at":1,"until":2,"event":"ADDED","object":{"resource":"pods","name":"a","uid":"1"}}"#;
        for (has_overflowed, bytes_max, kept) in [(false, held.len() + 2, 2), (true, usize::MAX, 0)]
        {
            let file = tempfile::NamedTempFile::new().unwrap();
            let (queue, facts) = mpsc::channel(5);
            while queue.try_send(Some(serde_json::from_str(held).unwrap())).is_ok() {}
            write(file.reopen().unwrap(), facts, &has_overflowed.into(), bytes_max).unwrap();
            let expected = format!("{held}\n").repeat(kept) + "{\"fact\":\"truncated\"}\n";
            assert_eq!(std::fs::read_to_string(&file).unwrap(), expected);
        }
    }
}
