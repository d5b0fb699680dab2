//! Adds file ownership details to "permission denied" errors for a store's directory.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Returns text to append to a "permission denied" error, naming the server's user and the
/// directory's owner. Returns an empty string for other errors.
#[must_use]
pub fn ownership_hint(directory: &Path, error: &io::Error) -> String {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return String::new();
    }
    let user = crate::os::user_id();
    let owner = find_denied_path_and_owner(directory, user)
        .map(|(path, owner)| format!(", and {} belongs to user id {owner}", path.display()));
    format!("; the server runs as user id {user}{}", owner.unwrap_or_default())
}

/// Returns the path that probably caused a permission error, and its owner. This is the directory
/// itself, or its nearest accessible ancestor. If `user` owns the directory, prefers a file in it
/// that another user owns, for example after the server was once run with `sudo`.
fn find_denied_path_and_owner(directory: &Path, user: u32) -> Option<(PathBuf, u32)> {
    let with_owner = |path: PathBuf| Some((path.clone(), path.metadata().ok()?.uid()));
    let directory = std::path::absolute(directory).ok()?;
    let nearest = directory.ancestors().find_map(|path| with_owner(path.to_owned()))?;
    if nearest.1 != user {
        return Some(nearest);
    }
    let files = directory.read_dir().into_iter().flatten().flatten();
    let foreign =
        files.filter_map(|file| with_owner(file.path())).filter(|(_, owner)| *owner != user).min();
    foreign.or(Some(nearest))
}
