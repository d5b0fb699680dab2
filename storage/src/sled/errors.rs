//! Turns the errors and panics of sled into messages that name a cause and a remedy.

use std::cell::Cell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use super::ownership::ownership_hint;
use crate::backend::Error;
use crate::os::is_unsupported;

const RESTORE_HINT: &str = "; restore the store from a backup while no server runs";

/// Why [`super::Sled::open_unsynced`] failed.
#[derive(Debug, thiserror::Error)]
pub enum UnsyncedOpenError {
    /// The directory is in use, or cannot take a new store.
    #[error(transparent)]
    Directory(Error),
    /// The directory has a store that does not open.
    #[error(transparent)]
    Store(Error),
}

thread_local! {
    static IS_CATCHING_DAMAGE: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread is inside `catch_panic_as_corruption`, where a panic in sled is caught and
/// reported as a corrupt store.
#[must_use]
pub fn is_catching_damage() -> bool {
    IS_CATCHING_DAMAGE.get()
}

/// Returns a function for `map_err` that names the operation and its path in an I/O error, keeping
/// its kind.
pub(super) fn cannot<E: Into<io::Error>>(operation: &str, path: &Path) -> impl Fn(E) -> io::Error {
    move |error| {
        let error: io::Error = error.into();
        let hint = if is_unsupported(&error) {
            "; if its file system does not support that, choose another --data-dir"
        } else {
            ""
        };
        let message = format!("cannot {operation} {}: {error}{hint}", path.display());
        io::Error::new(error.kind(), message)
    }
}

pub(super) fn unusable_store_error(directory: &Path, error: &io::Error) -> Error {
    let name = directory.display();
    if error.kind() == io::ErrorKind::WouldBlock {
        return Error::Corrupt(format!(
            "the store in {name} is in use by another process; stop the server that uses it, and \
             try again"
        ));
    }
    let hint = match error.kind() {
        io::ErrorKind::InvalidData => RESTORE_HINT.to_owned(),
        _ => ownership_hint(directory, error),
    };
    Error::Corrupt(format!("the store in {name} cannot be used: {error}{hint}"))
}

/// Turns a panic into an error, because sled panics on some damaged files.
pub(super) fn catch_panic_as_corruption<T>(
    directory: &Path,
    work: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    let was_catching = IS_CATCHING_DAMAGE.replace(true);
    let caught = catch_unwind(AssertUnwindSafe(work));
    IS_CATCHING_DAMAGE.set(was_catching);
    caught.unwrap_or_else(|_| {
        Err(Error::Corrupt(format!(
            "the files in {} are damaged{RESTORE_HINT}",
            directory.display()
        )))
    })
}

/// Turns a panic into an error, because sled panics on some failed writes.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(io::Error::other("the writer panicked")))
}
