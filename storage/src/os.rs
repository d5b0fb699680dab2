//! System calls that the standard library lacks. They work on Linux and macOS.

use std::fs::File;
use std::io;

use rustix::fs::fstatvfs;

/// The size of a file system.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DiskSpace {
    /// The space available to an unprivileged process.
    pub(crate) free_bytes: u64,
    pub(crate) total_bytes: u64,
}

/// The size of the file system that holds a file.
pub(crate) fn disk_space(file: &File) -> io::Result<DiskSpace> {
    let disk = fstatvfs(file)?;
    Ok(DiskSpace {
        free_bytes: disk.f_bavail * disk.f_frsize,
        total_bytes: disk.f_blocks * disk.f_frsize,
    })
}

/// The effective user ID of the process.
pub(crate) fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}
