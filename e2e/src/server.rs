//! Runs the server as a child process that is killed on drop.

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

pub use crate::os::Signal;

use crate::bench::process::without_inherited_flags;
use crate::binary::home;
use crate::clock::poll;
use crate::error::Error;
use crate::http::Address;
use crate::target::{TOKENS, Target};

const READY_WAIT: Duration = Duration::from_secs(120);

/// The interval between checks whether a process has exited.
const POLL: Duration = Duration::from_millis(2);

/// How many lines of the log are shown when something fails.
const TAIL_LINES: usize = 40;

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
            // Without identity leases the server writes nothing by itself, so tests know every
            // revision.
            .flag("--feature-gates=APIServerIdentity=false")
            .flag(format!("--storage-backend={backend}"))
            .path_flag("--data-dir", &folder.join("data"))
            .path_flag("--kubeconfig-out", &folder.join("kubeconfig"))
            .path_flag("--token-auth-file", &home().join("data/tokens.csv"))
    }

    /// Adds a flag. If a flag is repeated, the last one wins.
    #[must_use]
    pub fn flag(mut self, flag: impl Into<OsString>) -> Self {
        self.flags.push(flag.into());
        self
    }

    pub(crate) fn without_flag(mut self, flag: &str) -> Self {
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
        let (mut server, ready) = self.spawn()?;
        let why = match ready.as_ref().map(|ready| ready.recv_timeout(READY_WAIT)) {
            Some(Ok(line)) => {
                let url = line.find("https://").map_or("", |at| &line[at..]);
                server.target = Some(Target::new(Address::parse(url)?, TOKENS));
                server.ready_line = line;
                return Ok(server);
            }
            Some(Err(RecvTimeoutError::Timeout)) => format!("not ready after {READY_WAIT:?}"),
            Some(Err(RecvTimeoutError::Disconnected)) | None => match server.wait(READY_WAIT) {
                Some(status) => format!("ended before it was ready: {status}"),
                None => "closed its standard output before it was ready".to_owned(),
            },
        };
        let program = self.binary.display().to_string();
        Err(Error::Program { program, why: format!("{why}\n{}", server.log_tail()) })
    }

    /// Starts the server and kills it after the delay `after`, whether or not it is ready.
    ///
    /// # Errors
    ///
    /// [`Error::File`] if it cannot be started.
    pub fn start_and_kill(&self, after: Duration) -> Result<(), Error> {
        let (server, _ready) = self.spawn()?;
        std::thread::sleep(after);
        drop(server);
        Ok(())
    }

    fn spawn(&self) -> Result<(Server, Option<Receiver<String>>), Error> {
        let log = self.folder.join("stderr.log");
        let mut child = without_inherited_flags(&self.binary)
            .args(&self.flags)
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .current_dir(&self.folder)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(File::create(&log).map_err(Error::file(&log))?)
            .spawn()
            .map_err(Error::file(&self.binary))?;
        let (reader, ready) = child.stdout.take().map(read_ready_line).unzip();
        let server = Server { child, reader, log, ready_line: String::new(), target: None };
        Ok((server, ready))
    }

    /// Runs the binary with only these flags, and waits for it to exit.
    ///
    /// # Errors
    ///
    /// [`Error::Program`] if it does not exit in time.
    pub fn run_to_end(&self, flags: &[&str]) -> Result<Ended, Error> {
        let [out, err] = ["stdout.txt", "stderr.txt"].map(|name| self.folder.join(name));
        let create = |path: &Path| File::create(path).map_err(Error::file(path));
        let child = without_inherited_flags(&self.binary)
            .args(flags)
            .current_dir(&self.folder)
            .stdin(Stdio::null())
            .stdout(create(&out)?)
            .stderr(create(&err)?)
            .spawn()
            .map_err(Error::file(&self.binary))?;
        let mut server = Server {
            child,
            reader: None,
            log: err.clone(),
            ready_line: String::new(),
            target: None,
        };
        let read = |path: &Path| std::fs::read_to_string(path).map_err(Error::file(path));
        match server.wait(READY_WAIT) {
            Some(status) => Ok(Ended { status, stdout: read(&out)?, stderr: read(&err)? }),
            None => Err(Error::program(format!("{flags:?}"), "did not exit in time")),
        }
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
fn read_ready_line(stdout: ChildStdout) -> (JoinHandle<()>, Receiver<String>) {
    let (sender, receiver) = sync_channel(1);
    let reader = std::thread::spawn(move || {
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
    (reader, receiver)
}

/// A running server. Dropping it kills the process.
pub struct Server {
    child: Child,
    reader: Option<JoinHandle<()>>,
    log: PathBuf,
    ready_line: String,
    target: Option<Target>,
}

impl Server {
    /// The server's address and tokens.
    ///
    /// # Panics
    ///
    /// Never: `Launch::start` sets the address before it returns a server.
    #[must_use]
    #[expect(clippy::expect_used, reason = "set before a server is handed out")]
    pub fn target(&self) -> &Target {
        self.target.as_ref().expect("an address")
    }

    /// The line that the server printed when it became ready.
    #[must_use]
    pub fn ready_line(&self) -> &str {
        &self.ready_line
    }

    /// The process ID.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal. Does nothing if the process has exited.
    pub fn signal(&self, signal: Signal) {
        let _sent = crate::os::kill(self.child.id(), signal);
    }

    /// Waits up to `limit` for the process to exit. Returns `None` if it is still running.
    pub fn wait(&mut self, limit: Duration) -> Option<ExitStatus> {
        poll(limit, POLL, || self.child.try_wait().ok().flatten())
    }

    /// The last lines of the server's standard error.
    #[must_use]
    pub fn log_tail(&self) -> String {
        let log = std::fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // Errors are ignored: the process may already have exited and been reaped.
        let _killed = self.child.kill();
        let _reaped = self.child.wait();
        if let Some(reader) = self.reader.take() {
            let _joined = reader.join();
        }
    }
}
