//! The destination of the audit log: a file or standard output.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::time::Clock;
use settings::config::{AuditLogFlags, LogPath};
use system::os;

use super::rotation::RotatingFile;

/// A destination for log lines.
pub(super) trait AuditOutput: Send {
    /// Writes one line, which includes its newline.
    ///
    /// # Errors
    ///
    /// I/O errors.
    fn write(&mut self, line: &str) -> io::Result<()>;
}

/// A log that cannot be opened.
#[derive(Debug, thiserror::Error)]
#[error("--audit-log-path {}: {source}", path.display())]
pub(super) struct OpenAuditLogError {
    path: PathBuf,
    source: io::Error,
}

struct StandardOutput;

impl AuditOutput for StandardOutput {
    fn write(&mut self, line: &str) -> io::Result<()> {
        let mut out = io::stdout().lock();
        out.write_all(line.as_bytes())?;
        out.flush()
    }
}

impl AuditOutput for File {
    fn write(&mut self, line: &str) -> io::Result<()> {
        self.write_all(line.as_bytes())
    }
}

/// A named pipe that had no reader when the server started. The first event waits for a reader. If
/// the start waited instead, no signal could end it.
struct PipeWithoutReader {
    path: PathBuf,
    file: Option<File>,
}

impl AuditOutput for PipeWithoutReader {
    fn write(&mut self, line: &str) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(File::options().append(true).open(&self.path)?),
        };
        file.write_all(line.as_bytes())
    }
}

/// Opens the log. A missing file is created with mode 0600.
///
/// # Errors
///
/// [`OpenAuditLogError`]
pub(super) fn open(
    flags: &AuditLogFlags,
    clock: &Arc<dyn Clock>,
) -> Result<Box<dyn AuditOutput>, OpenAuditLogError> {
    let path = match &flags.path {
        LogPath::StandardOutput => return Ok(Box::new(StandardOutput)),
        LogPath::File(path) => path,
    };
    let failed = |source| OpenAuditLogError { path: path.clone(), source };
    // This handle stays open until the pipe is opened again, so that the reader sees no end of
    // file.
    let pipe = if os::is_pipe(path) { Some(os::open_pipe(path).map_err(failed)?) } else { None };
    if let Some(None) = pipe {
        tracing::warn!("--audit-log-path {} has no reader; events wait for one", path.display());
        return Ok(Box::new(PipeWithoutReader { path: path.clone(), file: None }));
    }
    let opened = file(path).map_err(failed)?;
    match &flags.rotation {
        // Rotate only regular files: rotation would replace a pipe or device with a file.
        Some(rotation) if opened.metadata().map_err(failed)?.is_file() => {
            let rotating =
                RotatingFile::new(path.clone(), opened, rotation.clone(), Arc::clone(clock));
            Ok(Box::new(rotating.map_err(failed)?))
        }
        _ => Ok(Box::new(opened)),
    }
}

/// Opens a file for appending, creating it and its parent directories if needed.
pub(super) fn file(path: &Path) -> io::Result<File> {
    if let Some(folder) = path.parent().filter(|folder| !folder.as_os_str().is_empty())
        && !fs::exists(folder)?
    {
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    }
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}
