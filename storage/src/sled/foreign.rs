//! Recognises files that this server did not write, at paths that sled or the store would overwrite
//! or delete. A store's directory may have other files of the user.
//!
//! When sled opens a store, it writes to `db` and `conf`, deletes every `snap.*` but its newest,
//! and deletes the files in `blobs` whose names are numbers beyond the end of its log.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use super::directory::{
    BLOBS, LOG, SETTINGS, StoreDirectory, blob_files, file_bytes, files_in, ignore_not_found,
    is_snapshot_name,
};
use super::errors::cannot;
use super::log::SEGMENT_BYTES;
use super::scan::{BLOB_KINDS, SEGMENT_HEADER_BYTES, read_blob};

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

    // sled panics on such a name.
    let not_text = files_in(&directory.path.join(BLOBS), |name| str::from_utf8(name).is_err());
    if let Some(file) = ignore_not_found(not_text)?.unwrap_or_default().first() {
        return Err(refusal(file));
    }

    // A crash can leave half a blob file or snapshot, but not before the log has been written to.
    for file in unverified_files(directory)? {
        if directory.is_log_empty() || (is_in_blobs(&file) && !begins_like_blob(&file)?) {
            return Err(refusal(&file));
        }
    }
    Ok(())
}

/// Saves the files that a crash may have torn, since they could also be the user's.
pub(super) fn keep_unverified_files(directory: &StoreDirectory) -> io::Result<()> {
    unverified_files(directory)?.iter().try_for_each(|file| keep_under_second_name(file))
}

/// Lets the content of a file outlast its deletion or replacement.
pub(super) fn keep_under_second_name(file: &Path) -> io::Result<()> {
    let found = file.metadata().map_err(cannot("find", file))?;
    if found.len() == 0 {
        return Ok(());
    }
    // Files that had the same name at different times must get different second names.
    let name = file.file_name().unwrap_or_default().display();
    let kept = file.with_file_name(format!("kept-{}-{}-{name}", found.ino(), found.mtime()));
    // Compare the sizes, because a server that was killed while copying leaves a partial copy.
    let is_kept = kept.metadata().is_ok_and(|kept| kept.len() == found.len());
    if !is_kept && fs::hard_link(file, &kept).is_err() {
        let copied = fs::copy(file, &kept).and_then(|_| File::open(&kept)?.sync_all());
        copied
            .inspect_err(|_| drop(fs::remove_file(&kept)))
            .map_err(cannot("keep a copy of", file))?;
    }
    tracing::warn!(
        file = %file.display(),
        kept = %kept.display(),
        "this file is damaged or was not written by this server, so it is kept under a second name"
    );
    Ok(())
}

/// Lists the snapshots and blob files that do not match their checksums.
fn unverified_files(directory: &StoreDirectory) -> io::Result<Vec<PathBuf>> {
    let mut unverified = Vec::new();
    for file in directory.snapshots()?.into_iter().chain(blob_files(&directory.path)?) {
        if !has_valid_checksum(&file)? {
            unverified.push(file);
        }
    }
    Ok(unverified)
}

/// Whether a file with the name of a snapshot or blob file is provably sled's.
pub(super) fn has_valid_checksum(file: &Path) -> io::Result<bool> {
    if !file.is_file() {
        return Ok(false);
    }
    if is_in_blobs(file) {
        return Ok(begins_like_blob(file)? && read_blob(file).is_ok());
    }
    // A snapshot ends with the length of its content, and the checksum of that content.
    let bytes = fs::read(file).map_err(cannot("read", file))?;
    let Some((content, ending)) = bytes.split_last_chunk::<12>() else { return Ok(false) };
    Ok(ending[..8] == (content.len() as u64).to_le_bytes()
        && ending[8..] == crc32fast::hash(content).to_le_bytes())
}

fn is_in_blobs(file: &Path) -> bool {
    !is_snapshot_name(file.file_name().unwrap_or_default().as_encoded_bytes())
}

/// A blob file begins with a checksum and a type tag. A crash can leave the tag missing or zero.
fn begins_like_blob(file: &Path) -> io::Result<bool> {
    let mut tag = [0];
    if file.is_file() && file_bytes(file)? > 4 {
        let read = File::open(file).and_then(|open| open.read_exact_at(&mut tag, 4));
        read.map_err(cannot("read", file))?;
    }
    Ok(file.is_file() && (tag == [0] || BLOB_KINDS.contains(&tag[0])))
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
