//! Runs the server as a child process that is killed on drop.

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{ChildStdout, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

pub use crate::os::Signal;

use crate::binary::home;
use crate::error::Error;
use crate::harness::{Process, READY_WAIT};
use crate::http::Address;
use crate::target::{TOKENS, Target};

/// The storage backend of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Backend {
    /// On disk.
    Sled,
    /// In memory.
    Memory,
}

/// Settings for starting a server. By default it has a free port, RBAC, and the tokens of the
/// recorded cases.
#[derive(Debug, Clone)]
pub struct Launch {
    binary: PathBuf,
    folder: PathBuf,
    flags: Vec<OsString>,
    variables: Vec<(OsString, OsString)>,
}

impl Launch {
    /// A server that keeps its files, and its log, below `folder`.
    #[must_use]
    pub fn new(binary: &Path, folder: &Path, backend: Backend) -> Self {
        let backend = match backend {
            Backend::Sled => "sled",
            Backend::Memory => "memory",
        };
        let launch = Self {
            // The path must be absolute, because the process starts in `folder`.
            binary: std::path::absolute(binary).unwrap_or_else(|_| binary.into()),
            folder: folder.into(),
            flags: Vec::new(),
            variables: Vec::new(),
        };

        launch
            .flag("--secure-port=0")
            .flag("--bind-address=127.0.0.1")
            .flag("--authorization-mode=RBAC")
            .flag("--service-cluster-ip-range=10.0.0.0/24")
            // Turn off the identity Lease, whose renewals would use up revisions at times that
            // tests cannot predict.
            .flag("--feature-gates=APIServerIdentity=false")
            .flag(format!("--storage-backend={backend}"))
            .path_flag("--data-dir", &folder.join("data"))
            .path_flag("--kubeconfig-out", &folder.join("kubeconfig"))
            .path_flag("--token-auth-file", &home().join("data/tokens.csv"))
    }

    /// Adds a flag. If a flag is repeated, the last one usually wins, but the values of a list such
    /// as `--authorization-mode` add up.
    #[must_use]
    pub fn flag(mut self, flag: impl Into<OsString>) -> Self {
        self.flags.push(flag.into());
        self
    }

    /// Removes a default flag, for a test whose own flags conflict with it.
    #[must_use]
    pub fn without_flag(mut self, flag: &str) -> Self {
        self.flags.retain(|given| given != flag);
        self
    }

    /// Adds an environment variable.
    #[must_use]
    pub fn variable(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.variables.push((name.into(), value.into()));
        self
    }

    fn path_flag(self, name: &str, path: &Path) -> Self {
        let mut flag = OsString::from(name);
        flag.push("=");
        flag.push(path);
        self.flag(flag)
    }

    /// The folder with the server's files and log.
    #[must_use]
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The kubeconfig that the server writes.
    #[must_use]
    pub fn kubeconfig(&self) -> PathBuf {
        self.folder.join("kubeconfig")
    }

    /// Starts the server and waits for its ready line.
    ///
    /// # Errors
    ///
    /// [`Error::Program`] with the tail of the log if the server does not become ready.
    pub fn start(&self) -> Result<Server, Error> {
        let process = self.spawn(Stdio::piped())?;
        let ready_line = match read_ready_line(process.take_stdout()).recv_timeout(READY_WAIT) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => {
                return Err(process.error(&format!("not ready after {READY_WAIT:?}")));
            }
            Err(RecvTimeoutError::Disconnected) => {
                let status = process.finish(READY_WAIT)?;
                return Err(process.error(&format!("ended before it was ready: {status}")));
            }
        };
        let url = ready_line.find("https://").map_or("", |at| &ready_line[at..]);
        Ok(Server { process, target: Target::new(Address::parse(url)?, TOKENS), ready_line })
    }

    /// Starts the server and kills it after the delay `after`, whether or not it is ready.
    ///
    /// # Errors
    ///
    /// [`Error::File`] if it cannot be started.
    pub(crate) fn start_and_kill(&self, after: Duration) -> Result<(), Error> {
        let _process = self.spawn(Stdio::null())?;
        std::thread::sleep(after);
        Ok(())
    }

    fn spawn(&self, stdout: Stdio) -> Result<Process, Error> {
        Process::start_with(&self.binary, &self.folder.join("stderr.log"), |command| {
            command.args(&self.flags).envs(self.variables.clone()).stdout(stdout)
        })
    }

    /// Runs the binary with only these flags, and waits for it to exit.
    ///
    /// # Errors
    ///
    /// [`Error::Program`] if it does not exit in time.
    pub fn run_to_end(&self, flags: &[&str]) -> Result<Ended, Error> {
        let [out, err] = ["stdout.txt", "stderr.txt"].map(|name| self.folder.join(name));
        let file = File::create(&out).map_err(Error::file(&out))?;
        let process = Process::start_with(&self.binary, &err, |it| it.args(flags).stdout(file))?;
        let status = process.finish(READY_WAIT)?;
        let stdout = std::fs::read_to_string(&out).map_err(Error::file(&out))?;
        Ok(Ended { status, stdout, stderr: process.log() })
    }

    /// The flags that [`Self::start`] uses, as text.
    #[must_use]
    pub fn flags(&self) -> Vec<String> {
        self.flags.iter().map(|flag| flag.to_string_lossy().into_owned()).collect()
    }
}

/// The exit status and output of a process.
#[derive(Debug)]
pub struct Ended {
    /// The exit status.
    pub status: ExitStatus,
    /// The standard output.
    pub stdout: String,
    /// The standard error.
    pub stderr: String,
}

/// Drains standard output in a thread, so that the server never blocks on it. The first line with a
/// URL is sent to the receiver.
fn read_ready_line(stdout: Option<ChildStdout>) -> Receiver<String> {
    let (sender, receiver) = sync_channel(1);
    std::thread::spawn(move || {
        let Some(stdout) = stdout else { return };
        let mut sender = Some(sender);
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            if line.contains("https://")
                && let Some(sender) = sender.take()
            {
                // The receiver is gone if the wait timed out.
                let _sent = sender.send(line);
            }
        }
    });
    receiver
}

/// A running server. Dropping it kills the process.
pub struct Server {
    pub(crate) process: Process,
    pub(crate) target: Target,
    pub(crate) ready_line: String,
}

impl Server {
    /// The server's address and tokens.
    #[must_use]
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// The line that the server printed when it became ready.
    #[must_use]
    pub fn ready_line(&self) -> &str {
        &self.ready_line
    }

    /// The process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Sends a signal. Does nothing if the process has exited.
    pub fn signal(&self, signal: Signal) {
        self.process.signal(signal);
    }

    /// Waits up to `limit` for the process to exit. Returns `None` if it is still running.
    pub fn wait(&mut self, limit: Duration) -> Option<ExitStatus> {
        self.process.wait(limit)
    }

    /// The last lines of the server's standard error.
    #[must_use]
    pub fn log_tail(&self) -> String {
        self.process.log_tail()
    }
}
