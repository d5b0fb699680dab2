//! Runs CPU-bound work, such as compiling expressions, without stalling other async tasks.

use tokio::sync::Semaphore;

use crate::work;

/// Runs `work` on this thread. If `is_long`, tokio first moves the thread's other tasks to another
/// thread. On a machine with two cores they would otherwise wait, for example while a large list is
/// encoded.
pub fn run<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    tasks::run_blocking(is_long, work)
}

/// Evaluates admission expressions, which can take seconds and a lot of memory even for a small
/// object. To limit concurrency, a request first waits for a CPU time slice (see `work.rs`).
/// Callers outside a request share a semaphore with two permits instead.
pub async fn evaluate<T>(expressions: impl FnOnce() -> T) -> T {
    work::wait_for_cpu_slice().await;
    if work::has_cpu_slice() {
        return expressions();
    }
    static PERMITS: Semaphore = Semaphore::const_new(2);
    let _permit = PERMITS.acquire().await;
    run(true, expressions)
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_work_does_not_block_other_tasks() {
        let worked = tokio::spawn(async {
            let (sender, other) = oneshot::channel();
            let other_task = tokio::spawn(async move { sender.send(7) });
            // Blocks the only worker thread, which the other task needs.
            let received = run(true, || other.blocking_recv());
            (received, other_task.await.unwrap())
        });
        assert_eq!(worked.await.unwrap(), (Ok(7), Ok(())));
    }

    #[tokio::test]
    async fn work_runs_on_a_current_thread_runtime() {
        assert_eq!(run(true, || 1) + run(false, || 2), 3);
    }

    #[test]
    fn work_runs_outside_a_runtime() {
        assert_eq!(run(true, || 1), 1);
    }
}
