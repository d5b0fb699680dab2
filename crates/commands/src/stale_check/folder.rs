//! The files of one run: the suite's output, a record for each server, and how it ended.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use registry::records::writes::{EXTENSION, Fact};
use serde::{Deserialize, Serialize};

use super::Error;
use super::failures::Failures;

const OUTPUT: &str = "output.txt";
const ENDING: &str = "ending.json";

/// What is known of a finished run.
pub(super) struct Run {
    pub(super) ending: Ending,
    pub(super) failed_tests: BTreeSet<String>,
    pub(super) cached_packages: usize,
    /// The recorded writes and delayed events of each server that has received a write.
    pub(super) servers: Vec<Vec<Fact>>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Ending {
    pub(super) exit_code: u8,
    pub(super) lag: Option<String>,
}

pub(super) struct Folder(PathBuf);

impl Folder {
    /// The folders of the run without lag and of the run with lag.
    pub(super) fn pair(directory: &Path) -> Result<[Self; 2], Error> {
        // The path must be absolute, because each Go package is tested in its own directory.
        let directory = std::path::absolute(directory).map_err(Error::at(directory))?;
        Ok(["without-lag", "with-lag"].map(|name| Self(directory.join(name))))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn check_unused(&self) -> Result<(), Error> {
        if self.0.exists() { Err(Error::Occupied(self.0.clone())) } else { Ok(()) }
    }

    /// Creates the folder, and returns the file for the suite's output.
    pub(super) fn create(&self) -> Result<File, Error> {
        self.check_unused()?;
        fs::create_dir_all(&self.0)
            .and_then(|()| File::create_new(self.0.join(OUTPUT)))
            .map_err(Error::at(&self.0))
    }

    /// Whether a server still holds the lock on its record.
    pub(super) fn is_being_written(&self) -> bool {
        let mut files = self.records().into_iter().flatten().flat_map(File::open);
        files.any(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
    }

    pub(super) fn finish(&self, ending: &Ending) -> Result<(), Error> {
        let text = serde_json::json!(ending).to_string() + "\n";
        fs::write(self.0.join(ENDING), text).map_err(Error::at(&self.0))
    }

    pub(super) fn read(&self) -> Result<Run, Error> {
        let path = self.0.join(ENDING);
        let text = fs::read(&path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => Error::Unfinished(self.0.clone()),
            _ => Error::at(&path)(error),
        })?;
        let ending = serde_json::from_slice(&text).map_err(|source| Error::Damaged {
            path,
            line: 1,
            source,
        })?;

        let output = self.0.join(OUTPUT);
        let mut failures = Failures::default();
        for line in BufReader::new(File::open(&output).map_err(Error::at(&output))?).split(b'\n') {
            failures.read(&String::from_utf8_lossy(&line.map_err(Error::at(&output))?));
        }

        let mut servers = Vec::new();
        for record in self.records().map_err(Error::at(&self.0))? {
            let facts = read_record(&record)?;
            if facts.iter().any(|fact| matches!(fact, Fact::Write(_))) {
                servers.push(facts);
            }
        }

        let cached_packages = failures.cached_packages();
        Ok(Run { ending, failed_tests: failures.tests(), cached_packages, servers })
    }

    fn records(&self) -> io::Result<BTreeSet<PathBuf>> {
        let mut paths: BTreeSet<_> =
            fs::read_dir(&self.0)?.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>()?;
        paths.retain(|path| path.extension().is_some_and(|it| it == EXTENSION));
        Ok(paths)
    }
}

fn read_record(path: &Path) -> Result<Vec<Fact>, Error> {
    let text = fs::read(path).map_err(Error::at(path))?;
    let lines = text.split_inclusive(|byte| *byte == b'\n').zip(1..);
    let facts = lines.map(|(text, line)| match serde_json::from_slice(text) {
        // A kill or a full disk has cut the last line short.
        Err(_) if !text.ends_with(b"\n") => Ok(Fact::Truncated),
        read => read.map_err(|source| Error::Damaged { path: path.to_owned(), line, source }),
    });
    facts.collect()
}
