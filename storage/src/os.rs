//! System calls that the standard library lacks. They work on Linux and macOS.

use std::fs::File;
use std::io;

use rustix::fs::fstatvfs;
use rustix::io::Errno;

/// The directory in which a process finds its open files by their descriptors.
pub(crate) const DESCRIPTORS: &str =
    if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };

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
    // A FUSE file system that does not know its size reports zero.
    if disk.f_blocks == 0 {
        return Err(io::ErrorKind::Unsupported.into());
    }
    Ok(DiskSpace {
        free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        total_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
    })
}

/// Whether a call on an open file failed because its file system lacks the operation.
pub(crate) fn is_unsupported(error: &io::Error) -> bool {
    let codes =
        [Errno::INVAL, Errno::NOTSUP, Errno::OPNOTSUPP, Errno::NOSYS, Errno::NOLCK, Errno::BADF];
    Errno::from_io_error(error).is_some_and(|code| codes.contains(&code))
}

/// The effective user ID of the process.
pub(crate) fn user_id() -> u32 {
    rustix::process::geteuid().as_raw()
}
