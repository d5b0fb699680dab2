//! The threads that serve connections: one per CPU, with each connection pinned to one thread.
//!
//! In a single multi-threaded runtime, one thread polls all sockets and wakes the others, and a
//! connection's memory moves between CPUs: a sixth of the time of a small request. The cost is that
//! a busy thread's tasks wait, unless it declares blocking work through [`registry::blocking`].

use std::io;
use std::sync::Arc;

use tokio::runtime::{Builder, Handle, Runtime};

/// More would only cost memory.
const WORKERS_MAX: usize = 8;

/// Threads that run until the last clone is dropped. The default is none: the caller's runtime.
#[derive(Clone, Default)]
pub struct Workers(Arc<[Worker]>);

struct Worker(Option<Runtime>);

impl Workers {
    /// Starts one worker per CPU, up to a fixed maximum.
    ///
    /// # Errors
    ///
    /// The OS error.
    pub fn start() -> io::Result<Self> {
        Self::of(std::thread::available_parallelism().map_or(1, usize::from).min(WORKERS_MAX))
    }

    fn of(count: usize) -> io::Result<Self> {
        // Only the multi-threaded flavor can hand its tasks to another thread during blocking work.
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("connections").enable_all();
        let workers = (0..count).map(|_| Ok(Worker(Some(builder.build()?))));
        workers.collect::<io::Result<_>>().map(Self)
    }

    /// The worker with the fewest connections and streams.
    pub(super) fn least_busy(&self) -> Handle {
        let least = self.handles().min_by_key(|runtime| runtime.metrics().num_alive_tasks());
        least.map_or_else(Handle::current, Handle::clone)
    }

    pub(crate) fn handles(&self) -> impl Iterator<Item = &Handle> {
        self.0.iter().filter_map(|worker| worker.0.as_ref()).map(Runtime::handle)
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Dropping a runtime blocks on its threads, which is not allowed inside a task.
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn connections_are_spread_evenly() {
        let workers = Workers::of(3).unwrap();
        let counts = [(); 6].map(|()| {
            let worker = workers.least_busy();
            worker.spawn(pending::<()>());
            worker.metrics().num_alive_tasks()
        });
        assert_eq!(counts, [1, 1, 1, 2, 2, 2]);
    }

    #[tokio::test]
    async fn tasks_end_with_their_workers() {
        let task = Workers::of(1).unwrap().least_busy().spawn(pending::<()>());
        assert!(task.await.unwrap_err().is_cancelled());
    }
}
