//! System calls that the standard library lacks. They work on Linux and macOS.

use std::fs::{self, File};
use std::io;
use std::path::Path;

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

/// Copies a file into memory, and makes `to` a link to that copy. The link works only in this
/// process, and only while the returned file is open.
#[cfg(target_os = "linux")]
pub(crate) fn copy_without_disk_space(from: &Path, to: &Path) -> io::Result<File> {
    use std::os::fd::AsRawFd as _;

    use rustix::fs::{MemfdFlags, memfd_create};

    let mut original = File::open(from)?;
    // The kernel kills a process that runs out of memory, so leave half for reading the copy.
    if original.metadata()?.len() > usable_memory_bytes().unwrap_or(0) / 2 {
        return Err(io::ErrorKind::OutOfMemory.into());
    }
    let mut copy = File::from(memfd_create("apiserver-store", MemfdFlags::CLOEXEC)?);
    std::os::unix::fs::symlink(format!("/proc/self/fd/{}", copy.as_raw_fd()), to)?;
    io::copy(&mut original, &mut copy)?;
    Ok(copy)
}

/// Copies a file. On APFS, `fs::copy` makes a clone that shares the blocks of the original.
#[cfg(not(target_os = "linux"))]
pub(crate) fn copy_without_disk_space(from: &Path, to: &Path) -> io::Result<File> {
    use std::os::unix::fs::PermissionsExt as _;

    fs::copy(from, to)?;
    fs::set_permissions(to, fs::Permissions::from_mode(0o600))?;
    File::open(to)
}

/// The machine's available memory, or the container's memory limit if that is lower.
#[cfg(target_os = "linux")]
fn usable_memory_bytes() -> Option<u64> {
    let number_after = |label: &str, file: &str| -> Option<u64> {
        fs::read_to_string(file).ok()?.split_once(label)?.1.split_whitespace().next()?.parse().ok()
    };
    let available = number_after("MemAvailable:", "/proc/meminfo")? << 10;
    let limits = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
    limits.into_iter().filter_map(|file| number_after("", file)).chain([available]).min()
}
