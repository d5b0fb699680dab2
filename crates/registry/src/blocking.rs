//! Work that keeps a processor busy for long, such as to write thousands of objects in another form.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::Semaphore;

/// From how many bytes of JSON on it is long: some milliseconds' worth.
pub const LONG_BYTES_MIN: usize = 256 * 1024;
/// From how many objects on it is long.
pub const LONG_OBJECTS_MIN: usize = 200;

/// Does some work here and now. If it is long, other tasks of this thread go on elsewhere meanwhile:
/// the others of two cores must not wait until a list is written.
pub fn run<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    let threads = || Handle::try_current().map(|handle| handle.runtime_flavor());
    match is_long.then(threads) {
        Some(Ok(RuntimeFlavor::MultiThread)) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Evaluates expressions of admission, which may take seconds and much memory however small the
/// object is: two at a time.
pub async fn evaluate<T>(expressions: impl FnOnce() -> T) -> T {
    // Not those of `drive`: a driven future that was given one could not get another to go on.
    static TURNS: Semaphore = Semaphore::const_new(2);
    let _turn = TURNS.acquire().await;
    run(true, expressions)
}

/// Awaits a future of which any step may be long, such as the write of a large object. Only two take
/// a step at a time, since each may need a hundred times its object in memory for that long.
pub async fn drive<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    static TURNS: Semaphore = Semaphore::const_new(2);
    loop {
        let mut turn = Some(TURNS.acquire().await);
        let step = poll_fn(|context| match turn.take() {
            Some(_turn) => run(true, || future.as_mut().poll(context)).map(Some),
            // Woken for the next step.
            None => Poll::Ready(None),
        });
        if let Some(output) = step.await {
            return output;
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn another_task_goes_on_while_long_work_is_done() {
        let worked = tokio::spawn(async {
            let (sender, other) = oneshot::channel();
            let other_task = tokio::spawn(async move { sender.send(7) });
            // The only thread waits here; the other task needs one.
            let answer = run(true, || other.blocking_recv());
            (answer, other_task.await.unwrap())
        });
        assert_eq!(worked.await.unwrap(), (Ok(7), Ok(())));
    }

    #[tokio::test]
    async fn work_is_done_without_other_threads_too() {
        assert_eq!(run(true, || 1) + run(false, || 2), 3);
    }

    #[test]
    fn work_is_done_outside_of_a_runtime() {
        assert_eq!(run(true, || 1), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn long_futures_that_wait_keep_no_other_from_its_turn() {
        let (begin, second) = (tokio::time::Instant::now(), std::time::Duration::from_secs(1));
        let wait =
            async |_| drive(std::pin::pin!(async { tokio::time::sleep(second).await })).await;
        futures_util::future::join_all((0..9).map(wait)).await;
        assert_eq!(begin.elapsed(), second);
    }
}
