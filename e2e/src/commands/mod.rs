//! The subcommands of `e2e`.

pub(crate) mod bench;
pub(crate) mod conformance;
pub(crate) mod crash;
pub(crate) mod diff;
pub(crate) mod ratchet;
pub(crate) mod record_apf;
pub(crate) mod replay;
pub(crate) mod robustness;
pub(crate) mod soak;
pub(crate) mod suite;
pub(crate) mod upstream;

use std::io::Write as _;

/// Writes a line to standard output. Write errors are ignored: the exit code reports the result.
pub(crate) fn print_line(line: &str) {
    let _written = writeln!(std::io::stdout(), "{line}");
}

pub(crate) fn print_error(line: &str) {
    let _written = writeln!(std::io::stderr(), "{line}");
}
