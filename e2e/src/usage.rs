//! A process's resource usage: memory and threads from `/proc`, and the size of its files.

use std::io;
use std::path::Path;

use crate::os::process_status;

/// The kilobytes on a line of `/proc/<pid>/status`; `None` if there is no such process or line.
#[must_use]
pub fn kilobytes(pid: u32, line: &str) -> Option<u64> {
    number(&process_status(pid)?, line, " kB")
}

/// The number of threads of a process; `None` if it does not exist or the system is not Linux.
#[must_use]
pub fn threads(pid: u32) -> Option<u64> {
    number(&process_status(pid)?, "Threads", "")
}

fn number(status: &str, line: &str, unit: &str) -> Option<u64> {
    let value = status.lines().find_map(|l| l.strip_prefix(line)?.strip_prefix(':'))?;
    value.trim().strip_suffix(unit)?.parse().ok()
}

/// The total size of the files below a folder. Files that are deleted meanwhile are skipped.
///
/// # Errors
///
/// If the folder does not exist or cannot be read.
pub(crate) fn folder_bytes(folder: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let size = entry.metadata().and_then(|metadata| {
            if metadata.is_dir() { folder_bytes(&entry.path()) } else { Ok(metadata.len()) }
        });
        bytes += match size {
            Err(why) if why.kind() == io::ErrorKind::NotFound => 0,
            size => size?,
        };
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_found_by_its_whole_name_and_unit() {
        let status = "Name:\tx\nVmHWMx:\t1 kB\nVmHWM:\t  21504 kB\nThreads:\t3\n";
        assert_eq!(number(status, "VmHWM", " kB"), Some(21_504));
        assert_eq!(number(status, "Vm", " kB"), None);
        assert_eq!(number(status, "VmRSS", " kB"), None);
        assert_eq!(number(status, "Threads", " kB"), None);
        assert_eq!(number(status, "Threads", ""), Some(3));
    }

    #[test]
    fn a_folder_size_is_the_sum_of_its_files() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("a")).unwrap();
        std::fs::write(folder.path().join("a/b"), [0; 1000]).unwrap();
        std::fs::write(folder.path().join("c"), [0; 24]).unwrap();
        assert_eq!(folder_bytes(folder.path()).unwrap(), 1024);
        assert!(folder_bytes(&folder.path().join("absent")).is_err());
    }
}
