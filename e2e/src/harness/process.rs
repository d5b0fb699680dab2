//! Child processes.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _, Seek as _};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::interrupt::{CLEANUP, CleanupPhase, Registration};
use crate::clock::poll;
use crate::error::Error;
use crate::os::{self, Signal};

/// How long a start or a stop may take on a busy machine.
pub(crate) const READY_WAIT: Duration = Duration::from_secs(120);
const EXIT_POLL: Duration = Duration::from_millis(2);
/// How many lines of the log are shown when something fails.
const TAIL_LINES: usize = 40;

/// A child process that is killed on drop, and after an interrupt.
pub(crate) struct Process {
    child: Arc<Mutex<Child>>,
    program: String,
    log: Option<PathBuf>,
    _registration: Registration,
}

impl Process {
    pub(crate) fn spawn(command: &mut Command) -> Result<Self, Error> {
        let program = command.get_program().display().to_string();
        let mut cleanup = CLEANUP.lock();
        let child = Arc::new(Mutex::new(command.spawn().map_err(Error::file(&program))?));
        let shared = Arc::clone(&child);
        let registration = cleanup.add(CleanupPhase::Processes, move || kill(&mut shared.lock()));
        Ok(Self { child, program, log: None, _registration: registration })
    }

    /// Starts a server in the folder of its `log`, and without the environment variables that it
    /// reads settings from. Otherwise its default paths or settings could point at the user's data.
    pub(crate) fn start(
        program: &Path,
        log: &Path,
        flags: &[impl AsRef<OsStr>],
    ) -> Result<Self, Error> {
        Self::start_with(program, log, |command| command.args(flags))
    }

    /// Like [`Self::start`], with a function that adds arguments or other settings to the command.
    pub(crate) fn start_with(
        program: &Path,
        log: &Path,
        complete: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Result<Self, Error> {
        let mut command = match program.components().count() {
            1 => Command::new(program),
            _ => Command::new(std::path::absolute(program).map_err(Error::file(program))?),
        };

        for name in std::env::vars_os().filter_map(|(name, _)| name.into_string().ok()) {
            if ["APISERVER_FLAGS", "APISERVER_DEFAULT_FLAGS", "KUBECONFIG"].contains(&name.as_str())
                || (name.starts_with("ETCD_") && name != "ETCD_UNSUPPORTED_ARCH")
            {
                command.env_remove(name);
            }
        }

        command.current_dir(log.with_file_name(".")).stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(File::create(log).map_err(Error::file(log))?);
        let mut process = Self::spawn(complete(&mut command))?;
        process.log = Some(log.to_owned());
        Ok(process)
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.lock().id()
    }

    pub(crate) fn take_stdin(&self) -> Option<ChildStdin> {
        self.child.lock().stdin.take()
    }

    pub(crate) fn take_stdout(&self) -> Option<ChildStdout> {
        self.child.lock().stdout.take()
    }

    /// Sends a signal, unless the process has ended: its ID may then belong to another process.
    pub(crate) fn signal(&self, signal: Signal) {
        let mut child = self.child.lock();
        if matches!(child.try_wait(), Ok(None)) {
            let _sent = os::kill(child.id(), signal);
        }
    }

    pub(crate) fn kill(&self) {
        kill(&mut self.child.lock());
    }

    /// Waits for the process to exit. Returns `None` if it is still running after `limit`.
    pub(crate) fn wait(&self, limit: Duration) -> Option<ExitStatus> {
        poll(limit, EXIT_POLL, || self.child.lock().try_wait().ok().flatten())
    }

    /// Waits for the process to exit. Fails if it is still running after `limit`.
    pub(crate) fn finish(&self, limit: Duration) -> Result<ExitStatus, Error> {
        self.wait(limit).ok_or_else(|| self.error(&format!("still running after {limit:?}")))
    }

    /// Fails if the process has ended, with the message `ended {when}`.
    pub(crate) fn check_running(&self, when: &str) -> Result<(), Error> {
        let ended = self.wait(Duration::ZERO);
        ended.map_or(Ok(()), |status| Err(self.error(&format!("ended {when}: {status}"))))
    }

    /// An error with the program's name and the end of its log.
    pub(crate) fn error(&self, why: &str) -> Error {
        Error::program(&self.program, format!("{why}\n{}", self.log_tail()).trim_end())
    }

    pub(crate) fn log(&self) -> String {
        let log = self.log.as_ref().and_then(|path| std::fs::read(path).ok());
        String::from_utf8_lossy(&log.unwrap_or_default()).into_owned()
    }

    pub(crate) fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

fn kill(child: &mut Child) {
    if matches!(child.try_wait(), Ok(None)) {
        os::kill_with_descendants(child.id());
        let _reaped = child.wait();
    }
}

/// Like [`Command::output`], but runs a [`Process`], which is killed after an interrupt.
pub(crate) fn output(command: &mut Command) -> Result<Output, Error> {
    let failed = Error::io("reading a program's output");
    let mut errors = tempfile::tempfile().map_err(&failed)?;
    command.stdin(Stdio::null()).stdout(Stdio::piped());
    let process = Process::spawn(command.stderr(errors.try_clone().map_err(&failed)?))?;

    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    if let Some(mut pipe) = process.take_stdout() {
        io::copy(&mut pipe, &mut stdout).map_err(&failed)?;
    }

    let status = process.finish(READY_WAIT)?;
    errors.rewind().and_then(|()| errors.read_to_end(&mut stderr)).map_err(&failed)?;
    Ok(Output { status, stdout, stderr })
}

/// The standard output of a command that must succeed.
///
/// # Errors
///
/// If the command cannot be run or fails. In the second case the error has its standard error.
pub fn stdout_of(command: &mut Command) -> Result<String, Error> {
    let output = output(command)?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        return Err(Error::program(command.get_program().to_string_lossy(), said.trim_end()));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
