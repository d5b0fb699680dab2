//! The suites of recorded cases, and the server flags for each.

use std::path::{Path, PathBuf};

use crate::binary::home;
use crate::case;
use crate::conformance::RECORDED_VERSION;
use crate::error::Error;
use crate::replay::CaseOutcome;
use crate::server::{Backend, Launch, Server};

/// Files of recorded cases that need the same server flags.
#[derive(Debug)]
pub struct Suite {
    /// A file or folder of this crate.
    pub path: &'static str,
    /// Server flags in addition to the default ones.
    pub flags: &'static [&'static str],
    /// The storage backend. It varies between the suites, so that both backends are covered.
    pub backend: Backend,
}

/// All suites.
pub static SUITES: [Suite; 6] = [
    Suite { path: "cases", flags: &[], backend: Backend::Sled },
    Suite {
        path: "cases-slow",
        // The APF seats of lists were recorded before the server had counted the new objects, so
        // counting is turned off. A long period would not do: after three minutes a count is stale,
        // and lists then take many seats.
        flags: &["--etcd-count-metric-poll-period=0"],
        backend: Backend::Memory,
    },
    Suite {
        path: "cases-apf-off",
        flags: &[
            "--enable-priority-and-fairness=false",
            "--max-requests-inflight=5",
            "--max-mutating-requests-inflight=2",
        ],
        backend: Backend::Memory,
    },
    Suite {
        path: "cases-versions/v1beta2.json",
        flags: &[
            "--runtime-config=flowcontrol.apiserver.k8s.io/v1beta3=true,flowcontrol.apiserver.k8s.io/v1beta2=true",
        ],
        backend: Backend::Sled,
    },
    Suite {
        path: "cases-versions/v1beta3.json",
        flags: &["--runtime-config=flowcontrol.apiserver.k8s.io/v1beta3=true"],
        backend: Backend::Memory,
    },
    Suite {
        path: "cases-kinds",
        flags: &["--disable-admission-plugins=ServiceAccount"],
        backend: Backend::Sled,
    },
];

/// The suite with this path.
#[must_use]
pub fn find(path: &str) -> Option<&'static Suite> {
    SUITES.iter().find(|suite| suite.path == path)
}

/// The results of a case file.
#[derive(Debug)]
pub struct FileOutcome {
    /// The file's path within this crate, such as `cases/crud.json`.
    pub file: String,
    /// The results of its cases, in order.
    pub cases: Vec<CaseOutcome>,
}

impl Suite {
    /// The suite's case files.
    ///
    /// # Errors
    ///
    /// [`Error::File`]
    pub fn files(&self) -> Result<Vec<PathBuf>, Error> {
        case::files(&[home().join(self.path)])
    }

    /// Starts a server for this suite, with its files in `folder`.
    ///
    /// # Errors
    ///
    /// See [`Launch::start`].
    pub fn start(&self, binary: &Path, folder: &Path) -> Result<Server, Error> {
        let launch = Launch::new(binary, folder, self.backend)
            .flag(format!("--emulated-version={RECORDED_VERSION}"));
        self.flags.iter().fold(launch, |launch, flag| launch.flag(*flag)).start()
    }
}

/// A file's path within this crate.
#[must_use]
pub fn name(path: &Path) -> String {
    path.strip_prefix(home()).unwrap_or(path).display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_recorded_file_belongs_to_one_suite() {
        let folders = std::fs::read_dir(home()).unwrap().map(|entry| entry.unwrap().path());
        let cases: Vec<_> =
            folders.filter(|f| name(f).starts_with("cases") && f.is_dir()).collect();
        let mut on_disk: Vec<_> = case::files(&cases).unwrap().iter().map(|f| name(f)).collect();
        let files = SUITES.iter().flat_map(|suite| suite.files().unwrap());
        let mut known: Vec<_> = files.map(|file| name(&file)).collect();
        on_disk.sort();
        known.sort();
        assert_eq!(on_disk, known);
        assert_eq!(on_disk.len(), 27);
    }
}
