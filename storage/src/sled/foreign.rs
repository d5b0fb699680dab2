//! Recognises files that this server did not write, at paths that sled or the store would overwrite
//! or delete. A store's directory may have other files of the user.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::directory::{
    BLOBS, LINK, LOG, SETTINGS, StoreDirectory, blob_files, files_in, ignore_not_found,
    is_blob_name, is_snapshot_name,
};
use super::errors::cannot;
use super::log::SEGMENT_BYTES;
use super::scan::{SEGMENT_HEADER_BYTES, read_blob};
use super::tip;

/// The error for a file that is left alone.
pub(super) fn refusal(file: &Path) -> io::Error {
    io::Error::other(format!(
        "{} was not written by this server, or is damaged; move it away, or choose another \
         --data-dir",
        file.display()
    ))
}

/// Fails if opening the store would overwrite or delete a foreign file. The contents of the log and
/// of the tip are judged when they are read.
pub(super) fn check_directory(directory: &StoreDirectory) -> io::Result<()> {
    let log = directory.path.join(LOG);
    if log.metadata().is_ok_and(|found| !found.is_file()) {
        return Err(refusal(&log));
    }

    let settings = directory.path.join(SETTINGS);
    let text = ignore_not_found(fs::read(&settings)).map_err(cannot("read", &settings))?;
    if text.is_some_and(|text| !are_own_settings(&text)) {
        return Err(refusal(&settings));
    }

    // sled takes every `snap.*` for a snapshot, and deletes the old ones.
    let is_mistaken = |name: &[u8]| name.starts_with(b"snap.") && !is_snapshot_name(name);
    if let Some(file) = files_in(&directory.path, is_mistaken)?.first() {
        return Err(refusal(file));
    }

    // A crash can leave half a blob file, but not before the log has been written to.
    if directory.is_log_empty()
        && let Some(file) = blob_files(&directory.path)?.iter().find(|it| read_blob(it).is_err())
    {
        return Err(refusal(file));
    }
    Ok(())
}

/// Whether this is what sled writes to its settings file, or what a crash has left of that.
fn are_own_settings(text: &[u8]) -> bool {
    let own = format!("segment_size: {SEGMENT_BYTES}\nuse_compression: false\nversion: 0.34\n");
    let checksum_bytes = size_of::<u32>();
    let agrees = text.iter().zip(own.bytes()).all(|(found, own)| *found == own || *found == 0);
    agrees && text.len() <= own.len() + checksum_bytes
}

/// Whether a log without a valid segment may be a new one whose first header did not reach the
/// disk. sled creates its settings file before it writes that header.
pub(super) fn is_torn_first_write(directory: &StoreDirectory, log: &File) -> bool {
    let mut header = [0; SEGMENT_HEADER_BYTES];
    let lacks_header = match log.read_exact_at(&mut header, 0) {
        Ok(()) => header == [0; SEGMENT_HEADER_BYTES],
        Err(error) => error.kind() == io::ErrorKind::UnexpectedEof,
    };
    lacks_header && directory.path.join(SETTINGS).exists()
}

/// Fails unless `path` is a directory with nothing but the files of a trial or a rewrite.
pub(super) fn check_workspace(path: &Path) -> io::Result<()> {
    if !path.symlink_metadata()?.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    let is_foreign = |name: &[u8]| {
        let is_named = [LOG, SETTINGS, tip::NAME, BLOBS, LINK].map(str::as_bytes).contains(&name);
        !is_named && !is_snapshot_name(name) && !is_temporary(name)
    };
    let mut foreign = files_in(path, is_foreign)?;
    let blobs = files_in(&path.join(BLOBS), |name| !is_blob_name(name) && !is_temporary(name));
    foreign.extend(ignore_not_found(blobs)?.unwrap_or_default());
    match foreign.first() {
        Some(file) => Err(io::Error::other(format!("{} is no file of a store", file.display()))),
        None => Ok(()),
    }
}

/// The names that `tempfile` gives a file for a moment, and that NFS and FUSE give a deleted file
/// while it is open.
fn is_temporary(name: &[u8]) -> bool {
    [".tmp", ".nfs", ".fuse_hidden"].iter().any(|prefix| name.starts_with(prefix.as_bytes()))
}
