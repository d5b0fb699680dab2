//! The server that is checked, and how it is started.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use serde::Deserialize;

use crate::bench::Baseline;
use crate::case::Call;
use crate::error::Error;
use crate::harness::{EtcdFix, Program, Running, etcd_version};
use crate::replay::Tool;
use crate::server::Backend;

/// The controllers of kube-controller-manager that the scenarios need.
const CONTROLLERS: &str = "--controllers=namespace,garbagecollector,serviceaccount,\
    root-ca-cert-publisher,resourcequota,clusterrole-aggregation,pvc-protection,pv-protection,\
    volumeattributesclass-protection-controller,validatingadmissionpolicy-status-controller,\
    cronjob,replicationcontroller";

/// A minor version of Kubernetes 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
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

/// The absolute path of a file. A bare name is also looked up on the PATH.
pub(super) fn find_program(path: &Path) -> Option<PathBuf> {
    let program = if path.is_file() { path.to_owned() } else { which::which(path).ok()? };
    std::path::absolute(program).ok()
}

/// How the server for a case file or a group of scenarios is started.
#[derive(Debug, Clone, Copy)]
pub(super) struct Setup {
    /// Flags that both this project's server and kube-apiserver accept.
    pub(super) flags: &'static [&'static str],
    /// The storage of this project's server.
    pub(super) backend: Backend,
    pub(super) controllers: Controllers,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Controllers {
    /// The controllers that the server runs by default. kube-apiserver has none.
    Default,
    /// This project's server also runs the controllers of `--simulate-nodes`. Any other server gets
    /// a kube-controller-manager.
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
    binary: PathBuf,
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
}

impl Subject {
    /// A build of this project's server, which is started as the `requested` version.
    ///
    /// # Errors
    ///
    /// If it does not start.
    pub fn ours(binary: PathBuf, requested: Option<Version>) -> Result<Self, Error> {
        Self::identify(binary.clone(), Program::Ours(binary), requested)
    }

    /// A program that takes kube-apiserver's flags. Unless `etcd` is given, the etcd in the same
    /// directory is used, or else the one on the PATH.
    ///
    /// # Errors
    ///
    /// If the program or etcd does not start, or the version is neither requested nor reported.
    pub fn other(
        binary: &Path,
        etcd: Option<&Path>,
        requested: Option<Version>,
    ) -> Result<Self, Error> {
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
        let old_etcd = Some(etcd_version(&etcd)?).filter(|it| !EtcdFix::WATCH_PROGRESS.is_in(it));
        let baseline = Baseline { apiserver: binary.clone(), etcd };
        let program = Program::KubeApiserver { baseline, replicas: 1 };
        Ok(Self { old_etcd, ..Self::identify(binary, program, requested)? })
    }

    /// Starts the program once, and asks for its version.
    fn identify(
        binary: PathBuf,
        program: Program,
        requested: Option<Version>,
    ) -> Result<Self, Error> {
        let mut subject = Self {
            binary,
            program,
            requested,
            version: Version(0),
            git_version: String::new(),
            is_go: false,
            old_etcd: None,
            kubectl: Tool::find()
                .and_then(|tool| Some(Tool { path: find_program(&tool.path)?, ..tool })),
        };

        let server = subject.start(Setup::with_flags(&[]))?;
        let get = |path: &str| server.target().call(&Call::get(path));
        let reported = get("/version")?.json();
        let minor = ["emulationMinor", "minor"]
            .iter()
            .find_map(|field| reported[field].as_str()?.trim_end_matches('+').parse().ok());
        subject.version = requested.or(minor.map(Version)).ok_or_else(|| {
            Error::program("the server", "/version has no minor version; give --kubernetes-version")
        })?;
        subject.git_version = reported["gitVersion"].as_str().unwrap_or("no version").to_owned();

        // This project's server exports some of Go's metrics, but has no garbage collector.
        subject.is_go =
            get("/metrics").is_ok_and(|it| it.text().contains("\ngo_gc_duration_seconds"));
        Ok(subject)
    }

    pub(super) fn is_ours(&self) -> bool {
        matches!(self.program, Program::Ours(_))
    }

    /// Whether [`Controllers::Running`] is possible.
    pub(super) fn has_controllers(&self) -> bool {
        self.is_ours() || self.controller_manager().is_file()
    }

    fn controller_manager(&self) -> PathBuf {
        self.binary.with_file_name("kube-controller-manager")
    }

    /// Starts a new server on loopback, and waits until it is ready.
    pub(super) fn start(&self, setup: Setup) -> Result<Running, Error> {
        let needs_controllers = setup.controllers == Controllers::Running;
        let mut flags: Vec<_> = setup.flags.iter().map(|flag| (*flag).to_owned()).collect();
        if self.is_ours() {
            flags.extend(self.requested.map(|version| format!("--emulated-version={version}")));
            flags.extend(needs_controllers.then(|| "--simulate-nodes=1".to_owned()));
            if setup.backend == Backend::Memory {
                flags.push("--storage-backend=memory".to_owned());
            }
        }

        let mut server = self.program.serve(&flags)?;
        if needs_controllers && !self.is_ours() {
            server
                .start_controller_manager(&self.controller_manager(), &[CONTROLLERS.to_owned()])?;
        }
        Ok(server)
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} as Kubernetes {}", self.binary.display(), self.version)
    }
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
}
