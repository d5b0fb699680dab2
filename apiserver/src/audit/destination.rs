//! Where the log is written to.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::time::Clock;

use super::rotation::Rotating;
use crate::config::{AuditLogFlags, LogPath};

/// What takes the lines of a log.
pub(super) trait Output: Send {
    /// Writes one line, its end included.
    ///
    /// # Errors
    ///
    /// That of the operating system.
    fn write(&mut self, line: &str) -> io::Result<()>;
}

/// A log that cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("--audit-log-path {}: {source}", path.display())]
pub(super) struct OpenError {
    path: PathBuf,
    source: io::Error,
}

struct StandardOutput;

impl Output for StandardOutput {
    fn write(&mut self, line: &str) -> io::Result<()> {
        let mut out = io::stdout().lock();
        out.write_all(line.as_bytes())?;
        out.flush()
    }
}

impl Output for File {
    fn write(&mut self, line: &str) -> io::Result<()> {
        self.write_all(line.as_bytes())
    }
}

/// Opens the log. A file that is not there is made, for its owner alone.
///
/// # Errors
///
/// [`OpenError`]
pub(super) fn open(
    flags: &AuditLogFlags,
    clock: &Arc<dyn Clock>,
) -> Result<Box<dyn Output>, OpenError> {
    let path = match &flags.path {
        LogPath::StandardOutput => return Ok(Box::new(StandardOutput)),
        LogPath::File(path) => path,
    };
    let opened = file(path).map_err(|source| OpenError { path: path.clone(), source })?;
    match &flags.rotation {
        None => Ok(Box::new(opened)),
        Some(rotation) => {
            let rotating = Rotating::new(path.clone(), opened, rotation.clone(), Arc::clone(clock));
            let rotating = rotating.map_err(|source| OpenError { path: path.clone(), source })?;
            Ok(Box::new(rotating))
        }
    }
}

/// A file to append to, with the folders that it lies in.
pub(super) fn file(path: &Path) -> io::Result<File> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty())
        && !fs::exists(folder)?
    {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}
