//! The threads that serve connections: one per CPU, up to 8. Each connection is pinned to a thread.
//!
//! In a single multi-threaded runtime, one thread polls all sockets and wakes the others, and a
//! connection's memory moves between CPUs. That overhead is a sixth of a small request's time. The
//! drawback of pinning is that a busy thread delays all of its connections, so long-running work
//! must be offloaded: see `serving::cpu`.
//!
//! In cluster mode, a new connection runs on the runtime that watches etcd if fewer than 32 are
//! open, so that a request to an otherwise idle server does not have to wake another thread.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tuning::Tunable;

/// The most connection threads. More would only cost memory.
const WORKERS_MAX: usize = 8;
/// How many connections stay on the caller's runtime in cluster mode. A cluster with a few nodes
/// opens fewer.
const FEW_CONNECTIONS: Tunable = Tunable::new(32);
/// How long a thread that has done blocking work waits for more before it ends. The allocator keeps
/// several megabytes for each thread that has handled large objects. tokio uses its idle threads in
/// turn, so with a longer wait none of them would end under load. With a shorter one, a single
/// client would start a thread for each large write.
pub(crate) const SPARE_THREAD_IDLE_MAX: Duration = Duration::from_millis(20);

/// The threads that serve connections. They run until the last clone is dropped. The default value
/// has no threads, and serves connections on the caller's runtime.
#[derive(Clone, Default)]
pub(crate) struct ConnectionThreads {
    threads: Arc<[ConnectionThread]>,
    /// While fewer connections than this are open, new connections are served on the caller's
    /// runtime.
    min_connections: usize,
}

struct ConnectionThread(Option<Runtime>);

impl ConnectionThreads {
    /// Starts one worker per CPU, up to a fixed maximum.
    ///
    /// # Errors
    ///
    /// The OS error.
    pub(crate) fn start() -> io::Result<Self> {
        Self::with_thread_count(
            std::thread::available_parallelism().map_or(1, usize::from).min(WORKERS_MAX),
        )
    }

    fn with_thread_count(count: usize) -> io::Result<Self> {
        // Only the multi-threaded flavor can hand its tasks to another thread during blocking work.
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("connections").enable_all();
        builder.thread_keep_alive(SPARE_THREAD_IDLE_MAX);
        let workers = (0..count).map(|_| Ok(ConnectionThread(Some(builder.build()?))));
        Ok(Self { threads: workers.collect::<io::Result<_>>()?, min_connections: 0 })
    }

    /// Serves new connections on the caller's runtime while only a few are open. That runtime also
    /// talks to etcd and updates the caches, so under light load a request wakes no other thread.
    pub(crate) fn keep_first_connections_local(self) -> Self {
        Self { min_connections: FEW_CONNECTIONS.get(), ..self }
    }

    /// The runtime for a new connection: the worker with the fewest connections and streams. It is
    /// the caller's runtime if there are no workers, or fewer than `min_connections` are open.
    pub(super) fn choose(&self, open_connections: usize) -> Handle {
        if open_connections < self.min_connections {
            return Handle::current();
        }
        let least = self.handles().min_by_key(|runtime| runtime.metrics().num_alive_tasks());
        least.map_or_else(Handle::current, Handle::clone)
    }

    pub(crate) fn handles(&self) -> impl Iterator<Item = &Handle> {
        self.threads.iter().filter_map(|worker| worker.0.as_ref()).map(Runtime::handle)
    }
}

impl Drop for ConnectionThread {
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
        let workers = ConnectionThreads::with_thread_count(3).unwrap();
        let counts = [(); 6].map(|()| {
            let worker = workers.choose(0);
            worker.spawn(pending::<()>());
            worker.metrics().num_alive_tasks()
        });
        assert_eq!(counts, [1, 1, 1, 2, 2, 2]);
    }

    #[tokio::test]
    async fn few_connections_can_stay_on_the_callers_runtime() {
        let workers =
            ConnectionThreads::with_thread_count(2).unwrap().keep_first_connections_local();
        let stays = |open| workers.choose(open).id() == Handle::current().id();
        assert_eq!(
            [0, FEW_CONNECTIONS.get() - 1, FEW_CONNECTIONS.get()].map(stays),
            [true, true, false]
        );
    }

    #[tokio::test]
    async fn tasks_end_with_their_workers() {
        let task =
            ConnectionThreads::with_thread_count(1).unwrap().choose(0).spawn(pending::<()>());
        assert!(task.await.unwrap_err().is_cancelled());
    }
}
