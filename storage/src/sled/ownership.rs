//! Explains why the server may not use a store's directory.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// For a lack of permission, the end of the error's message: who the server is, and who owns the
/// directory. Empty for any other error.
#[must_use]
pub fn ownership_hint(directory: &Path, error: &io::Error) -> String {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return String::new();
    }
    let user = crate::os::user_id();
    let owner = blocking_owner(directory, user)
        .map(|(path, owner)| format!(", and {} belongs to user id {owner}", path.display()));
    format!("; the server runs as user id {user}{}", owner.unwrap_or_default())
}

/// The path whose owner probably denies access, and that owner: the directory or its nearest
/// visible ancestor. If the user owns the directory, it is another user's file inside, as after a
/// start with sudo.
fn blocking_owner(directory: &Path, user: u32) -> Option<(PathBuf, u32)> {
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
