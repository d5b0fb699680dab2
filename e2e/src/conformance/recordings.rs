//! The case files: their areas, their origins, and the servers for which they hold.

use std::path::PathBuf;

use super::check::Area::{self, *};
use super::subject::{Controllers, Setup, Subject, Version};
use crate::binary::home;
use crate::case::{self, Case};
use crate::error::Error;
use crate::replay::Tool;
use crate::suite::SUITES;

/// The version that this project's server has by default, and that most cases come from.
pub(super) const DEFAULT_VERSION: Version = Version(37);

/// A case file.
#[derive(Debug)]
pub(super) struct Recording {
    /// The path within this crate.
    pub(super) path: &'static str,
    pub(super) area: Area,
    pub(super) origin: Origin,
}

/// Which kube-apiserver gave a file's responses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The default version. An overlay has the responses in which another version differs.
    DefaultWithOverlays,
    /// The default version, and the file holds for no other.
    Default,
    /// An earlier version. The behaviour has not changed up to the default version.
    Since(Version),
    /// The last version that had these API versions. This project's server can still serve them.
    Removed(Version),
}

const fn flowcontrol(path: &'static str, area: Area) -> Recording {
    Recording { path, area, origin: Origin::DefaultWithOverlays }
}

const fn kinds(path: &'static str, origin: Origin) -> Recording {
    Recording { path, area: Kinds, origin }
}

const fn removed(path: &'static str, last: u32) -> Recording {
    Recording { path, area: FlowcontrolApi, origin: Origin::Removed(Version(last)) }
}

const SINCE_1_34: Origin = Origin::Since(Version(34));

/// All case files. Those that take longest come first, so that they start first.
pub(super) static RECORDINGS: [Recording; 27] = [
    flowcontrol("cases-slow/apf.json", ApfEnforcement),
    flowcontrol("cases-slow/mandatory.json", FlowcontrolApi),
    flowcontrol("cases/enforcement.json", ApfEnforcement),
    flowcontrol("cases/queueing.json", ApfEnforcement),
    flowcontrol("cases/watch.json", Watches),
    flowcontrol("cases/kubectl.json", Kubectl),
    flowcontrol("cases/classification.json", ApfEnforcement),
    flowcontrol("cases/fuzz.json", DeclarativeValidation),
    flowcontrol("cases/crud.json", FlowcontrolApi),
    flowcontrol("cases/patch.json", FlowcontrolApi),
    flowcontrol("cases/list.json", FlowcontrolApi),
    flowcontrol("cases/server.json", DiscoveryAndAccess),
    flowcontrol("cases-apf-off/max-in-flight.json", ApfEnforcement),
    removed("cases-versions/v1beta2.json", 29),
    removed("cases-versions/v1beta3.json", 31),
    kinds("cases-kinds/decoding.json", Origin::Default),
    kinds("cases-kinds/custom-resources.json", Origin::Default),
    kinds("cases-kinds/kinds.json", Origin::Default),
    kinds("cases-kinds/documents-and-places.json", Origin::Default),
    kinds("cases-kinds/rules-of-kinds.json", Origin::Default),
    kinds("cases-kinds/spelling-and-paths.json", Origin::Default),
    kinds("cases-kinds/tokens-and-texts.json", Origin::Default),
    kinds("cases-kinds/changes-and-schemas.json", SINCE_1_34),
    kinds("cases-kinds/corners-of-writes.json", SINCE_1_34),
    kinds("cases-kinds/escalation.json", SINCE_1_34),
    kinds("cases-kinds/found-by-diff.json", SINCE_1_34),
    kinds("cases-kinds/what-objects-go-through.json", SINCE_1_34),
];

/// Cases with streaming lists, consistent reads from the watch cache, or a watch without a
/// resourceVersion. On an old etcd, such a watch times out if another resource was written last.
const NEED_RECENT_ETCD: [&str; 7] = [
    "list-resource-version-match",
    "watch-initial-rv0",
    "watch-list-initial-events-end",
    "watch-partial-metadata",
    "watch-single-object-and-legacy-prefix",
    "watch-table",
    "watch-timeout-ends",
];

/// This case expects that resourceVersion 1 has expired.
const NEEDS_LONG_HISTORY: &str = "watch-too-old-rv";

/// This step of this case lists metrics that kube-apiserver exports only after their first use, so
/// its response varies between runs. Only this project's server always gives the recorded one.
const VARYING_STEP: (&str, usize) = ("metrics-shape", 2);

impl Recording {
    /// The file's cases, without expectations that this server need not meet.
    pub(super) fn cases(&self, subject: &Subject) -> Result<Vec<Case>, Error> {
        let mut cases = case::load(&self.file())?;
        if !subject.is_ours() || subject.version != DEFAULT_VERSION {
            let (name, number) = VARYING_STEP;
            let case = cases.iter_mut().find(|case| case.name == name);
            if let Some(step) = case.and_then(|case| case.steps.get_mut(number)) {
                step.expect = None;
            }
        }
        Ok(cases)
    }

    pub(super) fn file(&self) -> PathBuf {
        home().join(self.path)
    }

    /// The name of a case in the report, such as `crud/delete-basic`.
    pub(super) fn check_name(&self, case: &Case) -> String {
        let file = self.path.rsplit('/').next().unwrap_or_default();
        format!("{}/{}", file.trim_end_matches(".json"), case.name)
    }

    /// The version whose responses are in the file itself.
    pub(super) fn version(&self) -> Version {
        match self.origin {
            Origin::DefaultWithOverlays | Origin::Default => DEFAULT_VERSION,
            Origin::Since(version) | Origin::Removed(version) => version,
        }
    }

    /// Whether the responses in the file itself are expected of this server.
    pub(super) fn holds_for(&self, subject: &Subject) -> bool {
        match self.origin {
            _ if subject.version == self.version() => true,
            Origin::DefaultWithOverlays | Origin::Default => false,
            Origin::Since(first) => (first..=DEFAULT_VERSION).contains(&subject.version),
            Origin::Removed(_) => subject.is_ours() && subject.version == DEFAULT_VERSION,
        }
    }

    /// The flags and the storage of the file's suite.
    pub(super) fn setup(&self) -> Result<Setup, Error> {
        let suite = SUITES.iter().find(|suite| self.file().starts_with(home().join(suite.path)));
        let suite = suite.ok_or_else(|| Error::program(self.path, "is in no suite"))?;
        Ok(Setup { flags: suite.flags, backend: suite.backend, controllers: Controllers::Default })
    }
}

/// Why a case cannot run with the programs at hand; `None` if it can.
pub(super) fn why_it_cannot_run(subject: &Subject, case: &Case) -> Option<String> {
    if case.needs_kubectl() && !subject.kubectl.as_ref().is_some_and(Tool::is_recorded) {
        let found = match subject.kubectl.as_ref().map(|kubectl| kubectl.version) {
            Some((major, minor)) => format!("found {major}.{minor}"),
            None => "found none".to_owned(),
        };
        return Some(format!("needs kubectl 1.32 on the PATH or in $KUBECTL, {found}"));
    }
    if case.name == NEEDS_LONG_HISTORY && !subject.is_ours() {
        return Some("a new kube-apiserver may still have its whole history".to_owned());
    }
    let etcd = subject.old_etcd.as_ref()?;
    let is_needed = NEED_RECENT_ETCD.contains(&case.name.as_str());
    is_needed.then(|| format!("needs etcd 3.4.31, 3.5.13 or newer, found {etcd}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_file_of_the_suites_is_listed_once() {
        let of_suites: BTreeSet<_> =
            SUITES.iter().flat_map(|suite| suite.files().unwrap()).collect();
        let listed: BTreeSet<_> = RECORDINGS.iter().map(Recording::file).collect();
        assert_eq!(listed, of_suites);
        assert_eq!(listed.len(), RECORDINGS.len());
    }

    #[test]
    fn a_file_gets_the_flags_of_its_own_suite() {
        let flags = |path: &str| {
            RECORDINGS.iter().find(|file| file.path == path).unwrap().setup().unwrap().flags.len()
        };
        assert_eq!((flags("cases/crud.json"), flags("cases-apf-off/max-in-flight.json")), (0, 3));
    }
}
