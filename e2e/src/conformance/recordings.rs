//! The case files of the suites, with what `data/conformance/recordings.yaml` says about them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::check::Area;
use super::read_data;
use super::subject::{Setup, Subject, Version};
use crate::binary::home;
use crate::case::{self, Case};
use crate::error::Error;
use crate::replay::Tool;
use crate::suite::{self, SUITES};

/// The version that most case files were recorded from.
pub const RECORDED_VERSION: Version = Version(37);

/// A case file.
#[derive(Debug)]
pub(super) struct Recording {
    /// The path within this crate.
    pub(super) path: String,
    pub(super) setup: Setup,
    pub(super) notes: Notes,
}

/// An entry of `recordings.yaml`. That file explains the fields.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Notes {
    paths: Vec<String>,
    pub(super) area: Area,
    #[serde(default)]
    pub(super) origin: Origin,
    #[serde(default)]
    need_recent_etcd: Vec<String>,
    #[serde(default)]
    first_versions: BTreeMap<String, Version>,
    #[serde(default)]
    only_this_server: BTreeMap<String, String>,
    #[serde(default)]
    varying_steps: BTreeMap<String, Vec<usize>>,
}

/// The Kubernetes version from which a case file was recorded.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Origin {
    /// [`RECORDED_VERSION`]. An overlay has the responses in which another version differs.
    #[default]
    Default,
    /// An earlier version. The behaviour has not changed up to [`RECORDED_VERSION`].
    Since(Version),
    /// An earlier version, whose beta API has since been removed. This project's server can still
    /// serve that API.
    Removed(Version),
}

impl Recording {
    /// The case files of all suites, in the order of their entries in `recordings.yaml`.
    pub(super) fn all() -> Result<Vec<Self>, Error> {
        let notes: Vec<Notes> = read_data("recordings")?;
        let mut all = Vec::new();
        for suite in &SUITES {
            let setup = Setup { backend: suite.backend, ..Setup::with_flags(suite.flags) };
            for path in suite.files()?.iter().map(|file| suite::name(file)) {
                let covers = |start: &String| Path::new(&path).starts_with(start);
                let place = notes.iter().position(|notes| notes.paths.iter().any(covers));
                let place =
                    place.ok_or_else(|| Error::program(&path, "has no area in recordings.yaml"))?;
                all.push((place, Self { path, setup, notes: notes[place].clone() }));
            }
        }
        all.sort_by_key(|(place, _)| *place);
        Ok(all.into_iter().map(|(_, recording)| recording).collect())
    }

    /// Loads the file's cases. The steps in `varyingSteps` are compared only on this project's
    /// server at [`RECORDED_VERSION`].
    pub(super) fn cases(&self, subject: &Subject) -> Result<Vec<Case>, Error> {
        let mut cases = case::load(&self.file())?;
        if !subject.is_ours() || subject.version != RECORDED_VERSION {
            for case in &mut cases {
                for number in self.notes.varying_steps.get(&case.name).into_iter().flatten() {
                    if let Some(step) = case.steps.get_mut(*number) {
                        step.expect = None;
                    }
                }
            }
        }
        Ok(cases)
    }

    pub(super) fn file(&self) -> PathBuf {
        home().join(&self.path)
    }

    /// The first part of the names of its checks, such as `crud`.
    pub(super) fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default().trim_end_matches(".json")
    }

    pub(super) fn check_name(&self, case: &Case) -> String {
        format!("{}/{}", self.name(), case.name)
    }

    pub(super) fn check_names(&self) -> Result<Vec<String>, Error> {
        Ok(case::load(&self.file())?.iter().map(|case| self.check_name(case)).collect())
    }

    /// The version whose responses are in the file itself.
    pub(super) fn version(&self) -> Version {
        match self.notes.origin {
            Origin::Default => RECORDED_VERSION,
            Origin::Since(version) | Origin::Removed(version) => version,
        }
    }

    /// Whether `subject` must give the responses in the file itself, without an overlay.
    pub(super) fn holds_for(&self, subject: &Subject) -> bool {
        match self.notes.origin {
            _ if subject.version == self.version() => true,
            Origin::Default => false,
            Origin::Since(first) => (first..=RECORDED_VERSION).contains(&subject.version),
            Origin::Removed(_) => subject.is_ours() && subject.version == RECORDED_VERSION,
        }
    }

    /// Why a case cannot run with this server, kubectl and etcd; `None` if it can.
    pub(super) fn skip_reason(&self, subject: &Subject, case: &Case) -> Option<String> {
        if case.needs_kubectl() && !subject.kubectl.as_ref().is_some_and(Tool::is_recorded) {
            let found = match subject.kubectl.as_ref().map(|kubectl| kubectl.version) {
                Some((major, minor)) => format!("found {major}.{minor}"),
                None => "found none".to_owned(),
            };
            return Some(format!("needs kubectl 1.32 on the PATH or in $KUBECTL, {found}"));
        }
        if !subject.is_ours()
            && let Some(why) = self.notes.only_this_server.get(&case.name)
        {
            return Some(why.clone());
        }
        if let Some(first) = self.notes.first_versions.get(&case.name)
            && subject.version < *first
        {
            return Some(format!("cannot run before Kubernetes {first}"));
        }
        let etcd = subject.old_etcd.as_ref()?;
        let is_needed = self.notes.need_recent_etcd.contains(&case.name);
        is_needed.then(|| format!("needs etcd 3.4.31, 3.5.13 or newer, found {etcd}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notes_name_only_files_and_cases_that_exist() {
        for notes in read_data::<Vec<Notes>>("recordings").unwrap() {
            let paths: Vec<_> = notes.paths.iter().map(|path| home().join(path)).collect();
            let files = case::files(&paths).unwrap();
            let cases: Vec<_> = files.iter().flat_map(|file| case::load(file).unwrap()).collect();
            let named = notes.only_this_server.keys().chain(notes.varying_steps.keys());
            for name in named.chain(&notes.need_recent_etcd).chain(notes.first_versions.keys()) {
                assert!(cases.iter().any(|case| case.name == *name), "{name}");
            }
        }
    }
}
