//! After SIGTERM, SIGHUP or Ctrl-C, the `e2e` commands that are listed below leave no process and
//! no temporary folder.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};

use e2e::os::{self, Signal};
use eventually::wait_for;

use crate::support::write_program;

/// A stand-in for a server or a test suite. It never becomes ready, and starts a child in another
/// session, as envtest does. It appends both PIDs to `program.ids`.
const PROGRAM: &str = r#"#!/bin/sh
[ "$1" = envtest-assets ] && exit
setsid sleep 300 &
echo $$ $! >>"$0.ids"
wait
"#;

#[test]
fn an_interrupted_command_leaves_nothing_behind() {
    let folder = tempfile::tempdir().unwrap();
    let [program, ids, temporary] =
        ["program", "program.ids", "tmp"].map(|it| folder.path().join(it));
    write_program(&program, PROGRAM);
    fs::create_dir(&temporary).unwrap();
    let commands = [
        ("bench", ""),
        ("conformance", ""),
        ("crash", ""),
        ("robustness", ""),
        ("soak", ""),
        ("suite", ". --assets=. --emulated-version=1.34 -- ./program"),
    ];

    for ((command, flags), signal) in
        commands.into_iter().zip([Signal::TERM, Signal::INT, Signal::HUP].repeat(2))
    {
        fs::write(&ids, "").unwrap();
        // Set the handling of SIGHUP in either case, because the test itself may run under `nohup`.
        let hangup =
            if signal == Signal::HUP { "--default-signal=HUP" } else { "--ignore-signal=HUP" };

        let mut e2e = Command::new("env");
        e2e.args([hangup, env!("CARGO_BIN_EXE_e2e")]);
        e2e.args([command, "--server-binary"]).arg(&program).args(flags.split_whitespace());
        e2e.current_dir(&folder).env("TMPDIR", &temporary).stdout(Stdio::null());
        let mut e2e = e2e.spawn().unwrap();
        let started =
            wait_for(command).until(|| fs::read_to_string(&ids).unwrap(), |it| it.ends_with('\n'));
        assert_ne!(fs::read_dir(&temporary).unwrap().count(), 0, "{command}");

        if signal != Signal::HUP {
            // SIGHUP was ignored when `e2e` started, so it must have no effect.
            os::kill(e2e.id(), Signal::HUP).unwrap();
        }
        os::kill(e2e.id(), signal).unwrap();
        assert_eq!(e2e.wait().unwrap().signal(), Some(signal.as_raw()), "{command}");
        assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0, "{command}");
        for id in started.split_whitespace() {
            crate::wait_for_exit(id.parse().unwrap());
        }
    }
}
