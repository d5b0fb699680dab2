//! Messages for the user.

use std::io::{self, Write as _};

/// Takes a message that `--quiet` may hide.
pub(super) type Note<'a> = &'a dyn Fn(&str);

/// Writes to standard error. Control characters are made printable, because the text may quote
/// untrusted files.
pub(super) fn print(text: &str) {
    for line in text.lines() {
        drop(writeln!(io::stderr(), "{}", api::text::printable(line)));
    }
}
