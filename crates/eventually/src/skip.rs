//! Reports a test, or a part of one, that cannot run on this machine.
//!
//! Rust's test harness counts such a test as passed. So the test prints `skipped: TEST: REASON`,
//! and `.ci/run` lists and counts these lines.

use std::io::Write as _;
use std::panic::Location;

/// Reports that the calling test is skipped, in whole or in part. Call it on the test's own thread,
/// because the thread's name is used as the test's name.
#[track_caller]
pub fn skip(reason: &str) {
    let caller = Location::caller().to_string();
    let line = line(std::thread::current().name().unwrap_or(&caller), reason);
    // The harness would capture `eprintln!`. A single write is not interleaved with the output of
    // other tests.
    drop(std::io::stderr().write_all(line.as_bytes()));
}

/// Whether `program` is missing from the `PATH`. If so, this calls [`skip()`].
#[must_use]
#[track_caller]
pub fn skip_without(program: &str) -> bool {
    let is_missing = which::which(program).is_err();
    if is_missing {
        skip(&format!("needs {program} on the PATH"));
    }
    is_missing
}

/// The line to print. It begins with a newline, because the harness may be in the middle of a line.
fn line(test: &str, reason: &str) -> String {
    format!("\nskipped: {test}: {}\n", reason.trim().replace('\n', " "))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_reason_of_several_lines_becomes_one_line() {
        assert_eq!(line("a::b", "no mount:\nrefused\n"), "\nskipped: a::b: no mount: refused\n");
    }

    /// The test runs itself in a child process whose `PATH` has no `sh`.
    #[test]
    fn a_passing_test_shows_its_name_and_the_missing_program() {
        if skip_without("sh") {
            return;
        }

        let name = std::thread::current().name().unwrap().to_owned();
        let mut again = Command::new(std::env::current_exe().unwrap());
        let output = again.args(["--exact", &name]).env("PATH", "/missing").output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let expected = format!("\nskipped: {name}: needs sh on the PATH\n");
        assert_eq!(String::from_utf8_lossy(&output.stderr), expected);
    }
}
