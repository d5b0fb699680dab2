//! A file that is read again while the server runs.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, io};

/// A file and its content at the last read. Changes are detected by comparing contents, because a
/// replaced file or symlink can have the same size and modification time as the old one.
pub struct WatchedFile {
    path: PathBuf,
    content: io::Result<Vec<u8>>,
    /// Only regular files are read again, because a pipe can be read only once.
    is_regular: bool,
}

impl WatchedFile {
    /// How often the owner should call [`Self::refresh`].
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// Reads the file for the first time.
    ///
    /// # Errors
    ///
    /// If it cannot be read.
    pub fn open(path: &Path) -> io::Result<Self> {
        let content = Ok(api::text::read_bytes(path)?);
        Ok(Self { path: path.to_owned(), content, is_regular: path.is_file() })
    }

    /// The path as it was given.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The file's content at the last read.
    ///
    /// # Errors
    ///
    /// If the last read failed.
    pub fn content(&self) -> Result<&[u8], &io::Error> {
        self.content.as_deref()
    }

    /// Reads the file again, and returns whether the content or the kind of error has changed. The
    /// owner thus reports a file that stays broken or missing only once.
    pub fn refresh(&mut self) -> bool {
        if !self.is_regular {
            return false;
        }
        let before = std::mem::replace(&mut self.content, api::text::read_bytes(&self.path));
        before.as_deref().map_err(io::Error::kind) != self.content().map_err(io::Error::kind)
    }
}

/// Leaves out the content, which may be a key.
impl fmt::Debug for WatchedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("WatchedFile").field(&self.path).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_file_that_returns_too_large_is_a_change() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let mut file = WatchedFile::open(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        assert!(file.refresh());
        assert!(!file.refresh());
        std::fs::File::create(&path).unwrap().set_len(api::text::FILE_BYTES_MAX + 1).unwrap();
        assert!(file.refresh());
    }
}
