//! Finds room for a log's copy in memory on Linux, within the limits of machine and container.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use rustix::fs::{FsWord, MemfdFlags, memfd_create, statfs};

const TMPFS_MAGIC: FsWord = 0x0102_1994;
/// The size of the largest store whose copy goes into memory although its disk has room.
const PREFERRED_BYTES_MAX: u64 = 64 << 20;
/// Such a copy needs this multiple of its size in free memory. Reading it can take more memory than
/// the copy itself, and saving time is not worth being killed at a container's limit.
const PREFERRED_FREE_FACTOR: u64 = 8;

/// Whether a copy of this size is better made in memory than on disk. sled syncs the log that it
/// opens, so a copy on disk makes the start wait until all of it is written and deleted again.
pub(super) fn prefers_memory(bytes: u64) -> bool {
    is_small(bytes, free_memory_bytes(Path::new("/")))
}

fn is_small(bytes: u64, free_bytes: Option<u64>) -> bool {
    free_bytes.is_some_and(|free| bytes <= PREFERRED_BYTES_MAX.min(free / PREFERRED_FREE_FACTOR))
}

/// Creates an empty file in memory, if there is enough for a copy of this size.
pub(super) fn create_memory_file(bytes: u64) -> io::Result<File> {
    if !fits_in_memory(bytes) {
        return Err(io::ErrorKind::OutOfMemory.into());
    }
    Ok(File::from(memfd_create("apiserver-store", MemfdFlags::CLOEXEC)?))
}

/// Whether `directory` keeps its files in memory, and a copy of this size would use too much.
pub(super) fn would_exhaust_memory(directory: &Path, bytes: u64) -> bool {
    statfs(directory).is_ok_and(|system| system.f_type == TMPFS_MAGIC) && !fits_in_memory(bytes)
}

/// Whether a copy of this size takes at most half of the free memory. The rest is left for reading
/// the copy, because the kernel kills a process that runs out of memory.
fn fits_in_memory(bytes: u64) -> bool {
    free_memory_bytes(Path::new("/")).is_none_or(|free| bytes <= free / 2)
}

/// Returns how much more memory the machine and all cgroups of this process allow it to use.
fn free_memory_bytes(root: &Path) -> Option<u64> {
    let kilobytes = read_field(&root.join("proc/meminfo"), "MemAvailable:");
    let mut amounts = Vec::from_iter(kilobytes.map(|kilobytes| kilobytes << 10));
    for line in fs::read_to_string(root.join("proc/self/cgroup")).unwrap_or_default().lines() {
        let Some((hierarchy, own_group)) = line.split_once(":/") else { continue };
        // The usage leaves out the page cache, which the kernel can reclaim.
        let (mount, limit_file, usage_fields) = match hierarchy.split_once(':') {
            Some((_, "")) => ("sys/fs/cgroup", "memory.max", ["anon", "shmem"]),
            Some((_, "memory")) => {
                ("sys/fs/cgroup/memory", "memory.limit_in_bytes", ["total_rss", "total_shmem"])
            }
            _ => continue,
        };
        for group in Path::new(own_group).ancestors() {
            let folder = root.join(mount).join(group);
            let limit = fs::read_to_string(folder.join(limit_file)).unwrap_or_default();
            let Ok(limit) = limit.trim().parse::<u64>() else { continue };
            let statistics = folder.join("memory.stat");
            let used = usage_fields.iter().filter_map(|name| read_field(&statistics, name)).sum();
            amounts.push(limit.saturating_sub(used));
        }
    }
    amounts.into_iter().min()
}

/// Reads the number that follows the word `name` in a file.
fn read_field(file: &Path, name: &str) -> Option<u64> {
    let text = fs::read_to_string(file).ok()?;
    text.split_whitespace().skip_while(|word| *word != name).nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_preferred_to_the_disk_only_if_plenty_is_free() {
        // All sizes are in MiB.
        for (store, free, expected) in [
            (52, Some(1024), true),
            (52, Some(128), false),
            (8, Some(128), true),
            (65, Some(8192), false),
            (1, None, false),
        ] {
            let free_bytes = free.map(|free| free << 20);
            assert_eq!(is_small(store << 20, free_bytes), expected, "{store} {free:?}");
        }
    }

    #[test]
    fn the_tightest_limit_decides_how_much_memory_is_free() {
        let root = tempfile::tempdir().unwrap();
        // Each row adds a file to those of the rows above it.
        let rows = [
            ("proc/self/cgroup", "4:memory:/docker/a\n0::/system.slice/a.service\n", None),
            ("proc/meminfo", "MemFree: 1 kB\nMemAvailable:   2 kB\n", Some(2048)),
            ("sys/fs/cgroup/system.slice/a.service/memory.max", "max\n", Some(2048)),
            ("sys/fs/cgroup/system.slice/memory.max", "900\n", Some(900)),
            ("sys/fs/cgroup/system.slice/memory.stat", "anon 90\nfile 700\nshmem 10\n", Some(800)),
            ("sys/fs/cgroup/memory/memory.limit_in_bytes", "500\n", Some(500)),
            ("sys/fs/cgroup/memory/memory.stat", "total_rss_huge 1\ntotal_rss 600\n", Some(0)),
        ];
        for (file, text, expected) in rows {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
            assert_eq!(free_memory_bytes(root.path()), expected, "{file}");
        }
    }
}
