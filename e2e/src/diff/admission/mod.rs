//! Compares what a mutating and a validating webhook see of the same writes on two servers.
//!
//! Values that a server generates, such as UIDs, only have to be present. Repeated identical
//! reviews count once, and the writes of a server's own controllers are left out.

mod traffic;
mod webhooks;

use std::fs::File;
use std::io::{self, BufReader, Write as _};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::{Map, Value};

use super::compare::{Difference, objects};
use crate::error::Error;
use crate::target::Target;

/// For each request, its status code and the reviews that it caused.
#[derive(Debug)]
pub struct Reviews(Map<String, Value>);

impl Reviews {
    /// Sends the requests of `traffic.yaml` to a server, which must be new and disposable.
    ///
    /// # Errors
    ///
    /// If the server does not respond, or its discovery lists a write that no request covers.
    pub fn of(target: &Target) -> Result<Self, Error> {
        traffic::send(target).map(Self)
    }

    /// Reads what [`Self::save`] has written.
    ///
    /// # Errors
    ///
    /// [`Error::File`]
    pub fn load(folder: &Path, release: &str) -> Result<Self, Error> {
        let path = recording(folder, release);
        let read = |file| Ok(serde_json::from_reader(BufReader::new(GzDecoder::new(file)))?);
        File::open(&path).and_then(read).map(Self).map_err(Error::file(path))
    }

    /// Writes `RELEASE.json.gz` in a folder.
    ///
    /// # Errors
    ///
    /// [`Error::File`]
    pub fn save(&self, folder: &Path, release: &str) -> Result<Vec<PathBuf>, Error> {
        let path = recording(folder, release);
        let write = || -> io::Result<()> {
            std::fs::create_dir_all(folder)?;
            let mut file = GzEncoder::new(File::create(&path)?, Compression::best());
            file.write_all(&serde_json::to_vec(&self.0)?)?;
            file.try_finish()
        };
        write().map_err(Error::file(&path))?;
        Ok(vec![path])
    }

    /// One line for each field in which `candidate` differs from these reviews, the reference.
    #[must_use]
    pub fn compare(&self, candidate: &Self) -> Vec<String> {
        let mut found = Vec::new();
        let added = candidate.0.keys().filter(|request| !self.0.contains_key(*request));
        for request in self.0.keys().chain(added) {
            objects(
                &format!("{request} "),
                self.0.get(request),
                candidate.0.get(request),
                &mut found,
            );
        }
        let line = |Difference { field, reference, candidate, .. }| {
            format!("{field}: `{candidate:.200}`, not `{reference:.200}`")
        };
        found.into_iter().map(line).collect()
    }
}

impl std::fmt::Display for Reviews {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let reviews = self.0.values().filter_map(|request| request["reviews"].as_object());
        let reviews: usize = reviews.map(Map::len).sum();
        write!(f, "{} requests caused {reviews} reviews", self.0.len())
    }
}

fn recording(folder: &Path, release: &str) -> PathBuf {
    folder.join(format!("{release}.json.gz"))
}
