//! Logs the server's failovers between members of etcd, at a limited rate.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Failovers are logged at most once per member in this interval. Further failovers are logged when
/// the interval ends, so the last log line always names the member in use.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct FailoverLog {
    unlogged: Mutex<UnloggedFailovers>,
    has_unlogged: Notify,
}

#[derive(Debug, Default)]
struct UnloggedFailovers {
    /// For each member, the cause of the last failover from it, and the number of failovers.
    left: BTreeMap<String, (String, u64)>,
    in_use: String,
}

impl FailoverLog {
    /// Records a failover from the etcd member `left` to the member `in_use`, to be logged later.
    pub(super) fn record_failover(&self, left: String, why: String, in_use: String) {
        let mut unlogged = self.unlogged.lock();
        let (last_cause, times) = unlogged.left.entry(left).or_default();
        *last_cause = why;
        *times += 1;
        unlogged.in_use = in_use;
        self.has_unlogged.notify_one();
    }

    pub(super) async fn log_periodically(&self) {
        self.report_periodically(|member, why, times, now_using| {
            tracing::warn!(member, why, times, now_using, "the server left a member of etcd");
        })
        .await;
    }

    async fn report_periodically(&self, mut report: impl FnMut(&str, &str, u64, &str)) {
        loop {
            self.has_unlogged.notified().await;
            let UnloggedFailovers { left, in_use } = std::mem::take(&mut *self.unlogged.lock());
            left.iter().for_each(|(member, (why, times))| report(member, why, *times, &in_use));
            tokio::time::sleep(LOG_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn failovers_are_logged_once_per_member_and_interval_with_their_count() {
        let failovers = FailoverLog::default();
        let begin = Instant::now();
        let mut lines = Vec::new();
        let logging = failovers.report_periodically(|member, why, times, in_use| {
            lines.push(format!("{:?}: {member} {why} {times} {in_use}", begin.elapsed()));
        });
        let flapping = async {
            for (round, [left, next]) in [["a", "b"], ["b", "a"]].repeat(25).iter().enumerate() {
                failovers.record_failover((*left).into(), format!("cause-{round}"), (*next).into());
                sleep(Duration::from_millis(100)).await;
            }
            sleep(5 * LOG_INTERVAL).await;
        };
        tokio::select! {
            () = logging => {}
            () = flapping => {}
        }
        assert_eq!(lines, ["0ns: a cause-0 1 b", "10s: a cause-48 24 a", "10s: b cause-49 25 a"]);
    }
}
