//! Runs work on several threads. Results keep the order of the items, and panics are propagated.

use std::thread::ScopedJoinHandle;

use parking_lot::Mutex;

/// Runs `work` for each item on a thread of its own.
pub(crate) fn all_at_once<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let work = &work;
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads.into_iter().map(join).collect()
    })
}

/// Runs `work` for each item on at most `threads` threads. Items are started in order.
pub(crate) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    threads: usize,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let items: Vec<_> = items.into_iter().enumerate().collect();
    let threads = threads.min(items.len());
    let waiting = Mutex::new(items.into_iter());
    let parts = all_at_once(0..threads, |_| {
        let own = std::iter::from_fn(|| waiting.lock().next());
        own.map(|(number, item)| (number, work(item))).collect::<Vec<_>>()
    });

    let mut done: Vec<_> = parts.into_iter().flatten().collect();
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}

pub(crate) fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
