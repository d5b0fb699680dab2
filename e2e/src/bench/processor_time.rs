//! The processor time of a process, as precisely as the system tells it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::Error;
use crate::os;

/// The error of a process's total: user and system time are each cut to 10 ms.
const TOTAL_ERROR: Duration = Duration::from_millis(20);

/// Measures the processor time that some processes use from its start on.
pub(super) struct Stopwatch(Vec<(u32, Reading)>);

impl Stopwatch {
    pub(super) fn start(processes: impl IntoIterator<Item = u32>) -> Result<Self, Error> {
        let read = |process| Ok((process, Reading::of(process)?));
        processes.into_iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// Also counts what the process has used so far.
    pub(super) fn from_process_start(process: u32) -> Self {
        Self(vec![(process, Reading::default())])
    }

    pub(super) fn used(&self) -> Result<Duration, Error> {
        self.0.iter().map(|(process, start)| Ok(Reading::of(*process)?.since(start))).sum()
    }
}

#[derive(Default)]
struct Reading {
    total: Duration,
    /// Exact, but without the threads that have ended.
    threads: BTreeMap<u32, Duration>,
}

impl Reading {
    fn of(process: u32) -> Result<Self, Error> {
        let ended = || Error::program("the server", "it has ended");
        let total = os::processor_time(process).ok_or_else(ended)?;
        Ok(Self { total, threads: os::thread_times(process) })
    }

    /// The sum over the threads, unless one is seen to be missing from it.
    fn since(&self, start: &Self) -> Duration {
        let sum = |reading: &Self| reading.threads.values().sum::<Duration>();
        let (exact, total) =
            (sum(self).saturating_sub(sum(start)), self.total.saturating_sub(start.total));
        let all_live = start.threads.keys().all(|thread| self.threads.contains_key(thread));
        if all_live && !exact.is_zero() && exact + TOTAL_ERROR > total { exact } else { total }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_total_counts_if_a_thread_has_ended() {
        let reading = |total, threads: &[(u32, u64)]| Reading {
            total: Duration::from_millis(total),
            threads: threads.iter().map(|&(id, time)| (id, Duration::from_millis(time))).collect(),
        };
        let start = reading(100, &[(1, 101), (2, 2)]);
        let used = |end: Reading| end.since(&start).as_millis();
        assert_eq!(used(reading(150, &[(1, 151), (2, 3), (3, 2)])), 53);
        assert_eq!(used(reading(150, &[(1, 151)])), 50);
        assert_eq!(used(reading(250, &[(1, 151), (2, 3)])), 150, "one began and ended in between");
    }
}
