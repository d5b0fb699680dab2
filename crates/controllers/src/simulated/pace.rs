//! Keeps a plan from creating pods faster than the scheduler and the kubelets start them.
//!
//! Pods that pile up drop out of the CPU caches, and have to be parsed again for each step.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// The total time that one plan may wait. It is limited, because the plan becomes outdated
/// meanwhile, and its earlier pods may be stuck at a webhook.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Makes a plan wait while too many pods of its workload are still starting. The default value
/// never waits.
#[derive(Default)]
pub(super) struct Pace {
    has_room: Option<watch::Receiver<bool>>,
    waited: Duration,
}

impl Pace {
    pub(super) const fn new(has_room: watch::Receiver<bool>) -> Self {
        Self { has_room: Some(has_room), waited: Duration::ZERO }
    }

    pub(super) async fn wait_for_room(&mut self) {
        let Some(has_room) = &mut self.has_room else { return };
        let begin = Instant::now();
        let left = WAIT_MAX.saturating_sub(self.waited);
        if timeout(left, has_room.wait_for(|has_room| *has_room)).await.is_err() {
            self.has_room = None;
        }
        self.waited += begin.elapsed();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_waits_of_a_plan_share_one_limit() {
        let (sender, has_room) = watch::channel(false);
        let mut pace = Pace::new(has_room);
        let begin = Instant::now();
        let slow_pod = async {
            tokio::time::sleep(WAIT_MAX / 2).await;
            sender.send_replace(true);
        };
        tokio::join!(pace.wait_for_room(), slow_pod);
        assert_eq!(begin.elapsed(), WAIT_MAX / 2);

        sender.send_replace(false);
        pace.wait_for_room().await;
        pace.wait_for_room().await;
        assert_eq!(begin.elapsed(), WAIT_MAX);
    }
}
