//! An overlay holds the responses in which one Kubernetes version differs from the case files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::subject::Version;
use crate::binary::home;
use crate::case::Case;
use crate::error::Error;

/// Responses by the name of the case and the number of the step.
pub(super) type Responses = BTreeMap<String, BTreeMap<usize, Value>>;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Overlay {
    /// The differences by the path of the case file. A file that was not recorded for this version
    /// has no entry.
    pub(super) files: BTreeMap<String, Differences>,
}

/// The responses of one kube-apiserver that differ from one case file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Differences {
    pub(super) recorded_from: String,
    /// The cases that could not run, for example for lack of the right kubectl or etcd.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) not_recorded: BTreeSet<String>,
    pub(super) responses: Responses,
}

impl Overlay {
    pub(super) fn file(version: Version) -> PathBuf {
        home().join(format!("data/conformance/{version}.json"))
    }

    /// Reads the overlay of a version. It is empty if that version was never recorded.
    pub(super) fn load(version: Version) -> Result<Self, Error> {
        let path = Self::file(version);
        match std::fs::read(&path) {
            Err(why) if why.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(why) => Err(Error::file(&path)(why)),
            Ok(text) => serde_json::from_slice(&text).map_err(|why| Error::Case {
                place: path.display().to_string(),
                why: why.to_string(),
            }),
        }
    }
}

impl Differences {
    /// Replaces the expected responses of a file's cases.
    pub(super) fn apply(&self, cases: &mut [Case]) -> Result<(), Error> {
        for (name, responses) in &self.responses {
            for (number, response) in responses {
                let case = cases.iter_mut().find(|case| case.name == *name);
                let step = case.and_then(|case| case.steps.get_mut(*number));
                let expected = step.and_then(|step| step.expect.as_mut());
                let expected = expected.ok_or_else(|| Error::Case {
                    place: format!("the responses of {}", self.recorded_from),
                    why: format!("{name} has no compared step {number}; record them again"),
                })?;
                expected.clone_from(response);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::recordings::{Origin, Recording};
    use super::*;

    #[test]
    fn the_overlays_hold_only_differences() {
        let recordings = Recording::all().unwrap();
        for version in [Version(33), Version(34)] {
            let overlay = Overlay::load(version).unwrap();
            let files = recordings.iter().filter(|file| file.notes.origin == Origin::Default);
            let files = files.filter(|file| overlay.files.contains_key(&file.path));
            assert_eq!(overlay.files.len(), files.clone().count(), "{version}");
            assert!(!overlay.files.is_empty(), "{version}");
            for recording in files {
                let differences = &overlay.files[&recording.path];
                let mut cases = crate::case::load(&recording.file()).unwrap();
                for case in &cases {
                    for (number, response) in
                        differences.responses.get(&case.name).into_iter().flatten()
                    {
                        assert_ne!(case.steps[*number].expect.as_ref(), Some(response));
                    }
                }
                differences.apply(&mut cases).unwrap();
            }
        }
    }
}
