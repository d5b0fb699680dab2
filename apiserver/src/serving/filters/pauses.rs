//! The pauses of `--write-response-pause`, which is set under envtest.
//!
//! Many operators' tests win two races on kube-apiserver only because it is slow:
//!
//! - An informer sees a write before the writer's next step. So the response to a write waits.
//! - A test's second write is stored before the controller that saw the first has made its reads.
//!   The first pause alone would give the controller the lead, so a get or list waits too.

use std::time::Duration;

/// The resolution of tokio's timer, which rounds a sleep up by as much.
const TIMER_TICK: Duration = Duration::from_millis(1);
/// The longest pause of a read, which is about what a get takes on kube-apiserver.
const READ_PAUSE_MAX: Duration = Duration::from_millis(1);

/// How long a request with this verb waits before its handler runs.
pub(super) fn before_handler(verb: &str, after_write: Duration) -> Duration {
    if matches!(verb, "get" | "list") { after_write.min(READ_PAUSE_MAX) } else { Duration::ZERO }
}

/// Sleeps on a blocking thread if tokio's timer is too coarse for the pause.
pub(super) async fn sleep(pause: Duration) {
    if pause > TIMER_TICK {
        tokio::time::sleep(pause).await;
    } else if !pause.is_zero() {
        // This fails only while the runtime shuts down.
        let _slept = tokio::task::spawn_blocking(move || std::thread::sleep(pause)).await;
    }
}

#[cfg(test)]
mod tests {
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
    fn a_get_sees_a_write_that_is_made_during_its_pause() {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.max_blocking_threads(1).enable_all().build().unwrap().block_on(async {
            let ready = start("--write-response-pause=20ms", Shutdown::default()).await;

            // The pause of the get cannot end while this task has the only blocking thread.
            let (release, released) = tokio::sync::oneshot::channel::<()>();
            tokio::task::spawn_blocking(|| released.blocking_recv());

            let get = send(&ready, request("admin", "GET", "/api/v1/nodes/a", &Value::Null));
            let create = async {
                // By the end of the first write's pause, a get without a pause has its 404.
                for name in ["earlier", "a"] {
                    let node = json!({"metadata": {"name": name}});
                    succeed(&ready, request("admin", "POST", "/api/v1/nodes", &node)).await;
                }
                drop(release);
            };
            assert_eq!(tokio::join!(get, create).0.status(), 200);
        });
    }
}
