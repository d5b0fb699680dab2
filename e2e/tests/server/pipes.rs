//! Outputs that are named pipes, with a reader that comes late or stops reading.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileTypeExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use e2e::case::{Body, Call};
use e2e::server::{Backend, Launch, Server, Signal};
use eventually::wait_for;
use rustix::fs::OFlags;
use serde_json::json;
use tempfile::TempDir;

use crate::support::{KillOnDrop, Requests as _, launch, server_binary, stop};

const STOP_WAIT: Duration = Duration::from_secs(120);
const POLICY: &str = "apiVersion: audit.k8s.io/v1\nkind: Policy\nomitStages: [RequestReceived]\n\
    rules: [{level: Request, verbs: [create], resources: [{resources: [podtemplates]}]}]";

struct Pipe(TempDir);

impl Pipe {
    fn new() -> Self {
        let pipe = Self(tempfile::tempdir().unwrap());
        assert!(Command::new("mkfifo").arg(pipe.path()).status().unwrap().success());
        fs::write(pipe.0.path().join("policy"), POLICY).unwrap();
        pipe
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("pipe")
    }

    /// Fills the pipe's buffer. Returns a file that keeps the pipe open without reading from it.
    fn stall(&self) -> File {
        let flags = OFlags::NONBLOCK.bits().cast_signed();
        let mut file =
            File::options().read(true).write(true).custom_flags(flags).open(self.path()).unwrap();
        while file.write(b"\n").is_ok() {}
        file
    }

    fn start(&self, flags: &str) -> Server {
        let launch = launch(self.0.path(), Backend::Memory);
        flags.split(' ').fold(launch, Launch::flag).start().unwrap()
    }

    /// Reads the pipe while `work` runs and the server then shuts down. Returns all that was read.
    fn read(&self, server: Server, work: impl FnOnce(&Server)) -> String {
        let path = self.path();
        let reader = thread::spawn(|| io::read_to_string(File::open(path).unwrap()).unwrap());
        // Opening the pipe for writing blocks until the reader has opened its end.
        let writer = File::options().write(true).open(self.path()).unwrap();
        work(&server);
        stop(server, STOP_WAIT);
        drop(writer);
        reader.join().unwrap()
    }
}

fn create(server: &Server, count: usize, bytes: usize) {
    let container = json!({ "name": "a", "image": "a", "args": ["x".repeat(bytes)] });
    let template = json!({ "spec": { "containers": [container] } });
    let object = json!({ "metadata": { "generateName": "a" }, "template": template });
    let call = Call::of("POST", "/api/v1/namespaces/default/podtemplates");
    let call = call.with_body(Body::Json(object));
    for _ in 0..count {
        assert_eq!(server.status(&call), 201);
    }
}

#[test]
fn a_stalled_create_log_drops_lines_with_one_warning() {
    let pipe = Pipe::new();
    let _reader = pipe.stall();
    let server = pipe.start("--log-creates=pipe");
    create(&server, 20, 1);
    assert_eq!(server.log_tail().matches("--log-creates misses lines").count(), 1);
    stop(server, STOP_WAIT);
}

#[test]
fn a_create_log_keeps_its_lines_for_a_reader_that_comes_later() {
    let pipe = Pipe::new();
    let server = pipe.start("--log-creates=pipe");
    create(&server, 3, 1);
    assert_eq!(pipe.read(server, |server| create(server, 4, 1)), "podtemplates\n".repeat(7));
}

#[test]
#[ignore = "slow: waits until the shutdown gives up on the log"]
fn a_batching_audit_log_that_nobody_reads_holds_up_no_start_request_or_shutdown() {
    for has_reader in [false, true] {
        let pipe = Pipe::new();
        let _reader = has_reader.then(|| pipe.stall());
        let server =
            pipe.start("--audit-policy-file=policy --audit-log-path=pipe --audit-log-mode=batch");
        create(&server, 20, 1);
        stop(server, STOP_WAIT);
    }
}

#[test]
fn an_audit_log_that_is_a_pipe_gets_every_event_and_is_not_rotated() {
    for has_reader in [false, true] {
        let pipe = Pipe::new();
        let open = || File::options().read(true).write(true).open(pipe.path()).unwrap();
        let early = has_reader.then(open);
        let server =
            pipe.start("--audit-policy-file=policy --audit-log-path=pipe --audit-log-maxsize=1");
        let events = pipe.read(server, |server| {
            drop(early);
            create(server, 3, 600_000);
        });
        assert_eq!(events.lines().count(), 3);
        assert!(pipe.path().metadata().unwrap().file_type().is_fifo());
    }
}

/// Sends SIGTERM once `file` exists, which shows that the server has installed its signal handlers.
/// Returns the exit code.
fn terminate_after(server: Child, file: &Path) -> Option<i32> {
    let mut server = KillOnDrop(server);
    wait_for(&file.to_string_lossy()).until(|| file.metadata(), Result::is_ok).unwrap();
    e2e::os::kill(server.0.id(), Signal::TERM).unwrap();
    wait_for("the server's exit").until(|| server.0.try_wait().unwrap(), Option::is_some)?.code()
}

#[test]
fn a_signal_ends_a_server_whose_standard_output_or_kubeconfig_is_not_read() {
    for (flag, code) in [("--kubeconfig-out=file", 0), ("--kubeconfig-out=pipe", 1)] {
        let pipe = Pipe::new();
        let _reader = pipe.stall();
        let mut command = Command::new(server_binary());
        command.args(["--secure-port=0", "--log-creates=started", flag]).current_dir(&pipe.0);
        command.stdout(File::options().write(true).open(pipe.path()).unwrap());
        let server = command.stderr(Stdio::null()).spawn().unwrap();
        assert_eq!(terminate_after(server, &pipe.0.path().join("started")), Some(code), "{flag}");
    }
}
