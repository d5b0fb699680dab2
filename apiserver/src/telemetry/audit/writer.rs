//! The task that takes events from a queue in batches, and hands them to the log or the webhook.

use std::time::Duration;

use settings::config::AuditMode;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tuning::Tunable;

use super::encoding::AuditEncoding;
use super::sink::QueuedEvent;
use crate::telemetry::metrics::AuditMetrics;

/// The batch size in the blocking modes. In batch mode, the log also uses it if the flags ask for
/// neither a batch size above 1 nor throttling.
pub(super) const DEFAULT_BATCH_SIZE: Tunable = Tunable::new(256);
/// Once a batch has this many bytes, it is written without waiting for more events, because the
/// queue may have no space for them.
const FULL_BATCH_BYTES: usize = 8 << 20;

/// An audit backend: the log or the webhook.
pub(super) trait AuditBackend: Send + 'static {
    fn encoding(&self) -> AuditEncoding;

    /// The maximum number of events in one write.
    fn batch_size(&self, mode: &AuditMode) -> usize;

    /// Writes events, possibly in the background, and calls [`QueuedEvent::report_result`] on each.
    fn write(&mut self, events: Vec<QueuedEvent>) -> impl Future<Output = ()> + Send;

    /// Waits for the background writes.
    fn finish(self) -> impl Future<Output = ()> + Send;
}

/// Writes batches until the queue is closed. Once `closing` is cancelled, it closes the queue and
/// drains it without batching delays or throttling.
pub(super) async fn run(
    mode: AuditMode,
    mut backend: impl AuditBackend,
    mut queue: mpsc::Receiver<QueuedEvent>,
    closing: CancellationToken,
) {
    let at_once = backend.batch_size(&mode);
    let (wait, mut throttle) = match mode {
        AuditMode::Batch(batch) => {
            let wait = if batch.max_size > 1 { batch.max_wait } else { Duration::ZERO };
            (wait, batch.throttle.map(|(per_second, burst)| BatchThrottle::new(per_second, burst)))
        }
        AuditMode::Blocking | AuditMode::BlockingStrict => (Duration::ZERO, None),
    };

    loop {
        let mut events = Vec::new();
        let next = async {
            collect_batch(&mut queue, &mut events, at_once, wait).await;
            if let Some(throttle) = &mut throttle {
                throttle.wait().await;
            }
        };
        if closing.run_until_cancelled(next).await.is_none() {
            queue.close();
            let room = at_once - events.len();
            queue.recv_many(&mut events, room).await;
        }

        if events.is_empty() {
            return backend.finish().await;
        }
        backend.write(events).await;
    }
}

/// Collects the next batch into `events`, which stays empty if the queue is closed and drained.
async fn collect_batch(
    queue: &mut mpsc::Receiver<QueuedEvent>,
    events: &mut Vec<QueuedEvent>,
    at_once: usize,
    wait: Duration,
) {
    if queue.recv_many(events, at_once).await == 0 || wait.is_zero() {
        return;
    }
    let rest = async {
        let mut bytes: usize = events.iter().map(|waiting| waiting.line.text.len()).sum();
        while events.len() < at_once && bytes < FULL_BATCH_BYTES {
            let Some(next) = queue.recv().await else { return };
            bytes += next.line.text.len();
            events.push(next);
        }
    };
    // After the timeout a partial batch is written.
    let _full = tokio::time::timeout(wait, rest).await;
}

/// Counts and logs an audit event that could not be written.
pub(super) fn failed(metrics: &AuditMetrics, plugin: &'static str, audit_id: &str, why: &str) {
    metrics.failed(plugin, 1);
    tracing::error!(audit_id, why, "an audit event was not written");
}

/// A token bucket that limits the rate of batches.
struct BatchThrottle {
    per_second: f64,
    burst: f64,
    tokens: f64,
    at: Instant,
}

impl BatchThrottle {
    fn new(per_second: f64, burst: u32) -> Self {
        let burst = f64::from(burst);
        Self { per_second, burst, tokens: burst, at: Instant::now() }
    }

    async fn wait(&mut self) {
        let now = Instant::now();
        let earned = now.duration_since(self.at).as_secs_f64() * self.per_second;
        self.tokens = (self.tokens + earned).min(self.burst) - 1.0;
        self.at = now;
        if self.tokens < 0.0 {
            let pause = Duration::try_from_secs_f64(-self.tokens / self.per_second);
            tokio::time::sleep(pause.unwrap_or(Duration::MAX)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_throttle_allows_a_burst_and_then_limits_the_rate() {
        let mut throttle = BatchThrottle::new(10.0, 5);
        let begin = Instant::now();
        for _ in 0..5 {
            throttle.wait().await;
        }
        assert_eq!(begin.elapsed(), Duration::ZERO);
        for _ in 0..10 {
            throttle.wait().await;
        }
        let took = begin.elapsed();
        assert!((Duration::from_millis(900)..Duration::from_millis(1100)).contains(&took));
    }
}
