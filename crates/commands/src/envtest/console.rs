//! Shows messages to the person who runs a test, although envtest discards the server's output.
//!
//! On Linux, the standard error of go, Ginkgo or gotestsum is opened through `/proc`. If that is a
//! regular file, the lines go to the test's own standard error. On macOS they go to the terminal.

use std::fs::File;
use std::io::{self, Write as _};

use system::os;

use super::Parent;

/// Writes to where the test's own errors appear, or else to the terminal.
pub struct Console {
    test: Parent,
    /// The standard error of the outermost test runner. It is kept open, because a test that never
    /// stops its server has already exited when the last lines are written.
    runner: Option<File>,
}

impl Console {
    /// `None` unless this process's standard error is discarded.
    pub fn if_hidden(test: Parent) -> Option<Self> {
        os::is_null_device(&io::stderr()).then(|| {
            let runners: Vec<_> = ancestors(test).skip(1).take_while(|id| is_runner(*id)).collect();
            Self { test, runner: runners.into_iter().rev().find_map(os::standard_error_of) }
        })
    }

    /// Prints each line with the prefix `apiserver: `.
    pub fn show(&self, text: &str) {
        let lines = text.lines().map(|line| format!("apiserver: {}\n", api::text::printable(line)));
        let write = |mut file: &File| drop(file.write_all(lines.collect::<String>().as_bytes()));
        // The test's standard error is not kept open, because the go command waits until every
        // process has closed it.
        let of_test = || ancestors(self.test).next().and_then(os::standard_error_of);
        if let Some(runner) = &self.runner {
            write(runner);
        } else if let Some(other) = of_test().or_else(os::terminal) {
            write(&other);
        }
    }
}

/// The IDs of the test process and its ancestors. Empty once the test has exited.
fn ancestors(test: Parent) -> impl Iterator<Item = u32> {
    os::ancestors().take_while(move |_| test.is_running())
}

/// Whether a process is a test runner whose output handling must be bypassed. go and a parallel
/// Ginkgo hide the output of a passing test, and gotestsum counts each line of go's standard error
/// as an error. Makefiles install Ginkgo and gotestsum with a version in the name.
fn is_runner(process: u32) -> bool {
    os::name_of(process).is_some_and(|name| {
        name == "go" || name.starts_with("ginkgo") || name.starts_with("gotestsum")
    })
}
