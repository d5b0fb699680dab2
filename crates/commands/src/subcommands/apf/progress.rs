//! Shows on a terminal how much of a large file has been read, or how long sampling will last.

use std::io::{self, IsTerminal as _, Read, Write as _};
use std::time::Duration;

/// The number of bytes between two updates. Smaller files show no progress.
const STEP_BYTES: u64 = 4 << 20;
const CLEAR_LINE: &str = "\r\x1b[K";
/// The maximum width of the file name, because a wrapped line cannot be cleared.
const NAME_CHARACTERS: usize = 48;

pub(super) struct Progress<R> {
    input: R,
    /// `None` if standard error is not a terminal.
    name: Option<String>,
    size: Option<u64>,
    read: u64,
}

impl<R> Progress<R> {
    pub(super) fn new(input: R, path: &str, size: Option<u64>) -> Self {
        let name = api::text::printable(path.rsplit('/').next().unwrap_or(path));
        let name = io::stderr().is_terminal().then(|| name.chars().take(NAME_CHARACTERS).collect());
        Self { input, name, size, read: 0 }
    }
}

impl<R: Read> Read for Progress<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        let before = self.read;
        self.read += count as u64;
        if let Some(name) =
            self.name.as_ref().filter(|_| self.read / STEP_BYTES > before / STEP_BYTES)
        {
            let percent = self.size.and_then(|size| (self.read * 100).checked_div(size));
            let percent = percent.map(|percent| format!(" ({percent}%)")).unwrap_or_default();
            drop(write!(
                io::stderr(),
                "{CLEAR_LINE}reading {name}: {} MiB{percent}",
                self.read >> 20
            ));
        }
        Ok(count)
    }
}

impl<R> Drop for Progress<R> {
    fn drop(&mut self) {
        if self.name.is_some() && self.read >= STEP_BYTES {
            drop(write!(io::stderr(), "{CLEAR_LINE}"));
        }
    }
}

/// A line that says for how long a cluster has been sampled. Dropping this clears it.
pub(super) struct SamplingProgress {
    pub(super) duration: Duration,
}

impl SamplingProgress {
    pub(super) fn show(&self, elapsed: Duration) {
        let [elapsed, all] = [elapsed, self.duration].map(|time| time.as_secs());
        replace_line(&format!("sampling: {elapsed} of {all} s; Ctrl-C reports now"));
    }
}

impl Drop for SamplingProgress {
    fn drop(&mut self) {
        replace_line("");
    }
}

fn replace_line(text: &str) {
    if io::stderr().is_terminal() {
        drop(write!(io::stderr(), "{CLEAR_LINE}{text}"));
    }
}
