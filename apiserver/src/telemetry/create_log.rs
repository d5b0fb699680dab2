//! Implements `--log-creates`, which appends a line to a file for each object that a client
//! creates.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;

use registry::resources::Resource;
use system::lossy::Lossy;
use system::os;

/// The open file. Several servers may share it, since each line is appended with one write.
pub(crate) struct CreateLog {
    file: File,
    lossy: Lossy,
    failed: Once,
}

/// The error returned when the `--log-creates` file cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("--log-creates {}: {source}", path.display())]
pub(crate) struct OpenCreateLogError {
    path: PathBuf,
    source: io::Error,
}

impl CreateLog {
    /// Detects most of the errors that [`Self::open`] would return, without creating the file.
    pub(crate) fn check(path: &Path) -> Result<(), OpenCreateLogError> {
        let checked =
            path.with_file_name(".").metadata().and_then(|_| system::output_file::check(path));
        checked.map_err(|source| OpenCreateLogError { path: path.to_owned(), source })
    }

    pub(crate) fn open(path: &Path) -> Result<Self, OpenCreateLogError> {
        let opened = if os::is_pipe(path) {
            // If the pipe has no reader yet, open both ends, so that it buffers lines for a later
            // reader.
            os::open_pipe(path).transpose().unwrap_or_else(|| os::open_both_ends(path))
        } else {
            File::options().create(true).append(true).open(path)
        };
        match opened {
            Ok(file) => Ok(Self { file, lossy: Lossy::new(), failed: Once::new() }),
            Err(source) => Err(OpenCreateLogError { path: path.to_owned(), source }),
        }
    }

    /// Appends a line for a created object. The write is unbuffered, because a test suite may never
    /// shut the server down cleanly.
    pub(crate) fn note(&self, resource: &Resource) {
        let line = resource.group_resource().to_string();
        if let Err(error) = self.lossy.write_line(&self.file, &line) {
            self.failed.call_once(|| tracing::warn!(%error, "--log-creates misses lines"));
        }
    }
}
