//! Reaches the person who runs a test, although envtest discards the server's output.
//!
//! On Linux, the standard error of go, Ginkgo or gotestsum is opened through `/proc`. If that is a
//! file, the lines go to the test's own standard error. On macOS they go to the terminal.

use std::fs::File;
use std::io::{self, Write as _};

use system::os;

use super::Parent;

/// Where the test's own errors appear, or else the terminal.
pub struct Console {
    test: Parent,
    /// The standard error of the outermost program that runs tests. It is kept open, because a
    /// test that never stops its server is gone when the last lines are written.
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

    /// Prints each line after the program's name.
    pub fn show(&self, text: &str) {
        let lines = text.lines().map(|line| format!("apiserver: {}\n", api::text::printable(line)));
        let write = |mut file: &File| drop(file.write_all(lines.collect::<String>().as_bytes()));
        // Not kept open: the go command waits for all who hold the output of a test.
        let of_test = || ancestors(self.test).next().and_then(os::standard_error_of);
        if let Some(runner) = &self.runner {
            write(runner);
        } else if let Some(other) = of_test().or_else(os::terminal) {
            write(&other);
        }
    }
}

/// The test and the processes above it; none once it has exited.
fn ancestors(test: Parent) -> impl Iterator<Item = u32> {
    os::ancestors().take_while(move |_| test.is_running())
}

/// go and a parallel Ginkgo hide the output of a test that passes, and gotestsum counts each line
/// of go's standard error as an error. Makefiles install the last two with a version in the name.
fn is_runner(process: u32) -> bool {
    os::name_of(process).is_some_and(|name| {
        name == "go" || name.starts_with("ginkgo") || name.starts_with("gotestsum")
    })
}
