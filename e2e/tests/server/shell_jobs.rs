//! How `run` and `stale-check`, which wrap another command, treat signals when a shell starts them.

use std::io::{BufRead as _, BufReader};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, ExitStatus, Stdio};

use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;

use crate::support::{server_binary, with_default_signals};

const WRAPPERS: [&str; 2] = ["run", "stale-check"];

/// A wrapper in a process group of its own, as a shell starts it.
struct ShellJob {
    wrapper: Child,
    /// The working, home and temporary directory.
    folder: TempDir,
}

impl ShellJob {
    /// Runs `setup` in the shell that then becomes the wrapper.
    fn start(setup: &str, wrapper: &str, script: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut shell = with_default_signals("sh");
        shell.args(["-c", &format!("{setup}\nexec \"$@\""), "sh"]).arg(server_binary());
        shell.args([wrapper, "--", "sh", "-c", script]).process_group(0).current_dir(&folder);
        shell.env("HOME", folder.path()).env("TMPDIR", folder.path());
        shell.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
        Self { wrapper: shell.spawn().unwrap(), folder }
    }

    /// Reads the wrapper's standard error up to the line `expected`, and fails if it never appears.
    fn expect_line(&mut self, expected: &str) {
        let mut lines = BufReader::new(self.wrapper.stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap() == expected), "{expected:?} was never printed");
    }

    /// Waits for the wrapper to exit, and asserts that it left no files in its directory.
    fn finish(mut self) -> ExitStatus {
        let status = self.wrapper.wait().unwrap();
        let left: Vec<_> = self.folder.path().read_dir().unwrap().collect();
        assert!(left.is_empty(), "{left:?}");
        status
    }
}

#[test]
fn ignored_signals_stay_ignored_in_the_wrapper_and_in_its_command() {
    let signals = "HUP INT QUIT TERM USR1 USR2";
    let script = format!("for it in {signals}; do kill -s $it $PPID $$; done; echo survived >&2");
    for wrapper in WRAPPERS {
        let mut job = ShellJob::start(&format!("trap '' {signals}"), wrapper, &script);
        job.expect_line("survived");
        // `stale-check` exits with 4 (nothing was checked), because the script makes no writes.
        assert_eq!(job.finish().code(), Some(if wrapper == "run" { 0 } else { 4 }), "{wrapper}");
    }
}

#[test]
fn a_wrapper_cleans_up_and_dies_of_sigint_but_exits_after_another_signal() {
    for wrapper in WRAPPERS {
        for (signal, expected) in
            [(Signal::INT, (None, Some(2))), (Signal::TERM, (Some(143), None))]
        {
            let mut job = ShellJob::start("", wrapper, "echo started >&2; exec sleep 60");
            job.expect_line("started");
            kill_process_group(Pid::from_child(&job.wrapper), signal).unwrap();
            let status = job.finish();
            assert_eq!((status.code(), status.signal()), expected, "{wrapper}");
        }
    }
}

#[test]
fn a_command_that_handles_sigint_keeps_its_exit_code() {
    let script = "trap 'exit 130' INT; kill -s INT $PPID; while :; do sleep 0.02; done";
    assert_eq!(ShellJob::start("", "run", script).finish().code(), Some(130));
}
