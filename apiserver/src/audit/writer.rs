//! The task that writes events to the log.

use std::time::Duration;

use audit::{Event, line};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::destination::Output;
use super::sink::Waiting;
use crate::config::{AuditFormat, AuditLogFlags, AuditMode, BatchFlags};
use crate::metrics::AuditMetrics;

/// How many events are written at once, where requests wait for them.
const AT_ONCE_MAX: usize = 256;
/// The names of those who may fail, in metrics.
const LOG: &str = "log";
const TRUNCATE: &str = "truncate";

/// Writes events, in the order in which they come.
pub(super) struct Writer {
    form: Form,
    output: Option<Box<dyn Output>>,
    batch: Option<BatchFlags>,
    throttle: Option<Throttle>,
    metrics: AuditMetrics,
}

#[derive(Clone)]
struct Form {
    format: AuditFormat,
    event_bytes_max: Option<usize>,
}

impl Writer {
    pub(super) fn new(
        flags: &AuditLogFlags,
        output: Box<dyn Output>,
        metrics: AuditMetrics,
    ) -> Self {
        let batch = match &flags.mode {
            AuditMode::Batch(batch) => Some(batch.clone()),
            AuditMode::Blocking | AuditMode::BlockingStrict => None,
        };
        let throttle = batch.as_ref().and_then(|batch| batch.throttle);
        Self {
            form: Form { format: flags.format, event_bytes_max: flags.event_bytes_max },
            output: Some(output),
            batch,
            throttle: throttle.map(|(per_second, burst)| Throttle::new(per_second, burst)),
            metrics,
        }
    }

    /// Writes until the queue ends, or is told to.
    pub(super) async fn run(
        mut self,
        mut queue: mpsc::Receiver<Waiting>,
        closing: CancellationToken,
    ) {
        let (at_once, wait) = self.batching();
        loop {
            let mut events = Vec::new();
            if closing
                .run_until_cancelled(collect(&mut queue, &mut events, at_once, wait))
                .await
                .is_none()
            {
                // Nothing new comes in; what waits is written without further waiting.
                queue.close();
                while queue.recv_many(&mut events, AT_ONCE_MAX).await > 0 {
                    self.write(std::mem::take(&mut events)).await;
                }
            }
            if events.is_empty() {
                return;
            }
            if let Some(throttle) = &mut self.throttle {
                throttle.wait().await;
            }
            self.write(events).await;
        }
    }

    /// How many events are written together, and how long a batch waits for them.
    fn batching(&self) -> (usize, Duration) {
        match &self.batch {
            Some(batch) if batch.max_size > 1 || batch.throttle.is_some() => {
                (batch.max_size, batch.max_wait)
            }
            Some(_) | None => (AT_ONCE_MAX, Duration::ZERO),
        }
    }

    async fn write(&mut self, events: Vec<Waiting>) {
        let Some(mut output) = self.output.take() else { return };
        let (form, metrics) = (self.form.clone(), self.metrics.clone());
        let written = tokio::task::spawn_blocking(move || {
            for Waiting { event, written, .. } in events {
                let good = form.write(&event, &mut *output, &metrics);
                if let Some(written) = written {
                    // Whoever waited may be gone.
                    let _heard = written.send(good);
                }
            }
            output
        });
        match written.await {
            Ok(output) => self.output = Some(output),
            Err(error) => tracing::error!(%error, "the audit log cannot be written any more"),
        }
    }
}

/// The next events to write together; none when there will be no more.
async fn collect(
    queue: &mut mpsc::Receiver<Waiting>,
    events: &mut Vec<Waiting>,
    at_once: usize,
    wait: Duration,
) {
    if queue.recv_many(events, at_once).await == 0 || wait.is_zero() {
        return;
    }
    let rest = async {
        while events.len() < at_once {
            let room = at_once - events.len();
            if queue.recv_many(events, room).await == 0 {
                return;
            }
        }
    };
    // A batch that is not full by then is written as it is.
    let _full = tokio::time::timeout(wait, rest).await;
}

impl Form {
    /// Writes one event, and says whether that went well.
    fn write(&self, event: &Event, output: &mut dyn Output, metrics: &AuditMetrics) -> bool {
        let event = match self.event_bytes_max.map(|max| line::truncated(event, max)) {
            None => std::borrow::Cow::Borrowed(event),
            Some(Ok(event)) => event,
            Some(Err(line::TooLarge)) => {
                failed(metrics, TRUNCATE, event, "it is too large even without its objects");
                // As in kube-apiserver, nobody is refused for this.
                return true;
            }
        };
        let text = match self.format {
            AuditFormat::Json => line::json(&event),
            AuditFormat::Legacy => line::legacy(&event),
        };
        match output.write(&text) {
            Ok(()) => true,
            Err(error) => {
                failed(metrics, LOG, &event, &error.to_string());
                false
            }
        }
    }
}

fn failed(metrics: &AuditMetrics, plugin: &'static str, event: &Event, why: &str) {
    metrics.failed(plugin, 1);
    tracing::error!(audit_id = event.facts.audit_id, why, "an audit event was not written");
}

/// So many batches a second, and so many at once after a pause.
struct Throttle {
    per_second: f64,
    burst: f64,
    tokens: f64,
    at: Instant,
}

impl Throttle {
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
            tokio::time::sleep(Duration::from_secs_f64(-self.tokens / self.per_second)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_throttle_lets_a_burst_pass_and_then_so_many_a_second() {
        let (mut throttle, begin) = (Throttle::new(10.0, 5), Instant::now());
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
