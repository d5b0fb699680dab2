//! Measures the CPU time of the servers.

use std::time::Duration;

use crate::error::Error;
use crate::os;

/// Measures the CPU time that some processes have used since the stopwatch was started.
pub(super) struct Stopwatch(Vec<(u32, Duration)>);

impl Stopwatch {
    pub(super) fn start(processes: impl IntoIterator<Item = u32>) -> Result<Self, Error> {
        let read = |process| Ok((process, cpu_time(process)?));
        processes.into_iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// A stopwatch that counts all CPU time since the process started.
    pub(super) fn from_process_start(process: u32) -> Self {
        Self(vec![(process, Duration::ZERO)])
    }

    pub(super) fn used(&self) -> Result<Duration, Error> {
        self.0.iter().map(|&(process, start)| Ok(cpu_time(process)?.saturating_sub(start))).sum()
    }
}

fn cpu_time(process: u32) -> Result<Duration, Error> {
    os::processor_time(process).ok_or_else(|| Error::program("the server", "it has ended"))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use nix::time::ClockId;

    use super::*;

    #[test]
    fn a_thread_that_has_ended_is_counted() {
        const WORK: Duration = Duration::from_millis(50);
        let read = |clock: ClockId| Duration::from(clock.now().unwrap());
        let work = move || while read(ClockId::CLOCK_THREAD_CPUTIME_ID) < WORK {};
        std::thread::spawn(work).join().unwrap();

        // Compare with the process's clock, not with `WORK`: the CPU time of other tests could
        // exceed `WORK` and hide that the thread is not counted.
        let all_threads = read(ClockId::CLOCK_PROCESS_CPUTIME_ID);
        let used = Stopwatch::from_process_start(std::process::id()).used().unwrap();
        assert!(used >= all_threads, "{used:?} of {all_threads:?}");
    }
}
