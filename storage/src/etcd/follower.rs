//! Keeps the in-memory copy current with one watch, and reloads it when etcd's history diverges.
//!
//! Requests may use a new connection only after a check that etcd's history still contains the last
//! change in the in-memory copy.
//!
//! Contention: a single task watches etcd. Without yielding, it applies one watch response of about
//! 1.5 MiB.
//!
//! After etcd is restored from a backup, an offset is added to all revisions, so that the rest of
//! the server never sees the revision decrease. The watch caches then reload and end their watches.

use std::sync::Arc;
use std::time::Duration;

use tasks::{delay_in_tests, run_blocking};
use tokio::time::sleep;
use tonic::Status;

use super::client::EtcdConnection;
use super::failed::CallError;
use super::layout::{HeadState, format_value};
use super::mirror::{EtcdMirror, VerifiedConnection};
use super::prefix::MirrorPosition;
use super::wire::{Event, WatchCreateRequest, WatchRequest};
use crate::backend::{Error, Revision};
use crate::engine::RELOADING;
use crate::mvcc::Index;

const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
/// The retry interval while the data in etcd is unusable, for example because the prefix was
/// deleted.
const UNUSABLE_PAUSE: Duration = Duration::from_secs(1);
/// After etcd is restored from a backup, the new base revision is this far above the highest known
/// revision. Other replicas may have seen higher revisions before the restore than this one, and a
/// large jump saves them from adding a second offset.
const RESTORE_REVISION_BUMP: u64 = 1_000_000_000;
const EMPTIED: &str = "was emptied: restore etcd, import a store or restart a server";

/// Whether etcd's history still matches the in-memory copy. Variants are ordered from best to
/// worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum HistoryMatch {
    /// The histories match, so the watch can resume at the in-memory copy's revision.
    Same,
    /// The match cannot be verified: changes were compacted, missed, or written directly to etcd.
    Unknown,
    /// etcd was restored or replaced.
    Other,
}

/// The task that watches etcd and applies its changes to the in-memory copy.
pub(super) struct MirrorUpdater<'a> {
    mirror: &'a EtcdMirror,
    /// The worst result of comparing etcd's history with the in-memory copy since the copy was
    /// loaded. Anything but `Same` causes a reload.
    history: HistoryMatch,
    /// The etcd member whose connection failed last, and the error. It is kept to log the failover
    /// after reconnecting.
    failed_member: Option<(String, String)>,
}

impl<'a> MirrorUpdater<'a> {
    pub(super) fn new(mirror: &'a EtcdMirror) -> Self {
        Self { mirror, history: HistoryMatch::Same, failed_member: None }
    }

    /// Keeps the in-memory copy current forever, reconnecting after each failure. `loaded_on` is
    /// the connection over which the copy was first loaded.
    pub(super) async fn run(mut self, loaded_on: Arc<EtcdConnection>) {
        let mut ended = self.serve(loaded_on).await;
        loop {
            let (why, pause) = match ended {
                Error::ReadOnly(why) => (why, RECONNECT_PAUSE),
                Error::NoSpace => ("etcd was restored and is full".to_owned(), UNUSABLE_PAUSE),
                other => (other.to_string(), UNUSABLE_PAUSE),
            };
            tracing::debug!(why, "the watch of etcd ended");
            if self.mirror.engine.check_not_suspended().is_err() {
                self.mirror.fail(&why);
            }
            drop(self.mirror.link.send_replace(Err(why)));
            sleep(pause).await;
            ended = match self.connect().await {
                Ok(etcd) => self.serve(etcd).await,
                Err(error) => error,
            };
        }
    }

    fn position(&self) -> MirrorPosition {
        *self.mirror.position.borrow()
    }

    async fn connect(&mut self) -> Result<Arc<EtcdConnection>, Error> {
        let call = self.mirror.calls.begin("connect", None);
        let etcd = call.end(self.mirror.prefix.connect().await)?;
        let found = self.compare_histories(&etcd).await?;
        if let Some((failed_member, why)) = self.failed_member.take() {
            self.mirror.failovers.record_failover(failed_member, why, etcd.member());
        }
        self.record_history_match(found);
        Ok(etcd)
    }

    fn record_history_match(&mut self, found: HistoryMatch) {
        self.history = self.history.max(found);
        if found == HistoryMatch::Other {
            self.suspend();
        }
    }

    fn suspend(&self) {
        if self.mirror.engine.check_not_suspended().is_ok() {
            self.mirror.fail(RELOADING);
            self.mirror.engine.suspend();
        }
    }

    async fn compare_histories(&self, etcd: &EtcdConnection) -> Result<HistoryMatch, CallError> {
        let prefix = &self.mirror.prefix;
        let known = self.position();
        let now = prefix.read_head(etcd, 0).await?;
        if now.header.cluster_id != known.cluster_id
            || now.header.revision < known.revision
            || !now.head.equals_or_may_follow(known.head)
        {
            return Ok(HistoryMatch::Other);
        }

        match prefix.read_head(etcd, known.revision).await {
            Ok(then) if then.head != known.head => Ok(HistoryMatch::Other),
            // The last known change may be a deletion made while etcd was full. Such a deletion
            // does not update `head`, so comparing `head` cannot confirm it.
            Ok(_) if known.changed > known.head.revision => Ok(HistoryMatch::Unknown),
            Ok(_) => Ok(HistoryMatch::Same),
            Err(failed) if failed.is_compacted() => {
                if now.head != known.head {
                    self.suspend();
                }
                Ok(HistoryMatch::Unknown)
            }
            Err(failed) => Err(failed),
        }
    }

    /// Makes the connection available to requests, and applies etcd's changes from it until it
    /// fails.
    async fn serve(&mut self, etcd: Arc<EtcdConnection>) -> Error {
        let ended = self.serve_until_failure(&etcd).await;
        self.failed_member = etcd.abandon_reason().map(|why| (etcd.member(), why));
        ended
    }

    async fn serve_until_failure(&mut self, etcd: &Arc<EtcdConnection>) -> Error {
        loop {
            if self.history != HistoryMatch::Same
                && let Err(error) = self.reload(etcd).await
            {
                return error;
            }
            let link =
                VerifiedConnection { etcd: Arc::clone(etcd), mapping: self.position().mapping };
            drop(self.mirror.link.send_replace(Ok(link)));
            let found = tokio::select! {
                found = self.watch_until_diverged(etcd) => found,
                failed = etcd.wait_until_abandoned() => Err(failed),
            };
            match found {
                Ok(found) => self.record_history_match(found),
                Err(failed) => return failed.into(),
            }
            drop(self.mirror.link.send_replace(Err(RELOADING.to_owned())));
            sleep(RECONNECT_PAUSE).await;
        }
    }

    /// Watches etcd and applies its events to the in-memory copy. Returns when it finds a gap or a
    /// different history.
    async fn watch_until_diverged(&self, etcd: &EtcdConnection) -> Result<HistoryMatch, CallError> {
        let (key, range_end) = self.mirror.prefix.layout.bounds();
        let start_revision = self.position().revision + 1;
        let create_request = WatchCreateRequest { key, range_end, start_revision, fragment: true };
        let mut responses = etcd.watch(WatchRequest { create_request }).await?;

        let mut events = Vec::new();
        loop {
            let response = match responses
                .message()
                .await
                .map_err(|status| etcd.handle_call_failure(status))?
            {
                Some(response) if response.compact_revision > 0 => {
                    return Ok(HistoryMatch::Unknown);
                }
                Some(response) if !response.canceled => response,
                canceled => {
                    let why = canceled.unwrap_or_default().cancel_reason;
                    return Err(etcd.handle_call_failure(Status::cancelled(why)));
                }
            };

            events.extend(response.events);
            let open = if response.fragment {
                events.last().map(|event| event.kv.mod_revision)
            } else {
                None
            };
            let complete = events.partition_point(|event| Some(event.kv.mod_revision) != open);

            for events in
                events[..complete].chunk_by_mut(|a, b| a.kv.mod_revision == b.kv.mod_revision)
            {
                match self.apply(events) {
                    HistoryMatch::Same => {}
                    found => return Ok(found),
                }
            }
            events.drain(..complete);
        }
    }

    /// Applies the events of one etcd revision if they directly continue the in-memory copy's
    /// history. Otherwise returns the kind of mismatch.
    fn apply(&self, events: &mut [Event]) -> HistoryMatch {
        let layout = &self.mirror.prefix.layout;
        let mut position = self.position();

        let find = |key: Vec<u8>| events.iter().find(|event| event.kv.key == key);
        let head = find(layout.head_key());
        if find(layout.format_key()).is_some() || head.is_some_and(|head| head.is_delete) {
            return HistoryMatch::Other;
        }

        let head = head.map(|event| HeadState::from(&event.kv));
        position.is_head_current = find(layout.head_whole_key())
            .map_or(position.is_head_current, |event| !event.is_delete);
        position.revision = events[0].kv.mod_revision;

        let mut data = events
            .iter_mut()
            .filter_map(|event| Some((layout.parse_data_key(&event.kv.key)?, event)));
        // Every write also updates the etcd key `head`, except a deletion in a full etcd. If that
        // key's version has grown by more than one, a write was missed.
        let is_next = |event: &Event| {
            head.map_or(event.is_delete, |head| head.version == position.head.version + 1)
        };
        match (data.next(), data.next()) {
            (Some((key, event)), None) if is_next(event) => {
                position.keys += u64::from(event.kv.version == 1);
                position.keys = position.keys.saturating_sub(u64::from(event.is_delete));
                position.head = head.unwrap_or(position.head);
                position.changed = position.revision;
                let value = (!event.is_delete).then(|| std::mem::take(&mut event.kv.value).into());
                self.mirror.engine.apply_at_revision(
                    position.mapping.to_store(position.revision),
                    key,
                    value,
                );
            }
            // Ignore an unrelated key under the prefix.
            (None, _) if head.is_none() => {}
            _ => return HistoryMatch::Unknown,
        }

        self.mirror.position.send_replace(position);
        HistoryMatch::Same
    }

    /// Reloads the whole prefix. The store's revision must never decrease or be reused, so after a
    /// restore all revisions are first raised above the old ones.
    async fn reload(&mut self, etcd: &EtcdConnection) -> Result<(), Error> {
        let EtcdMirror { prefix, engine, .. } = self.mirror;
        let known = self.position();
        let reached = engine.revision();

        let (position, new_index) = loop {
            let read = prefix.read_revision_mapping(etcd, EMPTIED).await;
            if !matches!(&read, Err(Error::ReadOnly(_)))
                && !read.as_ref().is_ok_and(|(mapping, _)| *mapping == known.mapping)
            {
                self.record_history_match(HistoryMatch::Other);
            }

            let (mapping, header) = read?;
            let is_raised = mapping.starts_above(reached);
            if self.history == HistoryMatch::Other && !is_raised {
                let base = Revision(
                    reached.max(mapping.to_store(header.revision)).0 + RESTORE_REVISION_BUMP,
                );
                tracing::warn!(%base, "etcd was restored: all resourceVersions are raised");
                prefix
                    .write_format_if_unchanged(
                        etcd,
                        mapping.format_revision,
                        format_value(base, false),
                    )
                    .await?;
                continue;
            }

            delay_in_tests().await;
            let call = self.mirror.calls.begin("list", None);
            let loaded = call.end(prefix.load(etcd).await)?;
            let (position, contents) =
                loaded.ok_or_else(|| prefix.layout.unusable_prefix_error(EMPTIED))?;
            if position.mapping != mapping {
                continue;
            }

            let continues = position.head.equals_or_may_follow(known.head)
                && run_blocking(true, || engine.could_evolve_into(&contents.entries));
            let is_unchanged = continues
                && (position.head, position.keys) == (known.head, known.keys)
                && contents.entries.iter().all(|entry| entry.modified <= reached);
            if is_unchanged && engine.check_not_suspended().is_ok() {
                break (position, None);
            }

            // Fall back to etcd's own revision, because deleting keys directly in etcd does not
            // advance `contents.revision`.
            let revisions = [contents.revision, mapping.to_store(position.revision)];
            match revisions.into_iter().find(|revision| *revision > reached) {
                Some(revision) if is_raised || continues => {
                    let index = run_blocking(true, || Index::restore(revision, contents.entries));
                    break (position, Some(index));
                }
                _ => self.record_history_match(HistoryMatch::Other),
            }
        };

        let old_index = new_index.map(|index| {
            tracing::warn!("etcd was read again: all watches end");
            // Make the store writable first, because controllers read as soon as their watches end.
            engine.clear_failure();
            engine.reset(index)
        });

        self.mirror.position.send_replace(position);
        run_blocking(old_index.is_some(), || drop(old_index));
        self.history = HistoryMatch::Same;
        Ok(())
    }
}
