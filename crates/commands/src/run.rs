//! `apiserver run`: runs one command against a temporary server.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Child, Command, ExitCode, ExitStatus};

use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use signal_hook::low_level::emulate_default_handler;
use system::os;
use system::output_file::private_directory;

use super::run_environment::Environment;
use crate::command_line::Run;
use crate::server::{Server, ServerError};

const FORWARDED: [i32; 6] = [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];

/// The variable with which the pytest plugin names an exit code. When the command exits with that
/// code, the server is restarted, and the command runs again.
const RESTART_VARIABLE: &str = "APISERVER_RESTART_CODE";

#[derive(Debug, thiserror::Error)]
pub(super) enum RunError {
    #[error(transparent)]
    Server(#[from] ServerError),
    #[error("cannot create a temporary directory for the kubeconfig: {0}")]
    Directory(#[source] io::Error),
    #[error("cannot prepare the command's environment: {0}")]
    Environment(#[source] io::Error),
    #[error("--context {name:?} does not exist; the contexts are {known}")]
    Context { name: String, known: String },
    #[error("cannot run {program:?}: {source}")]
    Spawn { program: OsString, source: io::Error },
    #[error("cannot wait for the command: {0}")]
    Wait(#[source] io::Error),
}

impl RunError {
    /// 127 and 126 are what a shell returns for a command that is missing or cannot be executed.
    pub(super) fn exit_code(&self) -> ExitCode {
        match self {
            Self::Spawn { source, .. } if source.kind() == io::ErrorKind::NotFound => 127.into(),
            Self::Spawn { .. } => 126.into(),
            _ => ExitCode::FAILURE,
        }
    }
}

/// Starts the server, runs the command, cleans up, and returns how the command ended.
pub(super) fn run(
    Run { settings, program, arguments, context }: Run,
    server: &dyn Server,
) -> Result<ExitStatus, RunError> {
    // Signals are caught only after the server has started, so that Ctrl-C can end a slow start.
    let mut server = server.start_temporary(*settings)?;

    let caught = os::not_ignored(FORWARDED).chain([SIGCHLD]);
    let mut signals = SignalsInfo::<WithOrigin>::new(caught).map_err(RunError::Wait)?;
    let directory = private_directory("apiserver-run-").map_err(RunError::Directory)?;
    let kubeconfig = directory.path().join("kubeconfig");
    if let Some(name) = context {
        server
            .use_context(&name)
            .map_err(|known| RunError::Context { name, known: known.join(", ") })?;
    }
    server.write_kubeconfig(&kubeconfig)?;

    let environment = Environment::new(server.url(), &kubeconfig, directory.path())
        .map_err(RunError::Environment)?;
    let mut command = Command::new(&program);
    command.args(arguments).env_clear().envs(&environment.variables);
    let status = loop {
        let child = command
            .spawn()
            .map_err(|source| RunError::Spawn { program: program.clone(), source })?;
        // The open file limit is raised after the spawn, so that the command inherits the original
        // one.
        os::raise_limit();
        let status = wait(child, &mut signals).map_err(RunError::Wait)?;
        if !asks_for_restart(status) {
            break status;
        }
        server = server.restart()?;
    };
    if let Err(error) = environment.save_bash_env_additions() {
        tracing::warn!(%error, "what the command has appended to $BASH_ENV is lost");
    }
    Ok(status)
}

fn asks_for_restart(status: ExitStatus) -> bool {
    std::env::var(RESTART_VARIABLE).is_ok_and(|code| code == exit_code(status).to_string())
}

/// Waits for the command to end, and forwards signals to it meanwhile.
fn wait(mut child: Child, signals: &mut SignalsInfo<WithOrigin>) -> io::Result<ExitStatus> {
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        for origin in signals.wait() {
            // The terminal sends Ctrl-C to the whole process group, and a second signal makes many
            // programs skip their cleanup. So it is forwarded only if the command has left the
            // group, as `timeout` does.
            let has_own_copy = matches!(origin.signal, SIGINT | SIGQUIT)
                && os::is_from_keyboard(origin.process.map(|sender| sender.pid))
                && !os::has_group(&child);
            if origin.signal != SIGCHLD
                && !has_own_copy
                && let Err(error) = os::send_signal(&child, origin.signal)
            {
                tracing::warn!(%error, signal = origin.signal, "cannot forward a signal");
            }
        }
    }
}

/// Returns the command's exit code, or dies of SIGINT if the command did. A shell script stops at
/// Ctrl-C only if its child dies of that signal, and continues after an exit with code 130.
pub(super) fn end_as(status: ExitStatus) -> ExitCode {
    // The first process of a container cannot kill itself.
    if status.signal() == Some(SIGINT) && std::process::id() != 1 {
        drop(emulate_default_handler(SIGINT));
    }
    exit_code(status).into()
}

/// As a shell reports it: the command's own code, or 128 plus the signal that ended it.
pub(super) fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}
