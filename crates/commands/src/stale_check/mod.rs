//! `apiserver stale-check`: runs a test suite without and with watch lag, and reports what differs.
//!
//! `runner` saves each run in a `folder`. The `report` is a pure function of the two folders.
//!
//! As under `run`, a command that cannot be run gives the exit code 126 or 127. A signal that
//! interrupts the check gives 128 plus its number. After Ctrl-C, the process dies of SIGINT.

mod environment;
mod failures;
mod folder;
mod patterns;
mod report;
mod runner;

use std::io::{self, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};

use self::folder::Folder;
use self::report::Report;
use self::runner::Runner;
use super::command_line::stale_check::{Arguments, Suite};
use super::run::{RunError, end_as};
use super::server::Server;

/// The exit code for an error, because 1 means that a stale read is suspected.
pub(super) const FAILED: u8 = 2;

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Run(#[from] RunError),
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{} holds an earlier run: remove it, or name another directory", .0.display())]
    Occupied(PathBuf),
    #[error("{} holds no finished run of stale-check --keep", .0.display())]
    Unfinished(PathBuf),
    #[error("{}, line {line}: {source}", path.display())]
    Damaged { path: PathBuf, line: usize, source: serde_json::Error },
    #[error("{0}")]
    Setup(String),
    #[error("the command was killed: it asked the terminal for input, which it cannot get here")]
    Terminal,
    #[error("interrupted; the command was ended, and nothing was checked")]
    Interrupted(i32),
}

impl Error {
    fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }

    /// Returns the exit code. Call this last, because after Ctrl-C it kills the process.
    pub(super) fn end(&self) -> ExitCode {
        match self {
            Self::Run(error @ RunError::Spawn { .. }) => error.exit_code(),
            Self::Interrupted(signal) => end_as(ExitStatus::from_raw(*signal)),
            _ => FAILED.into(),
        }
    }
}

/// Prints the report, and returns its exit code.
pub(super) fn run(arguments: &Arguments, server: &dyn Server) -> Result<ExitCode, Error> {
    let Report { lines, verdict } = match arguments {
        Arguments::Run(suite) => run_twice(suite, server)?,
        Arguments::From(directory) => report_on(directory)?,
    };
    for line in lines {
        // The names of tests and owners must not control the terminal.
        drop(writeln!(io::stdout(), "{}", api::text::printable(&line)));
    }
    Ok(ExitCode::from(verdict as u8))
}

fn run_twice(suite: &Suite, server: &dyn Server) -> Result<Report, Error> {
    let mut runner = Runner::new(suite, server)?;
    let directory = suite.keep.as_deref().unwrap_or(runner.temporary.path());
    let [without_lag, with_lag] = Folder::pair(directory)?;
    with_lag.check_unused()?;
    runner.run(&without_lag, None)?;
    let baseline = without_lag.read()?;
    if let Some(report) = report::unusable(&baseline) {
        return Ok(report);
    }
    runner.run(&with_lag, Some(&suite.lag))?;
    Ok(report::compare(&baseline, &with_lag.read()?))
}

fn report_on(directory: &Path) -> Result<Report, Error> {
    let [without_lag, with_lag] = Folder::pair(directory)?;
    let baseline = without_lag.read()?;
    match report::unusable(&baseline) {
        Some(report) => Ok(report),
        None => Ok(report::compare(&baseline, &with_lag.read()?)),
    }
}
