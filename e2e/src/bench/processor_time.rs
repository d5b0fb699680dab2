//! Measures the CPU time of the servers.

use std::time::Duration;

use crate::error::Error;
use crate::os;

/// Measures the CPU time that some processes use from its start on.
pub(super) struct Stopwatch(Vec<(u32, Duration)>);

impl Stopwatch {
    pub(super) fn start(processes: impl IntoIterator<Item = u32>) -> Result<Self, Error> {
        let read = |process| Ok((process, cpu_time(process)?));
        processes.into_iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    /// Also counts what the process has used so far.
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
        const WORK: Duration = Duration::from_millis(5);
        let thread_time = || Duration::from(ClockId::CLOCK_THREAD_CPUTIME_ID.now().unwrap());
        let stopwatch = Stopwatch::start([std::process::id()]).unwrap();
        std::thread::spawn(move || while thread_time() < WORK {}).join().unwrap();
        assert!(stopwatch.used().unwrap() >= WORK);
    }
}
