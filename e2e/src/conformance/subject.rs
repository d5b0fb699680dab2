//! The server that is checked, and how it is started.

use std::fmt;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::str::FromStr;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tempfile::TempDir;

use crate::bench::process::{self, Process, etcd_version, free_port};
use crate::binary::home;
use crate::case::Call;
use crate::clock::poll;
use crate::error::Error;
use crate::http::Address;
use crate::replay::Tool;
use crate::replay::kubectl::write_config;
use crate::server::{Backend, Launch, Server};
use crate::target::{TOKENS, Target};

const READY_WAIT: Duration = Duration::from_secs(120);
const READY_POLL: Duration = Duration::from_millis(100);

/// How many lines of a log explain a failed start.
const LOG_LINES: usize = 5;

/// The controllers of kube-controller-manager that the scenarios need.
const CONTROLLERS: &str = "namespace,resourcequota,cronjob,replicationcontroller";

/// A minor version of Kubernetes 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub(super) u32);

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let minor = text.strip_prefix("1.").and_then(|minor| minor.parse().ok());
        minor.map(Self).ok_or_else(|| "expected a minor version, such as 1.34".to_owned())
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "1.{}", self.0)
    }
}

/// An API server's binary.
#[derive(Debug)]
pub enum Program {
    /// A build of this project's server.
    Ours(PathBuf),
    /// A program that takes kube-apiserver's flags.
    Other {
        /// Its absolute path.
        binary: PathBuf,
        /// The etcd binary that it gets.
        etcd: PathBuf,
    },
}

impl Program {
    /// A program that takes kube-apiserver's flags, with the etcd beside it unless one is named.
    ///
    /// # Errors
    ///
    /// If the program or etcd does not exist.
    pub fn other(binary: &Path, etcd: Option<&Path>) -> Result<Self, Error> {
        let missing = |path: &Path| Error::program(path.display().to_string(), "no such program");
        let binary = find_program(binary).ok_or_else(|| missing(binary))?;
        let etcd = match etcd {
            Some(etcd) => find_program(etcd).ok_or_else(|| missing(etcd))?,
            None => find_program(&binary.with_file_name("etcd"))
                .or_else(|| find_program(Path::new("etcd")))
                .ok_or_else(|| {
                    let why = "is neither beside the server nor on the PATH; name it with --etcd";
                    Error::program("etcd", why)
                })?,
        };
        Ok(Self::Other { binary, etcd })
    }
}

/// The absolute path of a file. A bare name is also looked up on the PATH.
pub(super) fn find_program(path: &Path) -> Option<PathBuf> {
    let mut candidates = vec![path.to_owned()];
    if path.components().count() == 1 {
        let folders = std::env::var_os("PATH").unwrap_or_default();
        candidates.extend(std::env::split_paths(&folders).map(|folder| folder.join(path)));
    }
    std::path::absolute(candidates.into_iter().find(|candidate| candidate.is_file())?).ok()
}

/// What a job needs from its server.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    /// Flags that both kinds of program take.
    pub(super) flags: &'static [&'static str],
    /// The storage of this project's server.
    pub(super) backend: Backend,
    pub(super) controllers: Controllers,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Controllers {
    /// Those that the program runs by default. kube-apiserver has none.
    Default,
    /// This project's own with its simulated ones, or else kube-controller-manager.
    Running,
}

impl Setup {
    pub(super) const fn with_flags(flags: &'static [&'static str]) -> Self {
        Self { flags, backend: Backend::Memory, controllers: Controllers::Default }
    }
}

/// The server that is checked.
#[derive(Debug)]
pub struct Subject {
    program: Program,
    /// The version that was asked for, if any.
    requested: Option<Version>,
    /// The version whose behaviour is expected.
    pub(super) version: Version,
    /// The version that the server reports, such as `v1.34.3`.
    pub(super) git_version: String,
    /// Whether the program is written in Go, as kube-apiserver is and this project's server is not.
    pub(super) is_go: bool,
    /// The version of etcd, if it is too old to report the progress of a watch.
    pub(super) old_etcd: Option<String>,
    /// The user's kubectl, of any version.
    pub(super) kubectl: Option<Tool>,
    /// Held while another program starts, so that no two get the same free port.
    starting: Mutex<()>,
}

/// A server and its helpers. Dropping it kills them and deletes their files.
pub(super) struct Started {
    pub(super) target: Target,
    _ours: Option<Server>,
    _others: Vec<Process>,
    // Declared last, so that it is dropped after the processes.
    _folder: TempDir,
}

impl Subject {
    /// Starts the program once, and asks for its version.
    ///
    /// # Errors
    ///
    /// If it does not start, or reports no version although none was requested.
    pub fn identify(program: Program, requested: Option<Version>) -> Result<Self, Error> {
        let old_etcd = match &program {
            Program::Ours(_) => None,
            Program::Other { etcd, .. } => Some(etcd_version(etcd)?).filter(|etcd| is_old(etcd)),
        };
        let mut subject = Self {
            program,
            requested,
            version: Version(0),
            git_version: String::new(),
            is_go: false,
            old_etcd,
            kubectl: Tool::find()
                .and_then(|tool| Some(Tool { path: find_program(&tool.path)?, ..tool })),
            starting: Mutex::new(()),
        };
        let server = subject.start(Setup::with_flags(&[]))?;
        let get = |path: &str| server.target.call(&Call::of("GET", path)).map(|got| got.body);
        let reported: Value = serde_json::from_slice(&get("/version")?).unwrap_or_default();
        let minor = ["emulationMinor", "minor"]
            .iter()
            .find_map(|field| reported[field].as_str()?.trim_end_matches('+').parse().ok());
        subject.version = requested.or(minor.map(Version)).ok_or_else(|| {
            Error::program("the server", "/version has no minor version; give --kubernetes-version")
        })?;
        subject.git_version = reported["gitVersion"].as_str().unwrap_or("no version").to_owned();
        // This project's server exports some of Go's metrics, but has no garbage collector.
        let metrics = get("/metrics").unwrap_or_default();
        subject.is_go = String::from_utf8_lossy(&metrics).contains("\ngo_gc_duration_seconds");
        Ok(subject)
    }

    pub(super) fn is_ours(&self) -> bool {
        matches!(self.program, Program::Ours(_))
    }

    /// Whether [`Controllers::Running`] is possible.
    pub(super) fn has_controllers(&self) -> bool {
        match &self.program {
            Program::Ours(_) => true,
            Program::Other { binary, .. } => controller_manager(binary).is_file(),
        }
    }

    /// Starts a new server on loopback, and waits until it is ready.
    pub(super) fn start(&self, setup: Setup) -> Result<Started, Error> {
        let folder = tempfile::tempdir().map_err(Error::io("creating a folder"))?;
        match &self.program {
            Program::Ours(binary) => {
                let server = self.start_ours(binary, folder.path(), setup)?;
                let target = server.target().clone();
                Ok(Started { target, _ours: Some(server), _others: Vec::new(), _folder: folder })
            }
            Program::Other { binary, etcd } => {
                let _alone = self.starting.lock();
                let (target, others) = start_other(binary, etcd, folder.path(), setup)?;
                Ok(Started { target, _ours: None, _others: others, _folder: folder })
            }
        }
    }

    fn start_ours(&self, binary: &Path, folder: &Path, setup: Setup) -> Result<Server, Error> {
        let mut launch = Launch::new(binary, folder, setup.backend);
        if let Some(version) = self.requested {
            launch = launch.flag(format!("--emulated-version={version}"));
        }
        if setup.controllers == Controllers::Running {
            launch = launch.flag("--simulate-nodes=1");
        }
        setup.flags.iter().fold(launch, Launch::flag).start()
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Program::Ours(binary) | Program::Other { binary, .. }) = &self.program;
        write!(f, "{} as Kubernetes {}", binary.display(), self.version)
    }
}

/// Whether kube-apiserver does without streaming lists and consistent reads from its cache on
/// this version of etcd.
fn is_old(etcd: &str) -> bool {
    process::etcd_predates(etcd, 31, 13)
}

fn controller_manager(server: &Path) -> PathBuf {
    server.with_file_name("kube-controller-manager")
}

fn start_other(
    binary: &Path,
    etcd: &Path,
    folder: &Path,
    setup: Setup,
) -> Result<(Target, Vec<Process>), Error> {
    let (flags, etcd_url) = process::etcd_flags(folder)?;
    let mut store = spawn(etcd, folder, &folder.join("etcd.log"), &flags)?;
    let etcd_address = Address::parse(&etcd_url)?;
    let listens = || etcd_address.tcp(READY_POLL).is_ok();
    wait_until_ready(etcd, &mut store, &folder.join("etcd.log"), listens)?;

    write_signing_key(folder)?;
    let port = free_port()?;
    let mut flags = vec![
        format!("--etcd-servers={etcd_url}"),
        format!("--secure-port={port}"),
        format!("--token-auth-file={}", home().join("data/tokens.csv").display()),
    ];
    let fixed = [
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--cert-dir=certificates",
        "--authorization-mode=RBAC",
        "--service-cluster-ip-range=10.0.0.0/24",
        "--service-account-issuer=https://kubernetes.default.svc",
        "--service-account-key-file=signing.pub",
        "--service-account-signing-key-file=signing.key",
    ];
    flags.extend(fixed.iter().chain(setup.flags).map(|flag| (*flag).to_owned()));
    let log = folder.join("server.log");
    let mut server = spawn(binary, folder, &log, &flags)?;
    let target = Target::new(Address::parse(&format!("https://127.0.0.1:{port}"))?, TOKENS);
    let succeeds = |path: &str| {
        target.call(&Call::of("GET", path)).is_ok_and(|response| response.head.status == 200)
    };
    // kube-apiserver creates this namespace in the background.
    let is_ready = || succeeds("/readyz") && succeeds("/api/v1/namespaces/default");
    wait_until_ready(binary, &mut server, &log, is_ready)?;

    let mut processes = vec![server, store];
    if setup.controllers == Controllers::Running {
        processes.insert(0, start_controllers(&controller_manager(binary), folder, &target)?);
    }
    Ok((target, processes))
}

fn start_controllers(binary: &Path, folder: &Path, target: &Target) -> Result<Process, Error> {
    let admin = Call::of("GET", "/").sender;
    write_config(&folder.join("kubeconfig"), target, target.token(&admin)?)?;
    let flags = [
        "--kubeconfig=kubeconfig".to_owned(),
        "--secure-port=0".to_owned(),
        "--leader-elect=false".to_owned(),
        format!("--controllers={CONTROLLERS}"),
    ];
    spawn(binary, folder, &folder.join("controllers.log"), &flags)
}

fn write_signing_key(folder: &Path) -> Result<(), Error> {
    let key = rcgen::KeyPair::generate()
        .map_err(|why| Error::program("making a key", why.to_string()))?;
    let files = [("signing.key", key.serialize_pem()), ("signing.pub", key.public_key_pem())];
    for (name, content) in files {
        let path = folder.join(name);
        std::fs::write(&path, content).map_err(Error::file(&path))?;
    }
    Ok(())
}

/// Starts a program in `folder`, so that its default paths do not lead to the user's files.
fn spawn(binary: &Path, folder: &Path, log: &Path, flags: &[String]) -> Result<Process, Error> {
    let child = process::without_inherited_flags(binary)
        .args(flags)
        .current_dir(folder)
        .env_remove("KUBECONFIG")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::create(log).map_err(Error::file(log))?)
        .spawn();
    child.map(Process::from).map_err(Error::file(binary))
}

fn wait_until_ready(
    binary: &Path,
    process: &mut Process,
    log: &Path,
    is_ready: impl Fn() -> bool,
) -> Result<(), Error> {
    let outcome = poll(READY_WAIT, READY_POLL, || match process.has_ended() {
        true => Some(Err("ended before it was ready".to_owned())),
        false => is_ready().then_some(Ok(())),
    });
    outcome.unwrap_or_else(|| Err(format!("not ready after {READY_WAIT:?}"))).map_err(|why| {
        let log = std::fs::read(log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().collect();
        let tail = lines[lines.len().saturating_sub(LOG_LINES)..].join("\n");
        Error::program(binary.display().to_string(), format!("{why}\n{tail}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_minor_version_is_accepted() {
        assert_eq!("1.34".parse(), Ok(Version(34)));
        for wrong in ["", "34", "1.", "1.34.3", "v1.34", "2.0"] {
            assert!(wrong.parse::<Version>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn etcd_is_old_until_it_reports_progress() {
        assert!(["3.3.40", "3.4.16", "3.5.12"].into_iter().all(is_old));
        assert!(!["3.4.31", "3.5.13", "3.6.0-rc.1", "4.0.0"].into_iter().any(is_old));
    }
}
