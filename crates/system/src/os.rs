//! System calls that the standard library lacks, and helpers that differ between Linux and macOS.

use std::fs::{File, Metadata};
use std::io::{self, IsTerminal as _};
use std::os::fd::{AsFd, RawFd};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{
    Access, FlockOperation, Mode, OFlags, XattrFlags, access, fcntl_lock, fremovexattr, fsetxattr,
    fstat, getxattr, open, stat,
};
use rustix::process::{
    FlockType, Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions, fcntl_getlk, geteuid, getpgrp,
    getrlimit, getsid, kill_process, kill_process_group, setrlimit, setsid,
    test_kill_process_group, waitid,
};
use rustix::termios::{LocalModes, tcgetattr, tcgetpgrp};

/// The signal for a write past the limit on file sizes.
pub(crate) const SIGXFSZ: i32 = Signal::XFSZ.as_raw();

/// macOS reports no hard limit on open files, but may reject a soft one above `OPEN_MAX`.
const MACOS_OPEN_MAX: u64 = 10_240;

/// Clock ticks per second in `/proc/self/stat`; the same on every Linux.
const TICKS_PER_SECOND: f64 = 100.0;
const KILOBYTE: f64 = 1024.0;

/// The number of bytes that can be written without blocking once `poll` reports a pipe as writable.
pub const PIPE_BYTES: usize = if cfg!(target_os = "linux") { 4096 } else { 512 };

/// Waits up to `within` until a write would not block, and returns whether that is so. The write
/// may still fail.
pub(crate) fn becomes_writable(file: &impl AsFd, within: Duration) -> bool {
    let timeout = Timespec::try_from(within).unwrap_or_default();
    poll(&mut [PollFd::new(file, PollFlags::OUT)], Some(&timeout)) != Ok(0)
}

/// Whether the path is a named pipe.
pub fn is_pipe(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.file_type().is_fifo())
}

/// Opens a named pipe for non-blocking writes; `None` if it has no reader.
pub fn open_pipe(path: &Path) -> io::Result<Option<File>> {
    match open(path, OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()) {
        Err(rustix::io::Errno::NXIO) => Ok(None),
        opened => Ok(Some(opened?.into())),
    }
}

/// Like [`open_pipe`], but also opens the pipe for reading, so it succeeds without another reader.
pub fn open_both_ends(path: &Path) -> io::Result<File> {
    Ok(open(path, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// Whether a path exists and is read-only. A read-only mode counts even for root, who could write
/// anyway.
pub fn is_read_only(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| {
        metadata.permissions().readonly() || access(path, Access::WRITE_OK).is_err()
    })
}

/// Whether a path is a mount point, such as a file that is mounted into a container. Only Linux
/// reports it.
pub fn is_mount_point(path: &Path) -> bool {
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
        let found = statx(CWD, path, AtFlags::empty(), StatxFlags::empty());
        found.is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _unused = path;
        false
    }
}

/// Sets the name that `ps` and `pgrep` show for this process. Only Linux allows that.
pub fn set_process_name(name: &std::ffi::OsStr) {
    if cfg!(target_os = "linux") {
        drop(std::fs::write("/proc/self/comm", name.as_encoded_bytes()));
    }
}

/// The address of an abstract Unix socket that is shared by the processes of one container. The
/// socket has no file, so it needs no writable directory and disappears when its process exits.
/// Only Linux has such sockets.
pub fn container_socket(name: &str) -> io::Result<std::os::unix::net::SocketAddr> {
    #[cfg(target_os = "linux")]
    {
        use std::os::linux::net::SocketAddrExt as _;
        // Containers that share a network namespace also share abstract socket names. Each has its
        // own mount namespace, so add that to the name.
        let container = std::fs::read_link("/proc/self/ns/mnt").unwrap_or_default();
        let name = format!("{name} {}", container.display());
        std::os::unix::net::SocketAddr::from_abstract_name(name)
    }
    #[cfg(not(target_os = "linux"))]
    {
        let _unused = name;
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// This machine's name.
pub fn hostname() -> Option<String> {
    let system = rustix::system::uname();
    Some(system.nodename().to_string_lossy().into_owned()).filter(|name| !name.is_empty())
}

/// The soft limit on open files; `None` if there is none.
pub fn open_files_limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Raises the soft limit on open files as far as the system allows.
pub fn raise_open_files_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let raise = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    match raise(limit.maximum) {
        Err(_) if cfg!(target_os = "macos") => Ok(raise(limit.current.max(Some(MACOS_OPEN_MAX)))?),
        raised => Ok(raised?),
    }
}

/// Sends a signal to a child process that has not been reaped yet.
pub fn send_signal(child: &Child, signal: i32) -> io::Result<()> {
    let signal = Signal::from_named_raw(signal).ok_or(io::ErrorKind::InvalidInput)?;
    Ok(kill_process(Pid::from_child(child), signal)?)
}

/// Sends a signal to all remaining processes in the process group that `leader` created.
pub fn signal_group(leader: &Child, signal: i32) {
    if let Some(signal) = Signal::from_named_raw(signal) {
        let _sent = kill_process_group(Pid::from_child(leader), signal);
    }
}

/// Whether any process remains in the process group that `leader` created.
pub fn has_group(leader: &Child) -> bool {
    test_kill_process_group(Pid::from_child(leader)).is_ok()
}

/// Whether a child was stopped because its process group used the terminal from the background.
pub fn waits_for_terminal(child: &Child) -> bool {
    let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG;
    let status = waitid(WaitId::Pid(Pid::from_child(child)), options).ok().flatten();
    let signal = status.and_then(|status| status.stopping_signal());
    matches!(signal.and_then(Signal::from_named_raw), Some(Signal::TTIN | Signal::TTOU))
}

/// Filters out the signals that this process ignores. Install handlers only for the remaining ones,
/// because a handler would undo `nohup` for this process and for the programs that it starts.
pub fn not_ignored(signals: impl IntoIterator<Item = i32>) -> impl Iterator<Item = i32> {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    signals.into_iter().filter(move |signal| match mask {
        Some(mask) => (mask >> (signal - 1)) & 1 == 0,
        None => !is_ignored_by(&mut Command::new("/bin/sh"), *signal),
    })
}

/// Tests whether a signal is ignored, on systems without `/proc`. A shell inherits ignored signals
/// and cannot trap them, so the script succeeds only if the signal is ignored.
fn is_ignored_by(shell: &mut Command, signal: i32) -> bool {
    let script = format!("trap 'exit 1' {signal}; kill -{signal} $$; exit 0");
    shell.args(["-c", &script]).env_clear().stdin(Stdio::null());
    shell.status().is_ok_and(|status| status.success())
}

/// Whether a SIGINT or SIGQUIT with this sending process came from a key in the terminal.
pub fn is_from_keyboard(sender: Option<i32>) -> bool {
    let Some(sender) = sender else { return true };
    // macOS names the program that passed the key on, such as Terminal or sshd, as the sender.
    // Unlike a script that calls `kill`, that program is outside the terminal's session.
    let is_outside = || getsid(Pid::from_raw(sender)).is_ok_and(|its| Ok(its) != getsid(None));
    let is_in_foreground =
        || File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()));
    cfg!(target_os = "macos") && is_outside() && is_in_foreground()
}

/// Whether a file belongs to this process's user.
pub fn is_own(file: &Metadata) -> bool {
    file.uid() == geteuid().as_raw()
}

/// Copies the POSIX ACL of `from` to `to`, or removes the ACL of `to` if `from` has none. With an
/// ACL, a mode's group bits are the ACL's mask, so copying only the mode would give the owning
/// group the permissions that the ACL gave to others. Has no effect on macOS.
pub fn copy_access_list(from: &Path, to: &File) -> io::Result<()> {
    const NAME: &str = "system.posix_acl_access";
    let mut list = vec![0_u8; 1 << 16];
    match getxattr(from, NAME, &mut list[..]) {
        Ok(length) => fsetxattr(to, NAME, &list[..length], XattrFlags::empty())?,
        Err(_) => {
            // A new file may have inherited the default ACL of its directory.
            let _removed = fremovexattr(to, NAME);
        }
    }
    Ok(())
}

/// Starts a new session, which detaches this process from its parent's terminal and process group.
pub fn start_session() -> io::Result<()> {
    Ok(setsid().map(drop)?)
}

/// Sets close-on-exec on every file descriptor except `descriptors` and the three standard ones, so
/// that programs started later do not inherit it.
pub fn inherit_only(descriptors: &[RawFd]) {
    close_fds::set_fds_cloexec(3, descriptors);
}

/// Takes an `fcntl` lock on an existing file, so that other processes can look up the holder. The
/// lock is released when this process closes any descriptor of the file.
pub fn hold_lock(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).open(path)?;
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive)?;
    Ok(file)
}

/// The process that has called [`hold_lock`]. Its ID is unknown if it is in another PID namespace.
pub struct LockHolder(Option<Pid>);

/// Who holds the lock of [`hold_lock`], if anybody does.
pub fn lock_holder(file: &File) -> io::Result<Option<LockHolder>> {
    let lock = fcntl_getlk(file, &FlockType::WriteLock.into())?;
    // A holder on another machine has a negative ID, which `kill` would take for a process group.
    Ok(lock.map(|lock| LockHolder(lock.pid.filter(|id| id.as_raw_nonzero().is_positive()))))
}

impl LockHolder {
    /// The holder's process ID, if it is visible from this process.
    pub fn id(&self) -> Option<i32> {
        self.0.map(|id| id.as_raw_nonzero().get())
    }

    /// Sends a signal to the holder, and ignores errors. To see whether it has exited, check the
    /// lock again.
    pub fn signal(&self, signal: i32) {
        if let Some((id, signal)) = self.0.zip(Signal::from_named_raw(signal)) {
            let _sent = kill_process(id, signal);
        }
    }
}

/// Whether a file is `/dev/null`.
pub fn is_null_device(file: &impl AsFd) -> bool {
    let (Ok(file), Ok(null)) = (fstat(file), stat("/dev/null")) else { return false };
    (file.st_mode, file.st_rdev) == (null.st_mode, null.st_rdev)
}

/// The IDs of this process's ancestors, starting with its parent. Only Linux reports them, through
/// `/proc`, whose process IDs may belong to another PID namespace.
pub fn ancestors() -> impl Iterator<Item = u32> {
    let parent_of = |process: &str| {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse::<u32>().ok()
    };
    std::iter::successors(parent_of("self"), move |process| parent_of(&process.to_string()))
}

/// The name of the program that a process runs. Only Linux reports it.
pub fn name_of(process: u32) -> Option<String> {
    let name = std::fs::read_to_string(format!("/proc/{process}/comm")).ok()?;
    Some(name.trim_end().to_owned())
}

/// The standard error of a process, if it is a pipe or a terminal. Only Linux can open it.
pub fn standard_error_of(process: u32) -> Option<File> {
    open_console(&format!("/proc/{process}/fd/2"))
}

/// The terminal that controls this process.
pub fn terminal() -> Option<File> {
    open_console("/dev/tty")
}

/// Opens a pipe or terminal for non-blocking writes. Returns `None` for a regular file, because a
/// second descriptor would have its own offset, and the writers would overwrite each other.
fn open_console(path: &str) -> Option<File> {
    let kind = std::fs::metadata(path).ok()?.file_type();
    if !kind.is_fifo() && !kind.is_char_device() {
        return None;
    }
    let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = File::from(open(path, flags, Mode::empty()).ok()?);
    // After `stty tostop`, a write from the background would stop this process.
    let stops = tcgetattr(&file).is_ok_and(|it| it.local_modes.contains(LocalModes::TOSTOP));
    (kind.is_fifo() || (file.is_terminal() && !stops)).then_some(file)
}

/// The resource usage of this process. Only Linux reports it, through `/proc`.
#[derive(Debug)]
pub struct ProcessUsage {
    /// Resident memory.
    pub resident_bytes: Option<f64>,
    /// Virtual memory.
    pub virtual_bytes: Option<f64>,
    /// Open files and sockets.
    pub open_files: Option<usize>,
    /// User and system CPU time.
    pub cpu_seconds: Option<f64>,
}

/// Measures this process.
pub fn process_usage() -> ProcessUsage {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let status = read("/proc/self/status");
    // Do not count the descriptor that `read_dir` itself opens.
    let open_files = std::fs::read_dir("/proc/self/fd").map(|open| open.skip(1).count()).ok();
    ProcessUsage {
        resident_bytes: bytes(&status, "VmRSS:"),
        virtual_bytes: bytes(&status, "VmSize:"),
        open_files,
        cpu_seconds: cpu_seconds(&read("/proc/self/stat")),
    }
}

fn bytes(status: &str, name: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().strip_suffix("kB")?.trim().parse::<f64>().ok()? * KILOBYTE)
}

/// Parses the CPU time from `/proc/self/stat`. The program's name in it may contain spaces and
/// parentheses, so fields are counted from the last closing parenthesis.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, numbers) = stat.rsplit_once(") ")?;
    let mut times = numbers.split(' ').skip(11).map_while(|number| number.parse::<f64>().ok());
    Some((times.next()? + times.next()?) / TICKS_PER_SECOND)
}

/// Raises the limit on open files as far as allowed, as Go programs do. Shells often start with
/// 1,024, and each connection uses a descriptor. Returns the new limit, or `None` if unlimited.
pub fn raise_limit() -> Option<u64> {
    if let Err(error) = raise_open_files_limit() {
        tracing::warn!(%error, "the limit of open files stays as it is");
    }
    open_files_limit()
}

/// The CPU time that the calling thread has used.
pub fn thread_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    time.try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_tells_which_signals_it_has_inherited_as_ignored() {
        let signal = Signal::USR1.as_raw();
        for (action, is_ignored) in [("''", true), ("-", false)] {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", &format!(r#"trap {action} USR1; exec /bin/sh "$@""#), "sh"]);
            assert_eq!(is_ignored_by(&mut shell, signal), is_ignored);
        }
    }

    #[test]
    fn memory_and_cpu_time_are_parsed() {
        let status = "Name:\tx\nVmSize:\t   10 kB\nVmRSS:\t    2 kB\n";
        assert_eq!(bytes(status, "VmRSS:"), Some(2048.0));
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 1 0 0 0 150 50 0 0 20 0 4 0 900 1 1";
        assert_eq!(cpu_seconds(stat), Some(2.0));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn the_limit_on_open_files_is_raised_to_the_hard_limit() {
        let raised = raise_limit();
        let limit = getrlimit(Resource::Nofile);
        assert_eq!((limit.current, raised), (limit.maximum, limit.maximum));
        assert_eq!(raise_limit(), raised);
    }
}
