//! Spreads CPU-bound work over the cores.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// More threads would mainly add to the memory that is in use at once.
const THREADS_MAX: usize = 8;

/// How many threads are worth using for CPU-bound work.
#[must_use]
pub fn parallelism() -> usize {
    thread::available_parallelism().map_or(1, usize::from).min(THREADS_MAX)
}

/// Calls `map` for each item on up to `threads` threads, including this one, and returns the results
/// in the order of the items.
pub fn map_on_threads<T: Sync, R: Send>(
    items: &[T],
    threads: usize,
    map: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let work = || {
        let positions = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        Vec::from_iter(positions.map_while(|position| Some((position, map(items.get(position)?)))))
    };

    let mut results = thread::scope(|scope| {
        // If a thread cannot be spawned, the others do its share.
        let spawn = |_| thread::Builder::new().spawn_scoped(scope, work).ok();
        let others = Vec::from_iter((1..threads.min(items.len())).filter_map(spawn));
        let mut results = work();
        for other in others {
            results.extend(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_unstable_by_key(|(position, _)| *position);
    results.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn items_are_mapped_at_the_same_time_and_keep_their_order() {
        let all_threads = Barrier::new(3);
        let doubled = map_on_threads(&[1, 2, 3, 4, 5, 6], 3, |number| {
            all_threads.wait();
            number * 2
        });
        assert_eq!(doubled, [2, 4, 6, 8, 10, 12]);
        assert_eq!(map_on_threads(&[1, 2], 0, |number| number * 2), [2, 4]);
    }
}
