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

/// The error returned when the audit log cannot be opened.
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

/// A named pipe that had no reader at startup. Opening a pipe blocks until there is a reader, so it
/// is opened when the first event is written. If startup blocked instead, the server would not
/// react to a shutdown signal.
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

    // Check whether the pipe has a reader. Keep this handle open until `file` below has opened the
    // pipe again, because the reader would otherwise see EOF in between.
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
