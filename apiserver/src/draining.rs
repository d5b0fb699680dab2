//! How the server ends: what is still served, what is refused, and when all was answered.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use api::status::Status;
use auth::request_info::RequestInfo;
use tokio::time::timeout;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::config::ShutdownFlags;
use crate::response::Failure;
use crate::transport::Shutdown;

/// When clients are told to try again, in seconds: elsewhere, or here.
const ELSEWHERE_SECONDS: u64 = 5;
const AGAIN_SECONDS: u64 = 1;
/// How many watches are ended a second, at the least.
const WATCHES_PER_SECOND_MIN: f64 = 200.0;
/// Who is served to the last: probes, scrapes, and other servers.
const SERVED_PATHS: [&str; 4] = ["/readyz", "/livez", "/healthz", "/metrics"];
const SERVED_AGENT: &str = "kube-apiserver/";

/// What is being served, and whether the server is about to end.
#[derive(Debug)]
pub struct Draining {
    flags: ShutdownFlags,
    shutdown: Shutdown,
    /// How long a request may take, and so how long the server waits for those that run.
    request_timeout: Duration,
    running: TaskTracker,
    watches: TaskTracker,
    /// As `shutdown.refusing`, which takes a lock to ask.
    refusing: AtomicBool,
    /// How many watches heard that they are to end.
    told: AtomicU32,
}

/// What a request holds while it is served.
pub type Running = TaskTrackerToken;

impl Draining {
    /// Nothing is being served.
    #[must_use]
    pub fn new(flags: ShutdownFlags, request_timeout: Duration, shutdown: Shutdown) -> Self {
        let (running, watches) = (TaskTracker::new(), TaskTracker::new());
        let (refusing, told) = Default::default();
        Self { flags, shutdown, request_timeout, running, watches, refusing, told }
    }

    /// Whether the server was told to end.
    #[must_use]
    pub fn is_initiated(&self) -> bool {
        self.shutdown.initiated.is_cancelled()
    }

    fn is_refusing(&self) -> bool {
        self.refusing.load(Ordering::SeqCst)
    }

    fn refuse(&self) {
        self.refusing.store(true, Ordering::SeqCst);
        self.shutdown.refusing.cancel();
    }

    /// Takes a request in; `None` for one that nobody waits for.
    ///
    /// # Errors
    ///
    /// 503 or 429, once no more are taken.
    pub fn enter(&self, info: &RequestInfo, user_agent: &str) -> Result<Option<Running>, Failure> {
        if self.is_refusing() && !is_served_to_the_last(info, user_agent) {
            if self.flags.send_retry_after {
                return Err(Failure::Elsewhere { retry_after_seconds: ELSEWHERE_SECONDS });
            }
            if !info.is_long_running() || info.verb == "watch" {
                return Err(Failure::Again {
                    status: Box::new(Status::service_unavailable("apiserver is shutting down")),
                    retry_after_seconds: AGAIN_SECONDS,
                });
            }
        }
        Ok((!info.is_long_running()).then(|| self.running.token()))
    }

    /// Takes a watch in.
    pub(crate) fn enter_watch(&self) -> Running {
        self.watches.token()
    }

    /// Waits until no more requests are taken.
    pub(crate) async fn refuses(&self) {
        self.shutdown.refusing.cancelled().await;
    }

    /// How long a watch may go on after that. They end one after the other, so that their clients
    /// do not all come to the next server at once.
    pub(crate) fn watch_may_last(&self) -> Duration {
        let grace = self.flags.watch_grace;
        if grace.is_zero() {
            return Duration::ZERO;
        }
        let before = self.told.fetch_add(1, Ordering::Relaxed);
        let all = u32::try_from(self.watches.len()).unwrap_or(u32::MAX).max(before);
        let per_second = (f64::from(all) / grace.as_secs_f64()).max(WATCHES_PER_SECOND_MIN);
        Duration::from_secs_f64(f64::from(before) / per_second).min(grace)
    }

    /// Leads from the signal to the end of listening.
    pub async fn lead(&self) {
        self.shutdown.initiated.cancelled().await;
        tracing::info!(delay = ?self.flags.delay, "the server was told to end");
        let orderly = async {
            tokio::time::sleep(self.flags.delay).await;
            self.refuse();
            if self.flags.send_retry_after {
                self.drained().await;
            }
        };
        // Whoever tells the server twice waits for nothing.
        let _in_order = self.shutdown.immediate.run_until_cancelled(orderly).await;
        self.refuse();
        self.shutdown.graceful.cancel();
    }

    /// Waits until what is served was answered, as long as that may take.
    pub async fn drained(&self) {
        self.running.close();
        self.watches.close();
        let requests = timeout(self.request_timeout, self.running.wait());
        let watches = timeout(self.flags.watch_grace, self.watches.wait());
        // What does not end in time is ended by whoever waits here.
        let _in_time = tokio::join!(requests, watches);
    }
}

fn is_served_to_the_last(info: &RequestInfo, user_agent: &str) -> bool {
    user_agent.starts_with(SERVED_AGENT)
        || SERVED_PATHS.iter().any(|path| info.path.starts_with(path))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::time::Instant;

    use super::*;

    fn draining(flags: ShutdownFlags) -> Arc<Draining> {
        Arc::new(Draining::new(flags, Duration::from_secs(60), Shutdown::default()))
    }

    fn info(path: &str) -> RequestInfo {
        let (path, query) = path.split_once('?').map_or((path, None), |(p, q)| (p, Some(q)));
        RequestInfo::resolve("GET", path, query).unwrap()
    }

    const PODS: &str = "/api/v1/pods";
    const WATCH: &str = "/api/v1/pods?watch=1";

    #[tokio::test(start_paused = true)]
    async fn everything_is_served_as_ever_until_the_delay_is_over() {
        let delay = Duration::from_secs(5);
        let draining = draining(ShutdownFlags { delay, ..ShutdownFlags::default() });
        let leading = Arc::clone(&draining);
        let leading = tokio::spawn(async move { leading.lead().await });
        draining.shutdown.initiated.cancel();
        tokio::time::sleep(delay - Duration::from_millis(1)).await;
        assert!(draining.is_initiated() && draining.enter(&info(PODS), "").is_ok());
        assert!(!draining.shutdown.graceful.is_cancelled());
        leading.await.unwrap();
        assert!(draining.shutdown.graceful.is_cancelled());
        let refused = draining.enter(&info(PODS), "").unwrap_err();
        assert!(matches!(refused, Failure::Again { status, .. } if status.code == 503));
        assert!(draining.enter(&info(WATCH), "").is_err());
        assert!(draining.enter(&info("/readyz"), "").is_ok());
        assert!(draining.enter(&info(PODS), "kube-apiserver/v1.37.2").is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn whoever_tells_the_server_twice_waits_for_no_delay() {
        let delay = Duration::from_secs(3600);
        let draining = draining(ShutdownFlags { delay, ..ShutdownFlags::default() });
        let (leading, begin) = (Arc::clone(&draining), Instant::now());
        let leading = tokio::spawn(async move { leading.lead().await });
        draining.shutdown.initiated.cancel();
        tokio::time::sleep(Duration::from_secs(1)).await;
        draining.shutdown.immediate.cancel();
        leading.await.unwrap();
        assert!(draining.shutdown.graceful.is_cancelled());
        assert!(begin.elapsed() < Duration::from_secs(2));
    }

    #[tokio::test(start_paused = true)]
    async fn with_retry_after_the_server_listens_until_all_is_answered() {
        let flags = ShutdownFlags { send_retry_after: true, ..ShutdownFlags::default() };
        let draining = draining(flags);
        let running = draining.enter(&info(PODS), "").unwrap();
        let leading = Arc::clone(&draining);
        let leading = tokio::spawn(async move { leading.lead().await });
        draining.shutdown.initiated.cancel();
        draining.refuses().await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert!(!draining.shutdown.graceful.is_cancelled());
        assert!(matches!(draining.enter(&info(PODS), ""), Err(Failure::Elsewhere { .. })));
        drop(running);
        leading.await.unwrap();
        assert!(draining.shutdown.graceful.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn nobody_is_waited_for_longer_than_a_request_may_take() {
        let draining = draining(ShutdownFlags::default());
        let (_running, begin) = (draining.enter(&info(PODS), "").unwrap(), Instant::now());
        draining.drained().await;
        assert_eq!(begin.elapsed(), Duration::from_secs(60));
    }

    #[tokio::test(start_paused = true)]
    async fn watches_end_one_after_the_other_within_their_grace_period() {
        let watch_grace = Duration::from_secs(10);
        let draining = draining(ShutdownFlags { watch_grace, ..ShutdownFlags::default() });
        let watches: Vec<_> = (0..3000).map(|_| draining.enter_watch()).collect();
        let lasting: Vec<_> = watches.iter().map(|_| draining.watch_may_last()).collect();
        assert!(lasting.is_sorted() && lasting[0] == Duration::ZERO);
        assert!(lasting[2999] > Duration::from_secs(9) && lasting[2999] <= watch_grace);
        let few = draining_few(watch_grace);
        assert_eq!(few, Duration::from_millis(5));
    }

    /// How long the second of two watches lasts.
    fn draining_few(watch_grace: Duration) -> Duration {
        let draining = draining(ShutdownFlags { watch_grace, ..ShutdownFlags::default() });
        let _watches = [draining.enter_watch(), draining.enter_watch()];
        draining.watch_may_last();
        draining.watch_may_last()
    }

    #[test]
    fn without_a_grace_period_watches_end_at_once() {
        assert_eq!(draining_few(Duration::ZERO), Duration::ZERO);
    }
}
