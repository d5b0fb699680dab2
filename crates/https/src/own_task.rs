//! Runs an outgoing call in a task of its own.
//!
//! A request is not polled while it waits for CPU time, and a response is not polled while its
//! client does not read. An outgoing call inside such a future would stall too, and this server's
//! own delay would use up the call's timeout.

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::error::Elapsed;
use tokio_util::task::AbortOnDropHandle;

/// Runs `call` whether or not the caller is polled. Dropping the returned future cancels it.
pub async fn in_own_task<T: Send + 'static>(call: impl Future<Output = T> + Send + 'static) -> T {
    output_of(tokio::spawn(call)).await
}

/// Waits for a task. Dropping the returned future cancels the task.
pub(crate) async fn output_of<T>(task: JoinHandle<T>) -> T {
    match AbortOnDropHandle::new(task).await.map_err(|error| error.try_into_panic()) {
        Ok(output) => output,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and will drop the caller too. Returning an error could let
        // a request skip a webhook with `failurePolicy: Ignore`.
        Err(Err(_cancelled)) => std::future::pending().await,
    }
}

/// Like [`in_own_task`], with a timeout that starts when the task does.
///
/// # Errors
///
/// If the call takes longer than `limit`.
pub async fn call_within<T: Send + 'static>(
    limit: Duration,
    call: impl Future<Output = T> + Send + 'static,
) -> Result<T, Elapsed> {
    in_own_task(async move { tokio::time::timeout(limit, call).await }).await
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use tokio::sync::oneshot;
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Starts a call that takes `steps` seconds, and does not poll it again for a minute.
    async fn neglected(steps: u32) -> Result<(), Elapsed> {
        let mut call = Box::pin(call_within(3 * SECOND, async move {
            for _ in 0..steps {
                sleep(SECOND).await;
            }
        }));
        assert!(call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        sleep(60 * SECOND).await;
        call.await
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_time_of_the_call_counts() {
        assert!(neglected(2).await.is_ok());
        assert!(neglected(4).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_ends_when_its_caller_leaves() {
        let (held_by_call, released) = oneshot::channel::<()>();
        let call = in_own_task(async move {
            let _held = held_by_call;
            std::future::pending::<()>().await;
        });
        assert!(tokio::time::timeout(SECOND, call).await.is_err());
        assert!(released.await.is_err());
    }
}
