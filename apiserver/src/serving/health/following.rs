//! Detects when this replica is out of sync with the shared etcd (a *stall*), and decides which
//! requests it may still serve then.
//!
//! Roles, bindings, service accounts and bootstrap tokens are read from the caches. So a replica
//! that misses changes could grant access that has been revoked through another replica.
//!
//! During a stall, unknown credentials get 503 instead of 401, because their service account may be
//! new. A replica that lacks an encryption key serves no objects, even to `system:masters`, and
//! serves metrics only to `system:masters`.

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
/// The time between status polls while the replica is out of sync or its caches are catching up.
const STALLED_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a watch stays open after the replica falls out of sync. If etcd was restored from a
/// backup, this gives the cache time to end the watch with a 410 instead.
const WATCH_GRACE: Duration = Duration::from_millis(100);
/// How long the watch caches may lag behind the storage backend before the replica counts as out of
/// sync.
const LAG_MAX: Duration = Duration::from_secs(5);
/// The number of successful polls after which the replica counts as in sync again. The first reads
/// etcd's revision, the second confirms that the caches have reached it, and the third gives the
/// authorizers time to apply the changes.
const POLLS_TO_RECOVER: u32 = 3;
/// The paths, with their subpaths, that are served even while the replica is out of sync. They
/// return no stored objects, and load balancers need them.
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
    /// Returns the failure that the storage backend reports, if any. `raw` is the same backend
    /// below the encryption layer, so a failure that only `backend` reports is a decryption
    /// failure.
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

    /// Whether `user` may still access objects. Only `system:masters` may, because its permissions
    /// do not depend on cached RBAC objects. Nobody may after a decryption failure.
    fn allows_object_access(&self, user: &User) -> bool {
        matches!(self, Self::Behind(_)) && user.is_in(MASTERS_GROUP)
    }

    fn allows(&self, user: &User, request: &RequestInfo) -> bool {
        if request.is_resource_request {
            return self.allows_object_access(user)
                && !REVIEW_GROUPS.contains(&&*request.api_group);
        }
        let root = request.path.split('/').nth(1).unwrap_or_default();
        // Metrics stay available, so that monitoring can see the etcd outage. They contain no
        // object data.
        let is_scrape_in_outage = root == "metrics" && matches!(self, Self::Behind(_));
        user.is_in(MASTERS_GROUP) || ALWAYS_SERVED.contains(&root) || is_scrape_in_outage
    }
}

/// The result of the last poll.
#[derive(Debug)]
struct PollResult {
    stall: Option<ReplicaStall>,
    at: PollTime,
}

/// A time by both clocks. The monotonic clock stops while the machine is suspended, and the wall
/// clock can step back.
#[derive(Debug, Clone, Copy)]
struct PollTime {
    monotonic: Instant,
    wall: SystemTime,
}

impl PollTime {
    fn now() -> Self {
        Self { monotonic: Instant::now(), wall: SystemClock.now() }
    }
}

impl PollResult {
    /// Reports the replica as out of sync if the last poll was more than `LAG_MAX` ago. The process
    /// was then probably suspended, and may have missed changes without seeing an error.
    fn stall_if_paused(&self, now: PollTime) -> Option<ReplicaStall> {
        let was_paused = now.monotonic - self.at.monotonic > LAG_MAX
            || now.wall.duration_since(self.at.wall).is_ok_and(|gap| gap > LAG_MAX);
        was_paused
            .then(|| ReplicaStall::Behind(format!("it was paused for about {LAG_MAX:?} or longer")))
    }
}

/// Tracks whether this replica is in sync with etcd. With a backend that is not shared between
/// replicas, it always is.
#[derive(Debug, Default)]
pub(crate) struct ReplicaSync(OnceLock<watch::Receiver<PollResult>>);

impl ReplicaSync {
    /// Spawns a task that polls a shared backend's status until the backend or `sample_store` is
    /// dropped. That store can belong to any resource: it is used only to read the revision that
    /// the watch caches have reached.
    pub(crate) fn observe(
        &self,
        raw: &Arc<dyn Backend>,
        backend: &Arc<dyn Backend>,
        sample_store: Weak<ObjectStore>,
    ) {
        let (sender, receiver) = watch::channel(PollResult { stall: None, at: PollTime::now() });
        if !backend.is_shared() || self.0.set(receiver).is_err() {
            return;
        }

        let raw = Arc::downgrade(raw);
        let backend = Arc::downgrade(backend);
        let look = move || {
            let raw = raw.upgrade()?;
            let backend = backend.upgrade()?;
            let sample_store = sample_store.upgrade()?;
            let failure = ReplicaStall::of(&*raw, &*backend);
            let stored = backend.status().revision;
            let cached = sample_store.cache.progress();
            Some((failure, stored, cached, raw, backend.failing()))
        };

        tokio::spawn(async move {
            let mut detector = StallDetector::new(Instant::now());
            while let Some((failure, stored, cached, raw, failing)) = look() {
                let now = PollTime::now();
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
        polled.stall.clone().or_else(|| polled.stall_if_paused(PollTime::now()))
    }

    /// The reason why the replica is out of sync with etcd, or `None` if it is in sync.
    pub(super) fn failure(&self) -> Option<String> {
        self.stall().map(|stall| stall.reason().to_owned())
    }

    /// Rejects the request if this replica is out of sync with etcd and could serve or authorize it
    /// from stale data.
    pub(crate) fn check(&self, user: &User, request: &RequestInfo) -> Result<(), Status> {
        const REFUSAL: &str = "this replica does not follow the store's changes";
        let Some(stall) = self.stall() else { return Ok(()) };
        if stall.allows(user, request) {
            return Ok(());
        }
        let message = if user.is_in(MASTERS_GROUP) {
            format!("{REFUSAL}: {}", stall.reason())
        } else {
            // Hide the cause from other users, because it can contain object names and addresses.
            REFUSAL.to_owned()
        };
        Err(registry::errors::outage(message))
    }

    /// Waits until the replica is out of sync and may no longer serve this user's watches. The
    /// caller then ends the watch, so that the client reconnects to another replica.
    pub(crate) async fn until_watch_must_end(&self, user: &User) {
        let ends = |polled: &PollResult| {
            polled.stall.as_ref().is_some_and(|stall| !stall.allows_object_access(user))
        };
        match self.0.get().cloned() {
            Some(mut stalls) => drop(stalls.wait_for(ends).await),
            None => std::future::pending().await,
        }
        tokio::time::sleep(WATCH_GRACE).await;
    }
}

/// Decides from periodic samples whether the replica is in sync with etcd.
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

        if self.current_polls >= POLLS_TO_RECOVER {
            self.stall = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;
    use serde_json::{Value, json};
    use system::shutdown::Shutdown;

    use super::*;
    use crate::serving::testing;

    #[tokio::test(start_paused = true)]
    async fn an_out_of_sync_replica_decides_nothing_from_its_caches_and_tells_only_masters_why() {
        const CAUSE: &str = "the name of a Secret";
        const OBJECTS: &str = "/api/v1/secrets";
        const REVIEWS: &str = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
        let ready = testing::start("", Shutdown::default()).await;
        let (sender, polled) = watch::channel(PollResult { stall: None, at: PollTime::now() });
        ready.server.health.following.0.set(polled).unwrap();
        let stalls = [
            None,
            Some(ReplicaStall::Behind(CAUSE.into())),
            Some(ReplicaStall::Unreadable(CAUSE.into())),
        ];

        // Only `admin` is in `system:masters`. The status codes are in the order of `stalls`.
        for (token, method, path, codes) in [
            ("admin", "GET", OBJECTS, [200, 200, 503]),
            ("admin", "POST", REVIEWS, [201, 503, 503]),
            ("admin", "GET", "/api", [200, 200, 200]),
            ("admin", "GET", "/metrics", [200, 200, 200]),
            ("user", "GET", OBJECTS, [200, 503, 503]),
            ("user", "GET", "/api", [200, 503, 503]),
            ("user", "GET", "/metrics", [200, 200, 503]),
            ("user", "GET", "/livez/ping", [200, 200, 200]),
            ("unknown", "GET", OBJECTS, [401, 503, 503]),
        ] {
            let body = if method == "POST" { json!({}) } else { Value::Null };
            for (stall, code) in stalls.iter().zip(codes) {
                // The poll's wall time is set in the future, so that a slow test machine does not
                // look like a suspended one.
                let at = PollTime { wall: SystemClock.now() + 1000 * LAG_MAX, ..PollTime::now() };
                sender.send_replace(PollResult { stall: stall.clone(), at });

                let request = testing::request(token, method, path, &body);
                let (head, text) = testing::send(&ready, request).await.into_parts();
                let text = text.collect().await.unwrap().to_bytes();
                let has_cause = String::from_utf8_lossy(&text).contains(CAUSE);
                assert_eq!(
                    (head.status.as_u16(), has_cause),
                    (code, code == 503 && token == "admin"),
                    "{token} {path} {stall:?}"
                );
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_out_of_sync_replica_ends_watches_only_after_the_grace_period() {
        let stall = Some(ReplicaStall::Behind("a".into()));
        let (_sender, polled) = watch::channel(PollResult { stall, at: PollTime::now() });
        let begin = Instant::now();
        ReplicaSync(polled.into()).until_watch_must_end(&User::new("a")).await;
        assert_eq!(begin.elapsed(), WATCH_GRACE);
    }

    #[test]
    fn a_replica_is_in_sync_again_only_after_its_caches_catch_up() {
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

    #[test]
    fn a_pause_is_noticed_by_either_clock() {
        let at = PollTime::now();
        let long = 2 * LAG_MAX;
        for (monotonic, wall, is_stalled) in [
            (at.monotonic, at.wall - long, false),
            (at.monotonic, at.wall + long, true),
            (at.monotonic + long, at.wall - long, true),
        ] {
            let stall =
                PollResult { stall: None, at }.stall_if_paused(PollTime { monotonic, wall });
            assert_eq!(stall.is_some(), is_stalled, "{monotonic:?} {wall:?}");
        }
    }
}
