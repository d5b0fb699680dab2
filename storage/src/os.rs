//! System calls that the standard library lacks. They work on Linux and macOS.

use std::io;
use std::path::Path;

use rustix::fs::{CWD, RenameFlags, renameat_with, statvfs};

/// The size of a file system.
pub(crate) struct DiskSpace {
    /// The space available to an unprivileged process.
    pub(crate) free_bytes: u64,
    pub(crate) total_bytes: u64,
}

/// The size of the file system that holds a path.
pub(crate) fn disk_space(path: &Path) -> io::Result<DiskSpace> {
    let disk = statvfs(path)?;
    Ok(DiskSpace {
        free_bytes: disk.f_bavail * disk.f_frsize,
        total_bytes: disk.f_blocks * disk.f_frsize,
    })
}

/// Swaps two paths atomically.
pub(crate) fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE)?)
}

/// The user whose permissions the process has.
pub(crate) fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}
