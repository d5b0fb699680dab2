//! Collects the results of a run, and prints them as they arrive.
//!
//! After Ctrl-C or SIGTERM, the JUnit file has the results so far, and an error that says that the
//! run did not finish.

use std::collections::BTreeSet;
use std::io::{Write as _, stderr, stdout};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

use super::check::Check;
use super::junit;
use super::report::{Report, failure_text};
use crate::error::Error;
use crate::harness::{halt_if_interrupted, on_interrupt, write_file};

/// How often the running checks are printed. Some cases wait a minute for a timer in the server,
/// which must not look like a hang.
const REMINDER_PERIOD: Duration = Duration::from_secs(10);

/// Collects the results of a run for the terminal and the JUnit file.
#[derive(Debug)]
pub struct Progress {
    junit: Option<PathBuf>,
    verbose: bool,
    report: Mutex<Report>,
    running: Mutex<BTreeSet<String>>,
}

impl Progress {
    /// Overwrites the JUnit file at once, so that an old report is not mistaken for this run's.
    ///
    /// # Errors
    ///
    /// If that file cannot be written.
    pub fn new(junit: Option<PathBuf>, verbose: bool) -> Result<Arc<Self>, Error> {
        // A pipe or a terminal cannot be overwritten, so it gets only the final document.
        let is_stream = junit.iter().any(|path| path.exists() && !path.is_file() && !path.is_dir());
        let progress = Self { junit, verbose, report: Mutex::default(), running: Mutex::default() };
        if !is_stream {
            progress.write_junit()?;
        }
        Ok(Arc::new(progress))
    }

    /// Runs `work`, which adds the checks. Then prints the report, and returns whether the run
    /// succeeded.
    pub(super) fn run_and_report(
        self: &Arc<Self>,
        subject: String,
        work: impl FnOnce() -> Result<(), Error>,
    ) -> Result<bool, Error> {
        self.report.lock().subject = subject;
        let shared = Arc::clone(self);
        let _hook = on_interrupt(move || drop(shared.write_junit()));

        let outcome = std::thread::scope(|scope| {
            let (_working, ended) = sync_channel::<()>(0);
            scope.spawn(move || {
                while ended.recv_timeout(REMINDER_PERIOD) == Err(RecvTimeoutError::Timeout) {
                    let running = Vec::from_iter(self.running.lock().clone());
                    self.show(&format!("waiting for {}", running.join(", ")));
                }
            });
            work()
        });

        self.report.lock().is_finished = outcome.is_ok();
        let written = self.write_junit();
        outcome?;
        let text = self.report.lock().text(self.verbose);
        let _printed = writeln!(stdout(), "\n{text}");
        written.map(|()| self.report.lock().is_success())
    }

    /// Adds the results of one server's checks. The iterator is lazy: advancing it runs a check.
    pub(super) fn add(&self, job: &str, checks: impl Iterator<Item = Check>) {
        self.running.lock().insert(job.to_owned());
        for check in checks {
            halt_if_interrupted();
            let failure = failure_text(&check, self.verbose);
            self.report.lock().add(check);
            if let Some(failure) = failure {
                let _printed = writeln!(stdout(), "{failure}");
            }
        }
        self.running.lock().remove(job);
        self.show(&format!("finished {job}"));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.report.lock().areas().next().is_none()
    }

    fn show(&self, news: &str) {
        let line = format!("[{}] {news}\n", self.report.lock().counts());
        let _printed = stderr().write_all(line.as_bytes());
    }

    fn write_junit(&self) -> Result<(), Error> {
        let Some(path) = &self.junit else { return Ok(()) };
        // The lock also keeps the end of a run and an interrupt from writing at the same time.
        let report = self.report.lock();
        write_file(path, junit::document(&report).map_err(Error::file(path))?)
    }
}
