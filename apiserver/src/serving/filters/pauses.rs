//! The pauses of `--write-response-pause`, which is set under envtest.
//!
//! Many operators' tests win two races on kube-apiserver only because it is slow:
//!
//! - An informer sees a write before the writer's next step. So the response to a write waits.
//! - A test's second write is stored before the controller that saw the first has made its reads.
//!   The first pause alone would give the controller the lead, so a get or list waits too.

use std::sync::{LazyLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::oneshot;

/// The resolution of tokio's timer, which rounds a sleep up by as much.
const TIMER_TICK: Duration = Duration::from_millis(1);
/// The longest pause of a read, which is about what a get takes on kube-apiserver.
const READ_PAUSE_MAX: Duration = Duration::from_millis(1);

/// How long a request with this verb waits before its handler runs.
pub(super) fn before_handler(verb: &str, after_write: Duration) -> Duration {
    if matches!(verb, "get" | "list") { after_write.min(READ_PAUSE_MAX) } else { Duration::ZERO }
}

/// Waits for at least `pause`. A pause that is too short for tokio's timer is timed by a thread.
pub(super) async fn sleep(pause: Duration) {
    if pause.is_zero() {
        return;
    }
    if pause > TIMER_TICK || start_short_pause(pause).await.is_err() {
        tokio::time::sleep(pause).await;
    }
}

/// Returns a receiver that gets a value after `pause`, or an error if no thread could be started.
///
/// One thread ends all short pauses, in the order in which they began. That is also the order of
/// their ends, because a server's short pauses are equally long. The queue holds only the pauses
/// that began within the last [`TIMER_TICK`].
#[expect(clippy::disallowed_methods, reason = "a thread sleeps by the real clock")]
fn start_short_pause(pause: Duration) -> oneshot::Receiver<()> {
    static QUEUE: LazyLock<mpsc::Sender<(Instant, oneshot::Sender<()>)>> = LazyLock::new(|| {
        let (queue, pauses) = mpsc::channel::<(Instant, oneshot::Sender<()>)>();
        let started = thread::Builder::new().name("pauses".to_owned()).spawn(move || {
            for (end, wake) in pauses {
                thread::sleep(end.saturating_duration_since(Instant::now()));
                // The request may have been cancelled.
                let _woken = wake.send(());
            }
        });
        if let Err(error) = started {
            tracing::warn!(%error, "cannot start a thread, so short pauses are rounded up");
        }
        queue
    });

    let (wake, woken) = oneshot::channel();
    drop(QUEUE.send((Instant::now() + pause, wake)));
    woken
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::sync::Arc;
    use std::task::{Context, Wake, Waker};

    use futures_util::future::join_all;
    use parking_lot::Mutex;
    use serde_json::{Value, json};
    use system::shutdown::Shutdown;
    use tokio::time::Instant;

    use super::*;
    use crate::serving::testing::{request, send, start, succeed};

    const SHORT: Duration = Duration::from_micros(300);

    #[test]
    fn only_gets_and_lists_wait_and_never_for_long() {
        for (verb, after_write, expected) in [
            ("get", SHORT, SHORT),
            ("list", SHORT, SHORT),
            ("get", Duration::from_secs(1), Duration::from_millis(1)),
            ("get", Duration::ZERO, Duration::ZERO),
            ("watch", SHORT, Duration::ZERO),
            ("create", SHORT, Duration::ZERO),
        ] {
            assert_eq!(before_handler(verb, after_write), expected, "{verb}, {after_write:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_pause_does_not_use_the_coarse_timer() {
        let start = Instant::now();
        sleep(SHORT).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
    }

    #[test]
    fn short_pauses_need_no_blocking_thread_and_never_end_early() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.max_blocking_threads(1).enable_all().build().unwrap().block_on(async {
            let (_release, released) = oneshot::channel::<()>();
            tokio::task::spawn_blocking(|| released.blocking_recv());

            let pauses = join_all((0..2000).map(|_| async {
                let start = Instant::now();
                sleep(SHORT).await;
                start.elapsed()
            }));
            let lengths = tokio::time::timeout(Duration::from_mins(1), pauses).await.unwrap();
            assert!(lengths.iter().all(|length| *length >= SHORT));
        });
    }

    /// Blocks the thread that wakes it, until the channel's sender is dropped.
    struct BlockingWaker(Mutex<mpsc::Receiver<()>>);

    impl Wake for BlockingWaker {
        fn wake(self: Arc<Self>) {
            let _released = self.0.lock().recv();
        }
    }

    /// No short pause ends until the result is dropped.
    fn hold_short_pauses() -> impl Sized {
        let (release, released) = mpsc::channel();
        let waker = Waker::from(Arc::new(BlockingWaker(Mutex::new(released))));
        loop {
            let mut pause = start_short_pause(TIMER_TICK);
            if Pin::new(&mut pause).poll(&mut Context::from_waker(&waker)).is_pending() {
                return (release, pause);
            }
        }
    }

    #[tokio::test]
    async fn a_get_sees_a_write_that_is_made_during_its_pause() {
        let ready = start("--write-response-pause=20ms", Shutdown::default()).await;
        let hold = hold_short_pauses();

        let get = send(&ready, request("admin", "GET", "/api/v1/nodes/a", &Value::Null));
        let create = async {
            // By the end of the first write's pause, a get without a pause has its 404.
            for name in ["earlier", "a"] {
                let node = json!({"metadata": {"name": name}});
                succeed(&ready, request("admin", "POST", "/api/v1/nodes", &node)).await;
            }
            drop(hold);
        };
        assert_eq!(tokio::join!(get, create).0.status(), 200);
    }
}
