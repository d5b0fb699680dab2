//! Starts and stops the server and etcd.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use e2e::server::{Backend, Launch, Server, Signal};
use eventually::wait_for;
use tempfile::TempDir;

/// The Kubernetes version that the server reports without `--emulated-version`.
pub(crate) const DEFAULT_VERSION: &str = "v1.37.2";
/// The flag for a test that expects a response of Kubernetes 1.37, which a later version changes.
pub(crate) const AS_RECORDED: &str = "--emulated-version=1.37";

/// The absolute path of the program under test.
pub(crate) fn server_binary() -> PathBuf {
    std::path::absolute(e2e::binary::server().unwrap_or_else(|why| panic!("{why}"))).unwrap()
}

/// A command that runs `program` with the default handling of SIGHUP, SIGINT and SIGQUIT, which
/// are inherited as ignored if the tests run under `nohup` or in the background. The reset needs
/// GNU `env`, so it happens only on Linux.
pub(crate) fn with_default_signals(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new("env");
    command.args(cfg!(target_os = "linux").then_some("--default-signal=HUP,INT,QUIT"));
    command.arg(program);
    command
}

/// The default settings of a server that keeps its files in `folder`.
pub(crate) fn launch(folder: &Path, backend: Backend) -> Launch {
    // A shell's limit is often only 256 open files, which the connections of all tests share.
    drop(e2e::os::raise_open_files_limit());
    Launch::new(&server_binary(), folder, backend)
}

pub(crate) fn with_flags(launch: Launch, flags: &[&str]) -> Launch {
    flags.iter().fold(launch, Launch::flag)
}

pub(crate) fn start(launch: &Launch) -> Server {
    launch.start().unwrap_or_else(|why| panic!("{why}"))
}

/// Terminates the server, which must exit cleanly within `limit`.
#[track_caller]
pub(crate) fn stop(mut server: Server, limit: Duration) {
    server.signal(Signal::TERM);
    let status = server.wait(limit);
    assert_eq!(status.and_then(|it| it.code()), Some(0), "{}", server.log_tail());
}

/// The output of `apiserver storage`, which must succeed.
pub(crate) fn storage(launch: &Launch, arguments: &[&str]) -> String {
    let ended = launch.run_to_end(&[&["storage"], arguments].concat()).unwrap();
    assert!(ended.status.success(), "{ended:?}");
    ended.stdout
}

/// A server with its temporary folder.
pub(crate) struct Running {
    pub(crate) server: Server,
    launch: Launch,
    // Declared last, so that it is dropped after the server.
    folder: TempDir,
}

impl Running {
    pub(crate) fn new() -> Self {
        Self::on(Backend::Memory)
    }

    pub(crate) fn with(flags: &[&str]) -> Self {
        Self::launched(|folder| with_flags(launch(folder, Backend::Memory), flags))
    }

    pub(crate) fn on(backend: Backend) -> Self {
        Self::launched(|folder| launch(folder, backend))
    }

    /// Creates a temporary folder, and starts the server that `settings` configures for it.
    pub(crate) fn launched(settings: impl FnOnce(&Path) -> Launch) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let launch = settings(folder.path());
        Self { server: start(&launch), launch, folder }
    }

    pub(crate) fn in_folder(folder: TempDir, backend: Backend) -> Self {
        let launch = launch(folder.path(), backend);
        Self { server: start(&launch), launch, folder }
    }

    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn restarted(mut self) -> Self {
        self.server.signal(Signal::TERM);
        assert!(self.server.wait(Duration::from_secs(60)).is_some(), "{}", self.server.log_tail());
        self.server = start(&self.launch);
        self
    }
}

impl Deref for Running {
    type Target = Server;

    fn deref(&self) -> &Server {
        &self.server
    }
}

impl DerefMut for Running {
    fn deref_mut(&mut self) -> &mut Server {
        &mut self.server
    }
}

pub(crate) struct KillOnDrop(pub(crate) Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

/// Starts etcd with its data in `folder/member`. Returns it and its address, once it listens.
pub(crate) fn start_etcd(program: &Path, folder: &Path) -> (KillOnDrop, SocketAddr) {
    start_etcd_with(program, folder, &[])
}

pub(crate) fn start_etcd_with(
    program: &Path,
    folder: &Path,
    flags: &[&str],
) -> (KillOnDrop, SocketAddr) {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [client, peer] = listeners.map(|it| it.local_addr().unwrap());

    let url = format!("http://{client}");
    let mut etcd = Command::new(program);
    etcd.args(["--data-dir=member", "--listen-peer-urls", &format!("http://{peer}")]);
    etcd.args(["--listen-client-urls", &url, "--advertise-client-urls", &url]);
    etcd.args(flags).current_dir(folder).stdout(Stdio::null()).stderr(Stdio::null());

    let etcd = KillOnDrop(etcd.spawn().unwrap());
    wait_for("etcd").until(|| TcpStream::connect(client), Result::is_ok).unwrap();
    (etcd, client)
}
