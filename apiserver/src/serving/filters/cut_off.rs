//! Counts a streamed list as terminated in the metrics if it times out or its client disconnects.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::body::Body;
use futures_util::{StreamExt as _, stream};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::telemetry::metrics::{Endpoint, Metrics};

/// Counts a response as terminated, at most once, unless it was marked as complete first.
struct TerminatedResponseCounter {
    metrics: Arc<Metrics>,
    endpoint: Arc<Endpoint>,
    is_settled: AtomicBool,
}

impl TerminatedResponseCounter {
    fn complete(&self) {
        self.is_settled.store(true, Ordering::Relaxed);
    }

    fn cut_off(&self) {
        if !self.is_settled.swap(true, Ordering::Relaxed) {
            self.metrics.requests.cut_off(&self.endpoint);
        }
    }
}

impl Drop for TerminatedResponseCounter {
    fn drop(&mut self) {
        self.cut_off();
    }
}

/// Counts the response as terminated, unless `body` is read to its end before the deadline.
pub(super) fn count_if_terminated(
    body: Body,
    deadline: Option<Instant>,
    metrics: Arc<Metrics>,
    endpoint: Arc<Endpoint>,
) -> Body {
    let counter = Arc::new(TerminatedResponseCounter {
        metrics,
        endpoint,
        is_settled: AtomicBool::new(false),
    });

    // The body is not polled once the client stops reading, so a separate task has to watch the
    // deadline.
    let timer = deadline.map(|deadline| {
        let counter = Arc::downgrade(&counter);
        AbortOnDropHandle::new(tokio::spawn(async move {
            tokio::time::sleep_until(deadline).await;
            if let Some(counter) = counter.upgrade() {
                counter.cut_off();
            }
        }))
    });

    let state = (body.into_data_stream(), counter, timer);
    Body::from_stream(stream::try_unfold(state, |(mut chunks, counter, timer)| async move {
        let chunk = chunks.next().await.transpose()?;
        if chunk.is_none() {
            counter.complete();
        }
        Ok::<_, axum::Error>(chunk.map(|chunk| (chunk, (chunks, counter, timer))))
    }))
}
