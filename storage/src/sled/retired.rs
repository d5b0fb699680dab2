//! Frees the disk space of a log that a rewrite has replaced.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;

use tokio::time::Instant;

/// The number of bytes that are freed at once.
const PIECE_BYTES: u64 = 4 << 20;

/// Truncates a deleted file piece by piece. Closing it would free all of its blocks at once, and a
/// file system that discards freed blocks makes every sync wait for that.
///
/// A file that still has a name, such as a user's hard link, is left as it is.
pub(super) fn free_gradually(file: &File) -> io::Result<()> {
    let metadata = file.metadata()?;
    if metadata.nlink() > 0 {
        return Ok(());
    }
    for pieces in (1..metadata.len().div_ceil(PIECE_BYTES)).rev() {
        let started = Instant::now();
        file.set_len(pieces * PIECE_BYTES)?;
        // Leave the disk to the writer for half of the time.
        std::thread::sleep(started.elapsed());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_without_a_name_is_truncated() {
        let (file, name) = tempfile::NamedTempFile::new().unwrap().into_parts();
        file.set_len(3 * PIECE_BYTES).unwrap();
        free_gradually(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), 3 * PIECE_BYTES);
        name.close().unwrap();
        free_gradually(&file).unwrap();
        assert_eq!(file.metadata().unwrap().len(), PIECE_BYTES);
    }
}
