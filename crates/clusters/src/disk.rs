//! File operations whose errors name the file.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

const LINKS_MAX: usize = 40;

#[derive(Debug, thiserror::Error)]
#[error("{path}: {source}")]
pub struct FileError {
    path: PathBuf,
    source: io::Error,
}

impl FileError {
    pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self { path: path.to_owned(), source }
    }
}

/// Turns a "not found" error into `None`, and adds `path` to any other error.
pub(super) fn if_found<T>(result: io::Result<T>, path: &Path) -> Result<Option<T>, FileError> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some).map_err(FileError::at(path)),
    }
}

pub(super) fn create_private(directory: &Path) -> Result<(), FileError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
    created.map_err(FileError::at(directory))
}

/// The path itself, followed by each path in its chain of symbolic links.
pub(super) fn link_chain(path: &Path) -> Vec<PathBuf> {
    let follow = |link: &PathBuf| Some(link.with_file_name(fs::read_link(link).ok()?));
    std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).collect()
}

/// Whether two absolute paths lead to the same file. Neither the file nor its directory need exist.
/// Two hard links count as different files, because a rename replaces only one of them.
pub(super) fn is_same_file(one: &Path, other: &Path) -> bool {
    let place = |path: &Path| {
        let path = path.canonicalize().ok().or_else(|| link_chain(path).pop())?;
        path.ancestors().skip(1).find_map(|above| {
            let directory = above.metadata().ok()?;
            Some((directory.dev(), directory.ino(), path.strip_prefix(above).ok()?.to_owned()))
        })
    };
    one == other || place(one).is_some_and(|it| Some(it) == place(other))
}
