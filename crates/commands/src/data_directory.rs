//! Keeps a new data directory out of git. A start and `storage import` can both create one.

use std::ffi::OsString;
use std::path::Path;
use std::{fs, io};

use settings::config::OBJECTS;
use system::output_file;

/// Without the slash, git would also hide a folder `objects` of the user's further down.
const GITIGNORE: &str = "# These hold Secrets and private keys.\n/objects\npki\nkubeconfig\n";

/// Whether the directory is missing, or holds only what an import or kubectl can have put there
/// before the first start. Any other directory may be one of the user's own.
#[must_use]
pub fn is_new(directory: &Path) -> bool {
    // An empty path stands for the working directory.
    if directory.as_os_str().is_empty() {
        return false;
    }
    let is_expected = |name: OsString| name == OBJECTS || name == "kubeconfig";
    match fs::read_dir(directory) {
        Ok(mut files) => files.all(|file| file.is_ok_and(|file| is_expected(file.file_name()))),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Writes `.gitignore` into a directory that [was new](is_new). A failure is only logged.
pub fn add_gitignore(directory: &Path) {
    let path = directory.join(".gitignore");
    if let Err(error) = output_file::write(&path, GITIGNORE.as_bytes(), 0o644) {
        tracing::warn!("cannot keep Secrets and keys out of git: {}: {error}", path.display());
    }
}
