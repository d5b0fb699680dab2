//! Detects when this replica is out of sync with the shared etcd (a *stall*), and decides which
//! requests it may still serve then.
//!
//! Roles, bindings, service accounts and bootstrap tokens are read from the caches. A replica that
//! misses changes cannot know that another one has revoked them.
//!
//! During a stall, unknown credentials get 503 instead of 401, because their service account may be
//! new. A replica that lacks an encryption key serves neither objects nor metrics, even to
//! `system:masters`.

use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime};

use api::status::Status;
use api::time::{Clock as _, SystemClock};
use auth::User;
use auth::request_info::RequestInfo;
use auth::user::MASTERS_GROUP;
use registry::catalog::REVIEW_GROUPS;
use registry::objects::ObjectStore;
use storage::{Backend, Revision};
use tasks::next_tick;
use tokio::sync::watch;
use tokio::time::Instant;

/// The time between status polls while the replica is in sync. A failure of the storage backend
/// triggers a poll at once.
const HEALTHY_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time between polls during a stall, and while the caches are behind.
const STALLED_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a watch continues after a stall begins. After a restore of etcd, this lets the cache
/// end the watch with a 410 first.
const WATCH_GRACE: Duration = Duration::from_millis(100);
/// How long the watch caches may lag behind the storage backend before the replica counts as out of
/// sync.
const LAG_MAX: Duration = Duration::from_secs(5);
/// How many healthy polls end a stall: one learns the store's revision, one sees the caches reach
/// it, and one gives the authorizers time to apply the changes.
const CURRENT_POLLS_MIN: u32 = 3;
/// The paths, with their subpaths, that are served even while the replica is out of sync. They
/// reveal no stored data, and load balancers need them.
const ALWAYS_SERVED: [&str; 4] = ["healthz", "livez", "readyz", "version"];

/// Why this replica is out of sync with etcd.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ReplicaStall {
    /// etcd is unavailable or slow, perhaps for all replicas.
    Behind(String),
    /// This replica cannot decrypt a value, and so cannot apply any later change. Other replicas
    /// may keep writing.
    Unreadable(String),
}

impl ReplicaStall {
    /// The stall that the backend reports, if any. `raw` is `backend` without its encryption.
    fn of(raw: &dyn Backend, backend: &dyn Backend) -> Option<Self> {
        // `raw` is asked before and after `backend`. An outage that begins or ends in between would
        // otherwise look like a decryption failure.
        let before = raw.status().failure;
        let any = backend.status().failure;
        before.or(raw.status().failure).map(Self::Behind).or(any.map(Self::Unreadable))
    }

    fn reason(&self) -> &str {
        let (Self::Behind(why) | Self::Unreadable(why)) = self;
        why
    }

    /// `system:masters` may read from a replica that is behind, because its rights depend on no
    /// stored object.
    fn allows_reads_by(&self, user: &User) -> bool {
        matches!(self, Self::Behind(_)) && user.is_in(MASTERS_GROUP)
    }

    fn allows(&self, user: &User, request: &RequestInfo) -> bool {
        if request.is_resource_request {
            return self.allows_reads_by(user) && !REVIEW_GROUPS.contains(&&*request.api_group);
        }
        let root = request.path.split('/').nth(1).unwrap_or_default();
        // Monitoring must see an outage of etcd, and the metrics hold no objects.
        let is_scrape_in_outage = root == "metrics" && matches!(self, Self::Behind(_));
        user.is_in(MASTERS_GROUP) || ALWAYS_SERVED.contains(&root) || is_scrape_in_outage
    }
}

/// The result of the last poll.
#[derive(Debug)]
struct PollResult {
    stall: Option<ReplicaStall>,
    /// Wall time, because the monotonic clock stops while a machine sleeps.
    at: SystemTime,
}

impl PollResult {
    /// Returns a stall if the last poll was more than `LAG_MAX` ago. The process was then probably
    /// suspended, and has missed changes without seeing an error.
    fn stall_if_paused(&self, now: SystemTime) -> Option<ReplicaStall> {
        let was_paused = now.duration_since(self.at).is_ok_and(|gap| gap > LAG_MAX);
        was_paused
            .then(|| ReplicaStall::Behind(format!("it was paused for about {LAG_MAX:?} or longer")))
    }
}

/// Tracks whether this replica is in sync with etcd. With a backend that is not shared between
/// replicas, it always is.
#[derive(Debug, Default)]
pub(crate) struct ReplicaSync(OnceLock<watch::Receiver<PollResult>>);

impl ReplicaSync {
    /// Spawns a task that polls a shared backend's status until the backend is dropped. `followed`
    /// is the `ObjectStore` of any resource; its cache shows how far the watch caches have come.
    pub(crate) fn observe(
        &self,
        raw: &Arc<dyn Backend>,
        backend: &Arc<dyn Backend>,
        followed: Weak<ObjectStore>,
    ) {
        let (sender, receiver) = watch::channel(PollResult { stall: None, at: SystemClock.now() });
        if !backend.is_shared() || self.0.set(receiver).is_err() {
            return;
        }
        let raw = Arc::downgrade(raw);
        let backend = Arc::downgrade(backend);
        let look = move || {
            let raw = raw.upgrade()?;
            let backend = backend.upgrade()?;
            let followed = followed.upgrade()?;
            let failure = ReplicaStall::of(&*raw, &*backend);
            let stored = backend.status().revision;
            let cached = followed.cache.progress();
            Some((failure, stored, cached, raw, backend.failing()))
        };
        tokio::spawn(async move {
            let mut detector = StallDetector::new(Instant::now());
            while let Some((failure, stored, cached, raw, failing)) = look() {
                let now = SystemClock.now();
                let pause = sender.borrow().stall_if_paused(now);
                let has_caught_up = pause.is_none() || raw.catch_up().await.is_ok();
                drop(raw);
                detector.add_sample(failure.or(pause), stored, cached, Instant::now());
                sender.send_if_modified(|polled| {
                    if has_caught_up {
                        polled.at = now;
                    }
                    std::mem::replace(&mut polled.stall, detector.stall.clone()) != detector.stall
                });
                if detector.stall.is_some() || cached < stored {
                    tokio::time::sleep(STALLED_POLL_INTERVAL).await;
                } else {
                    tokio::select! {
                        () = next_tick(HEALTHY_POLL_INTERVAL) => {}
                        () = failing => {}
                    }
                }
            }
        });
    }

    fn stall(&self) -> Option<ReplicaStall> {
        let polled = self.0.get()?.borrow();
        polled.stall.clone().or_else(|| polled.stall_if_paused(SystemClock.now()))
    }

    /// The reason why the replica is out of sync with etcd, or `None` if it is in sync.
    pub(super) fn failure(&self) -> Option<String> {
        self.stall().map(|stall| stall.reason().to_owned())
    }

    /// Rejects a request whose response or permission may be out of date.
    pub(crate) fn check(&self, user: &User, request: &RequestInfo) -> Result<(), Status> {
        const REFUSAL: &str = "this replica does not follow the store's changes";
        let Some(stall) = self.stall() else { return Ok(()) };
        if stall.allows(user, request) {
            return Ok(());
        }
        let message = if user.is_in(MASTERS_GROUP) {
            format!("{REFUSAL}: {}", stall.reason())
        } else {
            // Other users do not get the cause, because it names objects and addresses.
            REFUSAL.to_owned()
        };
        Err(registry::errors::outage(message))
    }

    /// Returns when a watch of this user must end, so that its client turns to another replica.
    pub(crate) async fn until_watch_must_end(&self, user: &User) {
        let ends = |polled: &PollResult| {
            polled.stall.as_ref().is_some_and(|stall| !stall.allows_reads_by(user))
        };
        match self.0.get().cloned() {
            Some(mut stalls) => drop(stalls.wait_for(ends).await),
            None => std::future::pending().await,
        }
        tokio::time::sleep(WATCH_GRACE).await;
    }
}

/// Decides from periodic samples when a stall begins and ends.
struct StallDetector {
    stall: Option<ReplicaStall>,
    /// The revision that the caches must reach next, and the time at which the wait for it began.
    awaited: (Revision, Instant),
    current_polls: u32,
}

impl StallDetector {
    fn new(now: Instant) -> Self {
        Self { stall: None, awaited: (Revision::default(), now), current_polls: 0 }
    }

    fn add_sample(
        &mut self,
        failure: Option<ReplicaStall>,
        stored: Revision,
        cached: Revision,
        now: Instant,
    ) {
        let is_current = cached >= self.awaited.0;
        if is_current {
            self.awaited = (stored, now);
        }
        let is_late = now - self.awaited.1 > LAG_MAX;
        let late = || ReplicaStall::Behind(format!("the caches are more than {LAG_MAX:?} behind"));
        match failure.or_else(|| is_late.then(late)) {
            Some(stall) => {
                self.current_polls = 0;
                // `Unreadable` is kept during an outage, because the value still cannot be
                // decrypted.
                if !matches!(self.stall, Some(ReplicaStall::Unreadable(_))) {
                    self.stall = Some(stall);
                }
            }
            None => self.current_polls = self.current_polls.saturating_add(is_current.into()),
        }
        if self.current_polls >= CURRENT_POLLS_MIN {
            self.stall = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_out_of_sync_replica_ends_watches_only_after_the_grace_period() {
        let stall = Some(ReplicaStall::Behind("a".into()));
        let (_sender, polled) = watch::channel(PollResult { stall, at: SystemClock.now() });
        let begin = Instant::now();
        ReplicaSync(polled.into()).until_watch_must_end(&User::new("a")).await;
        assert_eq!(begin.elapsed(), WATCH_GRACE);
    }

    #[test]
    fn a_stall_ends_only_after_the_caches_have_caught_up() {
        let behind = ReplicaStall::Behind("a".into());
        let unreadable = ReplicaStall::Unreadable("b".into());
        let late = ReplicaStall::Behind("the caches are more than 5s behind".into());
        let start = Instant::now();
        let mut detector = StallDetector::new(start);
        for (second, failure, stored, cached, expected) in [
            (0, None, 5, 5, None),
            (0, Some(&behind), 5, 5, Some(&behind)),
            (1, Some(&unreadable), 5, 5, Some(&unreadable)),
            (1, Some(&behind), 5, 5, Some(&unreadable)),
            (2, None, 9, 5, Some(&unreadable)),
            (2, None, 9, 6, Some(&unreadable)),
            (2, None, 9, 8, Some(&unreadable)),
            (2, None, 10, 9, Some(&unreadable)),
            (3, None, 11, 10, None),
            (8, None, 12, 10, None),
            (9, None, 12, 10, Some(&late)),
        ] {
            let now = start + Duration::from_secs(second);
            detector.add_sample(failure.cloned(), Revision(stored), Revision(cached), now);
            assert_eq!(detector.stall.as_ref(), expected, "{second} {stored} {cached}");
        }
    }
}
