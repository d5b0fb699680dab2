//! The copy of a prefix in memory, which one watch keeps current.
//!
//! Every change also puts the key `head`. One linearizable read of it therefore tells which revision
//! the copy must reach to be current, without the progress notifications that etcd 3.4 lacks. Its
//! version counts the changes, so a watch that skips one is noticed.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{sleep, timeout};
use tonic::Status;

use super::client::{Failed, SMALL_READ};
use super::layout::Numbering;
use super::prefix::{Head, Loaded, Prefix};
use super::wire::{Event, WatchCreateRequest, WatchRequest};
use crate::backend::Error;
use crate::engine::Engine;
use crate::mvcc::Index;
use crate::registry::Options;

const RECONNECT_PAUSE: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long the copy may be behind before reads fail.
const LAG_MAX: Duration = Duration::from_secs(5);
const REPLACED: &str = "was deleted or restored from a backup: restart the server";

/// Why a watch of etcd ended.
enum Interrupted {
    /// It can go on where it was.
    Connection(Failed),
    /// Changes were compacted, skipped, or not made by a server.
    History,
    /// The client has moved to another member.
    Moved,
}

#[derive(Debug)]
pub(super) struct Mirror {
    pub(super) prefix: Prefix,
    pub(super) numbering: Numbering,
    pub(super) engine: Engine,
    /// The last change that the engine has.
    head: watch::Sender<Head>,
    /// How many reads of `head` were begun.
    reads_begun: AtomicU64,
    /// The number and outcome of the last one.
    last_read: Mutex<(u64, Result<Head, Error>)>,
}

impl Mirror {
    pub(super) fn new(prefix: Prefix, loaded: Loaded) -> Self {
        let Loaded { numbering, head, contents, .. } = loaded;
        let engine =
            Engine::new(Index::restore(contents.revision, contents.entries), Options::default());
        let (reads_begun, last_read) = (AtomicU64::new(0), Mutex::new((0, Ok(head))));
        Self { prefix, numbering, engine, head: watch::Sender::new(head), reads_begun, last_read }
    }

    /// Waits until the engine has all that etcd had acknowledged before this call.
    pub(super) async fn catch_up(&self) -> Result<(), Error> {
        let head = self.read_head().await?;
        self.reach(head.revision).await
    }

    /// Callers that arrive during one read share the next.
    async fn read_head(&self) -> Result<Head, Error> {
        let begun_before = self.reads_begun.load(Ordering::SeqCst);
        let mut last = self.last_read.lock().await;
        if last.0 <= begun_before {
            let (number, known) =
                (self.reads_begun.fetch_add(1, Ordering::SeqCst) + 1, *self.head.borrow());
            let read = self.prefix.get(self.prefix.layout.head()).await.and_then(|head| {
                let head =
                    head.as_ref().map(Head::from).filter(|head| head.version >= known.version);
                head.ok_or_else(|| {
                    Error::ReadOnly(self.prefix.layout.refusal(REPLACED).to_string())
                })
            });
            *last = (number, read);
        }
        last.1.clone()
    }

    /// Waits until the engine has etcd's revision of a change.
    pub(super) async fn reach(&self, revision: u64) -> Result<(), Error> {
        let mut head = self.head.subscribe();
        let mut reached = async |patience| {
            timeout(patience, head.wait_for(|head| head.revision >= revision)).await.is_ok()
        };
        let (turn, before) = (self.prefix.client.turn(), *self.head.borrow());
        if reached(SMALL_READ).await {
            return Ok(());
        }
        if *self.head.borrow() == before {
            // The watch is silent, not slow.
            self.prefix.client.pass(turn);
        }
        let late = || Error::ReadOnly(format!("etcd has not sent its changes within {LAG_MAX:?}"));
        reached(LAG_MAX - SMALL_READ).await.then_some(()).ok_or_else(late)
    }

    /// Notes whether etcd is available, so that requests and `/readyz` need not wait to find out.
    pub(super) async fn keep_checking(&self) {
        loop {
            sleep(CHECK_INTERVAL).await;
            match (self.catch_up().await, self.engine.failure()) {
                (Ok(()), Some(_)) => {
                    tracing::info!("etcd is available again");
                    self.engine.heal();
                }
                (Err(Error::ReadOnly(why)), None) => self.engine.fail(&why),
                _ => {}
            }
        }
    }

    /// Follows the changes after etcd's revision `position`.
    pub(super) async fn keep_following(&self, mut position: u64) {
        loop {
            let turn = self.prefix.client.turn();
            let interrupted = tokio::select! {
                interrupted = self.follow(turn, &mut position) => interrupted,
                () = self.prefix.client.passed(turn) => Interrupted::Moved,
            };
            match interrupted {
                Interrupted::Moved => continue,
                Interrupted::Connection(failed) => {
                    tracing::debug!(%failed, "the watch of etcd ended");
                }
                Interrupted::History => match self.reload().await {
                    Ok(read_at) => position = read_at,
                    Err(error) => {
                        tracing::warn!(%error, "etcd cannot be read again");
                        sleep(SMALL_READ).await;
                    }
                },
            }
            sleep(RECONNECT_PAUSE).await;
        }
    }

    async fn follow(&self, turn: usize, position: &mut u64) -> Interrupted {
        let (client, (key, range_end)) = (&self.prefix.client, self.prefix.layout.bounds());
        let create_request = WatchCreateRequest { key, range_end, start_revision: *position + 1 };
        let mut responses = match client.watch(turn, WatchRequest { create_request }).await {
            Ok(responses) => responses,
            Err(failed) => return Interrupted::Connection(failed),
        };
        let ended = |status| Interrupted::Connection(client.failed(turn, status));
        loop {
            let mut response = match responses.message().await {
                Ok(Some(response)) if response.compact_revision > 0 => return Interrupted::History,
                Ok(Some(response)) if !response.canceled => response,
                Ok(canceled) => {
                    return ended(Status::cancelled(canceled.unwrap_or_default().cancel_reason));
                }
                Err(status) => return ended(status),
            };
            for events in
                response.events.chunk_by_mut(|a, b| a.kv.mod_revision == b.kv.mod_revision)
            {
                if !self.apply(events) {
                    return Interrupted::History;
                }
                *position = events[0].kv.mod_revision;
            }
        }
    }

    /// Takes the events of one revision; `false` if they are not the next change of a server.
    fn apply(&self, events: &mut [Event]) -> bool {
        let (layout, head_key) = (&self.prefix.layout, self.prefix.layout.head());
        let head =
            events.iter().find(|event| event.kv.key == head_key).map(|event| Head::from(&event.kv));
        let data =
            events.iter_mut().find_map(|event| Some((layout.stored_key(&event.kv.key)?, event)));
        match (head, data) {
            (Some(head), Some((key, event))) if head.version == self.head.borrow().version + 1 => {
                let value = (!event.is_delete).then(|| std::mem::take(&mut event.kv.value).into());
                self.engine.follow(self.numbering.ours(head.revision), key, value);
                self.head.send_replace(head);
                true
            }
            // Somebody else's key below the prefix.
            (None, None) => true,
            _ => false,
        }
    }

    /// Reads the whole prefix again, and returns etcd's revision of that.
    async fn reload(&self) -> Result<u64, Error> {
        let Loaded { numbering, head, read_at, contents } = self.prefix.load(REPLACED).await?;
        let (known, reached) = (*self.head.borrow(), self.engine.revision());
        if numbering != self.numbering || head.version < known.version {
            return Err(self.prefix.layout.refusal(REPLACED));
        }
        if head != known || !self.engine.holds(reached, &contents.entries) {
            tracing::warn!("changes in etcd were missed: all watches start again");
            // A key that somebody deleted by hand has left no revision.
            let revision = if contents.revision > reached {
                contents.revision
            } else {
                numbering.ours(read_at)
            };
            self.engine.reset(Index::restore(revision, contents.entries));
            self.head.send_replace(head);
        }
        Ok(read_at)
    }
}
