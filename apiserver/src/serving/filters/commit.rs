//! Lets a write finish its commit even if the request times out or the client disconnects.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

use crate::serving::request::RequestContext;

/// How long a write may keep running after its request was cancelled. After that the write is
/// aborted, and controllers clean up any quota or ClusterIP that it had reserved.
const BACKGROUND_COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Owns a running write handler. If the guard is dropped while the write is committing, it moves
/// the handler to a background task.
struct CommitGuard<T: 'static> {
    /// `None` once the handler has ended.
    handler: Option<BoxFuture<'static, T>>,
    record: Arc<RequestContext>,
}

/// Runs a write handler. If the request ends while the write is committing, for example while it
/// holds quota or a ClusterIP, a background task finishes the commit, so that nothing leaks.
pub(super) async fn run_with_commit_guard<T: 'static>(
    record: Arc<RequestContext>,
    handler: BoxFuture<'static, T>,
) -> T {
    let mut guard = CommitGuard { handler: Some(handler), record };
    poll_fn(|context| {
        // The handler is taken out during the poll, so that `drop` does not resume it after a
        // panic.
        let Some(mut handler) = guard.handler.take() else { return Poll::Pending };
        let polled = handler.as_mut().poll(context);
        if polled.is_pending() {
            guard.handler = Some(handler);
        }
        polled
    })
    .await
}

impl<T> Drop for CommitGuard<T> {
    fn drop(&mut self) {
        if !self.record.is_committing() {
            return;
        }
        let Some(mut handler) = self.handler.take() else { return };
        let Ok(runtime) = Handle::try_current() else { return };
        // The background task keeps the request's seats, so that flow control also limits the
        // writes whose requests were cancelled.
        let seats = self.record.take_seats();
        let record = Arc::clone(&self.record);
        // The handler runs only until its commit is over, because nobody reads its response.
        let committed = poll_fn(move |context| {
            let is_pending = handler.as_mut().poll(context).is_pending();
            if is_pending && record.is_committing() { Poll::Pending } else { Poll::Ready(()) }
        });
        runtime.spawn(async move {
            let _in_time = tokio::time::timeout(BACKGROUND_COMMIT_TIMEOUT, committed).await;
            drop(seats);
        });
    }
}
