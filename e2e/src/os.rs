//! System calls that the standard library lacks, and functions that differ between Linux and macOS.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use rustix::event::{PollFd, PollFlags, Timespec, poll};
pub use rustix::process::Signal;
use rustix::process::{Pid, Resource, Rlimit, getrlimit, setrlimit};

fn pid(number: u32) -> io::Result<Pid> {
    Pid::from_raw(number.cast_signed()).ok_or_else(|| io::ErrorKind::InvalidInput.into())
}

/// Sends a signal to a process.
///
/// # Errors
///
/// If there is no such process.
pub fn kill(process: u32, signal: Signal) -> io::Result<()> {
    Ok(rustix::process::kill_process(pid(process)?, signal)?)
}

/// Kills a process and all its descendants, even if they are in other process groups.
pub(crate) fn kill_with_descendants(process: u32) {
    // A stopped process cannot start or reap children, so their IDs cannot be reused meanwhile.
    let _stopped = kill(process, Signal::STOP);
    let children = children(process);
    for child in children.split_whitespace().filter_map(|id| id.parse().ok()) {
        kill_with_descendants(child);
    }
    let _killed = kill(process, Signal::KILL);
}

/// The IDs of a process's children, separated by white space.
#[cfg(target_os = "linux")]
fn children(process: u32) -> String {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten();
    let files = threads.flatten().map(|thread| thread.path().join("children"));
    files.filter_map(|file| std::fs::read_to_string(file).ok()).collect()
}

#[cfg(not(target_os = "linux"))]
fn children(process: u32) -> String {
    let output = std::process::Command::new("pgrep").args(["-P", &process.to_string()]).output();
    output.ok().and_then(|it| String::from_utf8(it.stdout).ok()).unwrap_or_default()
}

/// Whether this process ignores SIGHUP, as it does under `nohup`. Only Linux reports it.
pub(crate) fn ignores_hangup() -> Option<bool> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    // The lowest bit stands for signal 1.
    u64::from_str_radix(mask.trim(), 16).ok().map(|mask| mask & 1 == 1)
}

/// Raises this process's soft limit on open files to its hard limit.
pub fn raise_open_files_limit() -> io::Result<()> {
    /// macOS reports no hard limit, but can refuse a soft limit above this.
    const MACOS_OPEN_MAX: u64 = 10_240;

    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    match raise(limit.maximum) {
        Err(_) if cfg!(target_os = "macos") => Ok(raise(limit.current.max(Some(MACOS_OPEN_MAX)))?),
        raised => Ok(raised?),
    }
}

/// Limits the size of the files that another process writes; `None` lifts the limit.
///
/// # Errors
///
/// If there is no such process.
#[cfg(target_os = "linux")]
pub fn limit_file_size(process: u32, bytes: Option<u64>) -> io::Result<()> {
    let limit = Rlimit { current: bytes, maximum: None };
    rustix::process::prlimit(Some(pid(process)?), Resource::Fsize, limit)?;
    Ok(())
}

/// `/proc/<pid>/status`; `None` without such a process.
#[cfg(target_os = "linux")]
pub(crate) fn process_status(process: u32) -> Option<String> {
    std::fs::read_to_string(format!("/proc/{process}/status")).ok()
}

/// Imitates the memory lines of Linux's `/proc/<pid>/status`. `ps` reports no peak, so the current
/// size is used for both.
#[cfg(not(target_os = "linux"))]
pub(crate) fn process_status(process: u32) -> Option<String> {
    let mut ps = std::process::Command::new("ps");
    let output = ps.args(["-o", "rss=", "-p", &process.to_string()]).output().ok()?;
    let kilobytes: u64 = std::str::from_utf8(&output.stdout).ok()?.trim().parse().ok()?;
    Some(format!("VmRSS: {kilobytes} kB\nVmHWM: {kilobytes} kB\n"))
}

/// Sets the peak resident memory of a process to its current size.
#[cfg(target_os = "linux")]
pub(crate) fn reset_peak_memory(process: u32) -> io::Result<()> {
    std::fs::write(format!("/proc/{process}/clear_refs"), "5")
}

/// There is no peak to reset: [`process_status`] reports the current size.
#[cfg(not(target_os = "linux"))]
pub(crate) fn reset_peak_memory(_process: u32) -> io::Result<()> {
    Ok(())
}

/// The exact CPU time of a process, including its threads that have ended. `None` if there is no
/// such process.
#[cfg(target_os = "linux")]
pub(crate) fn processor_time(process: u32) -> Option<Duration> {
    let process = nix::unistd::Pid::from_raw(process.try_into().ok()?);
    Some(nix::time::clock_getcpuclockid(process).ok()?.now().ok()?.into())
}

/// The user and system time of a process, which `ps` prints as `minutes:seconds`.
#[cfg(not(target_os = "linux"))]
pub(crate) fn processor_time(process: u32) -> Option<Duration> {
    let mut ps = std::process::Command::new("ps");
    let output = ps.args(["-o", "time=", "-p", &process.to_string()]).output().ok()?;
    let mut parts = std::str::from_utf8(&output.stdout).ok()?.trim().split(':');
    let seconds = parts.try_fold(0.0, |sum, part| Some(sum * 60.0 + part.parse::<f64>().ok()?))?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// How many files a process has open. Linux only.
pub(crate) fn open_files(process: u32) -> io::Result<usize> {
    Ok(std::fs::read_dir(format!("/proc/{process}/fd"))?.count())
}

/// Whether a process exists and is not a zombie. Linux only.
#[must_use]
pub fn is_running(process: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with(['Z', 'X']))
}

/// The files below a directory that any process has open. Linux only.
#[must_use]
pub fn open_files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = |path: PathBuf| std::fs::read_dir(path).into_iter().flatten().flatten();
    let processes = entries(PathBuf::from("/proc"));
    let descriptors = processes.flat_map(|process| entries(process.path().join("fd")));
    let open = descriptors.filter_map(|descriptor| std::fs::read_link(descriptor.path()).ok());
    open.filter(|path| path.starts_with(directory)).collect()
}
