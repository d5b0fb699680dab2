//! Counts the controllers' tasks, so that the server can wait for their end.
//!
//! The signal to stop ends a task only at its next await. If the runtime were dropped before that,
//! the store would close under the task, which would log a failed write.

use std::time::Duration;

use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TrackedFuture;

/// The longest wait for the tasks to end. Only a task in the middle of a long computation needs
/// more than a moment.
const END_MAX: Duration = Duration::from_secs(1);

/// The tasks of one server's controllers that have not ended.
#[derive(Clone, Default)]
pub struct RunningTasks(TaskTracker);

impl RunningTasks {
    /// Counts `task` until it is dropped. Something else must end it when the server stops.
    pub(crate) fn count<F: Future>(&self, task: F) -> TrackedFuture<F> {
        self.0.track_future(task)
    }

    /// Waits up to `END_MAX` for the end of the tasks, which must have been told to stop.
    pub async fn ended(&self) {
        self.0.close();
        let _in_time = tokio::time::timeout(END_MAX, self.0.wait()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;

    use registry::testing::TestCluster;
    use tokio::time::Instant;

    use super::*;
    use crate::{Client, Controller};

    #[tokio::test(start_paused = true)]
    async fn waiting_controllers_have_ended_without_a_delay() {
        let client = Client::for_test(TestCluster::start().await.registry.into());
        let held = Arc::new(());
        for client in [client.clone(), client.child().of_controller(Controller::Namespace)] {
            let held = Arc::clone(&held);
            client.spawn(async move {
                let _held = held;
                pending::<()>().await;
            });
        }
        tokio::task::yield_now().await;

        let start = Instant::now();
        client.stop.cancel();
        client.tasks.ended().await;
        assert_eq!((Arc::strong_count(&held), start.elapsed()), (1, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_does_not_end_cannot_keep_the_server_from_stopping() {
        let tasks = RunningTasks::default();
        let _stuck = tasks.count(pending::<()>());
        let start = Instant::now();
        tasks.ended().await;
        assert_eq!(start.elapsed(), END_MAX);
    }
}
