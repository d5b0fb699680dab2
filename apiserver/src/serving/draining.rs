//! Graceful shutdown: rejects new requests and waits for the running ones.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use api::status::Status;
use auth::request_info::RequestInfo;
use axum::body::Body;
use parking_lot::Mutex;
use settings::config::ShutdownFlags;
use system::shutdown::Shutdown;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::connections::in_chunks;
use crate::serving::response::RequestFailure;

/// The `Retry-After` values during shutdown: for the 429 and for the 503.
const RETRY_AFTER_429_SECONDS: u64 = 5;
const RETRY_AFTER_503_SECONDS: u64 = 1;
/// The minimum rate at which watches are closed.
const WATCHES_PER_SECOND_MIN: f64 = 200.0;
/// How long a shutdown waits for large responses whose clients have stopped reading. The whole
/// shutdown must take less than 20 s, or envtest reports that the server did not stop.
const UNREAD_MAX: Duration = Duration::from_secs(10);
/// Probes, metric scrapes and other API servers are served until the listener closes.
const SERVED_PATHS: [&str; 4] = ["/readyz", "/livez", "/healthz", "/metrics"];
const SERVED_AGENT: &str = "kube-apiserver/";

/// Tracks the running requests and the progress of shutdown.
#[derive(Debug)]
pub(crate) struct ShutdownDrain {
    flags: ShutdownFlags,
    shutdown: Shutdown,
    /// The request timeout, which also bounds the wait for running requests.
    request_timeout: Duration,
    running: TaskTracker,
    /// Tracks the large responses that are still being sent. `last_sent` is the last time that any
    /// of them made progress.
    sending: TaskTracker,
    last_sent: Arc<Mutex<Instant>>,
    watches: TaskTracker,
    /// Whether new requests are rejected. This mirrors `shutdown.refusing`, but can be read without
    /// a lock.
    refusing: AtomicBool,
    /// The number of watches that have been scheduled to close.
    closing_watches: AtomicU32,
    /// When the wait for running requests began.
    drain_start: OnceLock<Instant>,
}

/// A token that a request holds while it runs.
pub(crate) type InFlightToken = TaskTrackerToken;

impl ShutdownDrain {
    /// Creates the state with no running requests.
    #[must_use]
    pub(crate) fn new(flags: ShutdownFlags, request_timeout: Duration, shutdown: Shutdown) -> Self {
        Self {
            flags,
            shutdown,
            request_timeout,
            running: TaskTracker::new(),
            sending: TaskTracker::new(),
            last_sent: Arc::new(Mutex::new(Instant::now())),
            watches: TaskTracker::new(),
            refusing: AtomicBool::new(false),
            closing_watches: AtomicU32::new(0),
            drain_start: OnceLock::new(),
        }
    }

    /// Whether shutdown has begun.
    #[must_use]
    pub(crate) fn is_initiated(&self) -> bool {
        self.shutdown.initiated.is_cancelled()
    }

    fn is_refusing(&self) -> bool {
        self.refusing.load(Ordering::SeqCst)
    }

    fn start_refusing_requests(&self) {
        self.refusing.store(true, Ordering::SeqCst);
        self.shutdown.refusing.cancel();
    }

    /// Registers a request. Returns `None` if shutdown does not wait for it.
    ///
    /// # Errors
    ///
    /// 503 or 429, once new requests are rejected.
    pub(crate) fn enter(
        &self,
        info: &RequestInfo,
        user_agent: &str,
    ) -> Result<Option<InFlightToken>, RequestFailure> {
        if self.is_refusing() && !is_served_during_shutdown(info, user_agent) {
            if self.flags.send_retry_after {
                return Err(RequestFailure::Elsewhere {
                    retry_after_seconds: RETRY_AFTER_429_SECONDS,
                });
            }
            if !info.is_long_running() || info.verb == "watch" {
                return Err(RequestFailure::Again {
                    status: Box::new(Status::service_unavailable("apiserver is shutting down")),
                    retry_after_seconds: RETRY_AFTER_503_SECONDS,
                });
            }
        }
        Ok(if info.is_long_running() { None } else { Some(self.running.token()) })
    }

    /// Wraps a large response body, so that a shutdown waits for it while its client keeps reading,
    /// up to the request timeout.
    pub(crate) fn send(&self, body: Body, running: InFlightToken) -> Body {
        let sending = self.sending.token();
        let last_sent = Arc::clone(&self.last_sent);
        *last_sent.lock() = Instant::now();
        drop(running);
        in_chunks(body, move || {
            let _held = &sending;
            *last_sent.lock() = Instant::now();
        })
    }

    /// Registers a watch until the returned token is dropped. `drained` waits for registered
    /// watches for at most `--shutdown-watch-termination-grace-period`, which is 0 by default.
    pub(crate) fn enter_watch(&self) -> InFlightToken {
        self.watches.token()
    }

    /// Waits until the server starts rejecting new requests.
    pub(crate) async fn until_refusing(&self) {
        self.shutdown.refusing.cancelled().await;
    }

    /// How long the calling watch may continue once requests are rejected. Watches close one by
    /// one, so that their clients do not all reconnect to the next server at once.
    pub(crate) fn next_watch_grace(&self) -> Duration {
        let grace = self.flags.watch_grace;
        if grace.is_zero() {
            return Duration::ZERO;
        }
        let before = self.closing_watches.fetch_add(1, Ordering::Relaxed);
        let all = u32::try_from(self.watches.len()).unwrap_or(u32::MAX).max(before);
        let per_second = (f64::from(all) / grace.as_secs_f64()).max(WATCHES_PER_SECOND_MIN);
        Duration::from_secs_f64(f64::from(before) / per_second).min(grace)
    }

    /// Runs the shutdown sequence, from the signal until the listener is closed.
    pub(crate) async fn lead(&self) {
        self.shutdown.initiated.cancelled().await;
        tracing::info!(delay = ?self.flags.delay, "the server was told to end");
        let orderly = async {
            tokio::time::sleep(self.flags.delay).await;
            self.start_refusing_requests();
            if self.flags.send_retry_after {
                self.drained().await;
            }
        };
        // A second signal skips the delay and the drain.
        let _in_order = self.shutdown.immediate.run_until_cancelled(orderly).await;
        self.start_refusing_requests();
        self.shutdown.graceful.cancel();
    }

    /// Waits until running requests and watches finish or time out.
    pub(crate) async fn drained(&self) {
        self.running.close();
        self.sending.close();
        self.watches.close();
        // With `--shutdown-send-retry-after` this is called twice, and both calls share one time
        // limit for the running requests.
        let start = *self.drain_start.get_or_init(Instant::now);
        let requests = timeout(self.request_timeout.saturating_sub(start.elapsed()), async {
            self.running.wait().await;
            self.wait_for_large_responses(start).await;
        });
        let watches = timeout(self.flags.watch_grace, self.watches.wait());
        // A timeout needs no handling here: the listener later closes any connection that is still
        // busy.
        let _in_time = tokio::join!(requests, watches);
    }

    /// Waits until all large responses are sent. Gives up if no client has read any data for
    /// [`UNREAD_MAX`].
    async fn wait_for_large_responses(&self, drain_start: Instant) {
        loop {
            let end = drain_start.max(*self.last_sent.lock()) + UNREAD_MAX;
            if end <= Instant::now() || timeout_at(end, self.sending.wait()).await.is_ok() {
                return;
            }
        }
    }
}

fn is_served_during_shutdown(info: &RequestInfo, user_agent: &str) -> bool {
    user_agent.starts_with(SERVED_AGENT)
        || SERVED_PATHS.iter().any(|path| info.path.starts_with(path))
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    fn draining(flags: ShutdownFlags) -> Arc<ShutdownDrain> {
        Arc::new(ShutdownDrain::new(flags, Duration::from_secs(60), Shutdown::default()))
    }

    fn info(path: &str) -> RequestInfo {
        let (path, query) =
            path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
        RequestInfo::resolve("GET", path, query).unwrap()
    }

    const PODS: &str = "/api/v1/pods";
    const WATCH: &str = "/api/v1/pods?watch=1";

    #[tokio::test(start_paused = true)]
    async fn requests_are_served_normally_during_the_delay() {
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
        assert!(matches!(refused, RequestFailure::Again { status, .. } if status.code == 503));
        assert!(draining.enter(&info(WATCH), "").is_err());
        assert!(draining.enter(&info("/readyz"), "").is_ok());
        assert!(draining.enter(&info(PODS), "kube-apiserver/v1.37.2").is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_twice_for_a_stuck_request_takes_one_request_timeout() {
        let draining = draining(ShutdownFlags::default());
        let _stuck = draining.enter(&info(PODS), "").unwrap();
        let begin = Instant::now();
        draining.drained().await;
        draining.drained().await;
        assert_eq!(begin.elapsed(), Duration::from_secs(60));
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_response_delays_the_shutdown_only_while_it_is_read() {
        const PAUSE: Duration = Duration::from_secs(7);
        for reads in [0, 3] {
            let draining = draining(ShutdownFlags::default());
            let running = draining.enter(&info(PODS), "").unwrap().unwrap();
            let mut body = draining.send(vec![0_u8; 200_000].into(), running);
            let client = async {
                for _ in 0..reads {
                    tokio::time::sleep(PAUSE).await;
                    body.frame().await.unwrap().unwrap();
                }
            };
            let begin = Instant::now();
            tokio::join!(draining.drained(), client);
            assert_eq!(begin.elapsed(), PAUSE * reads + UNREAD_MAX);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_second_signal_skips_the_delay() {
        let delay = Duration::from_secs(3600);
        let draining = draining(ShutdownFlags { delay, ..ShutdownFlags::default() });
        let leading = Arc::clone(&draining);
        let begin = Instant::now();
        let leading = tokio::spawn(async move { leading.lead().await });
        draining.shutdown.initiated.cancel();
        tokio::time::sleep(Duration::from_secs(1)).await;
        draining.shutdown.immediate.cancel();
        leading.await.unwrap();
        assert!(draining.shutdown.graceful.is_cancelled());
        assert!(begin.elapsed() < Duration::from_secs(2));
    }

    #[tokio::test(start_paused = true)]
    async fn with_retry_after_the_server_listens_until_drained() {
        let flags = ShutdownFlags { send_retry_after: true, ..ShutdownFlags::default() };
        let draining = draining(flags);
        let running = draining.enter(&info(PODS), "").unwrap();
        let leading = Arc::clone(&draining);
        let leading = tokio::spawn(async move { leading.lead().await });
        draining.shutdown.initiated.cancel();
        draining.until_refusing().await;
        tokio::time::sleep(Duration::from_secs(30)).await;
        assert!(!draining.shutdown.graceful.is_cancelled());
        assert!(matches!(draining.enter(&info(PODS), ""), Err(RequestFailure::Elsewhere { .. })));
        drop(running);
        leading.await.unwrap();
        assert!(draining.shutdown.graceful.is_cancelled());
    }

    #[tokio::test(start_paused = true)]
    async fn draining_ends_after_the_request_timeout() {
        let draining = draining(ShutdownFlags::default());
        let _running = draining.enter(&info(PODS), "").unwrap();
        let begin = Instant::now();
        draining.drained().await;
        assert_eq!(begin.elapsed(), Duration::from_secs(60));
    }

    #[tokio::test(start_paused = true)]
    async fn watches_end_one_after_the_other_within_their_grace_period() {
        let watch_grace = Duration::from_secs(10);
        let draining = draining(ShutdownFlags { watch_grace, ..ShutdownFlags::default() });
        let watches: Vec<_> = (0..3000).map(|_| draining.enter_watch()).collect();
        let lasting: Vec<_> = watches.iter().map(|_| draining.next_watch_grace()).collect();
        assert!(lasting.is_sorted() && lasting[0] == Duration::ZERO);
        assert!(lasting[2999] > Duration::from_secs(9) && lasting[2999] <= watch_grace);
        let few = grace_of_second_watch(watch_grace);
        assert_eq!(few, Duration::from_millis(5));
    }

    /// How long the second of two open watches may continue once shutdown rejects new requests.
    fn grace_of_second_watch(watch_grace: Duration) -> Duration {
        let draining = draining(ShutdownFlags { watch_grace, ..ShutdownFlags::default() });
        let _watches = [draining.enter_watch(), draining.enter_watch()];
        draining.next_watch_grace();
        draining.next_watch_grace()
    }

    #[test]
    fn without_a_grace_period_watches_end_at_once() {
        assert_eq!(grace_of_second_watch(Duration::ZERO), Duration::ZERO);
    }
}
