//! One run of the suite: its processes, signals and output.

use std::fs::{self, File};
use std::io::{self, PipeReader, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use settings::flags;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use system::{os, output_file, shell};
use tempfile::TempDir;

use super::folder::{Ending, Folder};
use super::{Error, environment};
use crate::command_line::stale_check::Suite;
use crate::run::{RunError, exit_code};
use crate::run_environment::Environment;
use crate::server::Server;

/// How long processes get to end by themselves.
const GRACE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);

pub(super) struct Runner<'a> {
    suite: &'a Suite,
    server: &'a dyn Server,
    signals: Signals,
    pub(super) temporary: TempDir,
    /// The first signal that has asked this process to stop.
    interruption: Option<i32>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(suite: &'a Suite, server: &'a dyn Server) -> Result<Self, Error> {
        let caught = os::not_ignored([SIGHUP, SIGINT, SIGQUIT, SIGTERM]).chain([SIGCHLD]);
        let signals = Signals::new(caught).map_err(RunError::Wait)?;
        // The name is short, because the suite may create Unix sockets below it.
        let temporary = output_file::private_directory("stale");
        let temporary = temporary.map_err(Error::at(&std::env::temp_dir()))?;
        Ok(Self { suite, server, signals, temporary, interruption: None })
    }

    /// Runs the suite, and saves its output and records in `folder`.
    pub(super) fn run(&mut self, folder: &Folder, lag: Option<&str>) -> Result<(), Error> {
        let output = folder.create()?;
        let mut added =
            format!("{} --record-writes={}", self.suite.flags, shell::quoted(folder.path()));
        added.extend(lag.map(|lag| format!(" --watch-lag='{lag}'")));
        let settings = flags::parse_added(added.as_ref());
        let settings = settings.map_err(|errors| Error::Setup(errors.join("\n")))?;

        // As under `run`, this server takes the place of the user's cluster.
        let server = self.server.start_temporary(settings).map_err(RunError::from)?;
        let directory = &self.temporary.path().join(if lag.is_some() { "2" } else { "1" });
        fs::create_dir(directory).map_err(Error::at(directory))?;
        let kubeconfig = directory.join("kubeconfig");
        server.write_kubeconfig(&kubeconfig).map_err(RunError::from)?;
        let mut environment = Environment::new(server.url(), &kubeconfig, directory)
            .map_err(RunError::Environment)?;
        environment::prepare(&mut environment, &added, directory)?;

        self.check_interruption()?;
        let title = lag
            .map_or("1 of 2, without lag".into(), |lag| format!("2 of 2, with --watch-lag={lag}"));
        drop(writeln!(io::stderr(), "stale-check: run {title}"));
        let status = self.execute(&environment, output, folder.path())?;
        drop(server);
        // Servers that envtest has not stopped are in their own process groups, so they exit only
        // once they notice that their parent has exited.
        wait_until(|| !folder.is_being_written());
        self.check_interruption()?;
        folder.finish(&Ending { exit_code: exit_code(status), lag: lag.map(str::to_owned) })
    }

    fn execute(
        &mut self,
        environment: &Environment,
        output: File,
        folder: &Path,
    ) -> Result<ExitStatus, Error> {
        let Suite { program, arguments, .. } = self.suite;
        let (reader, writer) = io::pipe().map_err(RunError::Wait)?;
        let spawned = Command::new(program)
            .args(arguments)
            .env_clear()
            .envs(&environment.variables)
            .stdin(Stdio::null())
            .stdout(writer.try_clone().map_err(RunError::Wait)?)
            .stderr(writer)
            .process_group(0)
            .spawn();
        let mut child =
            spawned.map_err(|source| RunError::Spawn { program: program.clone(), source })?;

        let guard = guard(&child, self.temporary.path());
        let (copying, copied) = mpsc::sync_channel(1);
        thread::spawn(move || copying.send(copy(reader, output)));
        let status = self.wait(&mut child);

        // Processes that the suite leaves running would disturb the next run.
        os::signal_group(&child, SIGTERM);
        if !wait_until(|| !os::has_group(&child)) {
            os::signal_group(&child, SIGKILL);
        }
        drop(guard.and_then(|mut guard| guard.kill().and_then(|()| guard.wait())));

        // The wait is limited, because a daemon that the suite started may keep the pipe open.
        copied.recv_timeout(GRACE).unwrap_or(Ok(())).map_err(Error::at(folder))?;
        status
    }

    /// Passes the first signal on to all processes of the suite. A second one kills them.
    fn wait(&mut self, child: &mut Child) -> Result<ExitStatus, Error> {
        loop {
            if let Some(status) = child.try_wait().map_err(RunError::Wait)? {
                return Ok(status);
            }
            if os::waits_for_terminal(child) {
                os::signal_group(child, SIGKILL);
                drop(child.wait());
                return Err(Error::Terminal);
            }
            for signal in self.signals.wait().filter(|signal| *signal != SIGCHLD) {
                os::signal_group(child, self.interruption.map_or(signal, |_| SIGKILL));
                self.interruption.get_or_insert(signal);
            }
        }
    }

    fn check_interruption(&mut self) -> Result<(), Error> {
        let pending = self.signals.pending().find(|signal| *signal != SIGCHLD);
        self.interruption.or(pending).map_or(Ok(()), |signal| Err(Error::Interrupted(signal)))
    }
}

/// Starts a shell that kills the suite and removes `temporary` if this process dies, which closes
/// the shell's input. Killing our process group reaches neither that shell nor the suite.
fn guard(suite: &Child, temporary: &Path) -> io::Result<Child> {
    Command::new("/bin/sh")
        .args(["-c", r#"read -r _; kill -KILL "-$0"; sleep 1; rm -rf "$1""#])
        .arg(suite.id().to_string())
        .arg(temporary)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()
}

/// Polls `is_done`, and returns whether it became true within [`GRACE`].
fn wait_until(is_done: impl Fn() -> bool) -> bool {
    (0..GRACE.as_millis() / POLL.as_millis()).any(|_| {
        is_done() || {
            thread::sleep(POLL);
            false
        }
    })
}

/// Copies the suite's output to a file and to standard error.
fn copy(mut from: PipeReader, mut file: File) -> io::Result<()> {
    let mut buffer = [0; 8192];
    let mut ends_line = true;
    loop {
        match from.read(&mut buffer) {
            Ok(0) => {
                // End the last line, because on a terminal the report follows directly.
                drop(io::stderr().write_all(if ends_line { b"" } else { b"\n" }));
                return Ok(());
            }
            Ok(length) => {
                ends_line = buffer[..length].ends_with(b"\n");
                file.write_all(&buffer[..length])?;
                drop(io::stderr().write_all(&buffer[..length]));
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}
