//! Turns the errors and panics of sled into messages that name a cause and a remedy.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use super::ownership::ownership_hint;
use crate::backend::Error;

pub(super) fn unusable(directory: &Path, error: &io::Error) -> Error {
    let name = directory.display();
    if error.kind() == io::ErrorKind::WouldBlock {
        return Error::Corrupt(format!("the store in {name} is in use by another process"));
    }
    let hint = ownership_hint(directory, error);
    Error::Corrupt(format!("the store in {name} cannot be used: {error}{hint}"))
}

/// Turns a panic into an error, because sled panics on some damaged files.
pub(super) fn catch_damage<T>(
    directory: &Path,
    work: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| {
        Err(Error::Corrupt(format!("the files in {} are damaged", directory.display())))
    })
}

/// Turns a panic into an error, because sled panics on some failed writes.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(io::Error::other("the writer panicked")))
}
