//! What the commands print, and how they end.

use std::io::Write as _;
use std::process::ExitCode;

use crate::error::Error;
use crate::harness::{halt_if_interrupted, handle_interrupts};

/// Writes a line to standard output. Write errors are ignored: the exit code reports the result.
pub fn print_line(line: &str) {
    let _written = writeln!(std::io::stdout(), "{line}");
}

/// Writes a line to standard error.
pub fn print_error(line: &str) {
    let _written = writeln!(std::io::stderr(), "{line}");
}

/// Runs a program's command, which cleans up after an interrupt. An error is printed, and gives
/// exit code 2.
pub fn run_command(command: impl FnOnce() -> Result<ExitCode, Error>) -> ExitCode {
    let done = handle_interrupts().and_then(|()| command());
    halt_if_interrupted();
    done.unwrap_or_else(|why| {
        print_error(&format!("Error: {why}"));
        ExitCode::from(2)
    })
}
