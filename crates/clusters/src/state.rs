//! A cluster's directory. A command that changes the cluster locks the directory, and the server
//! locks a file in it for as long as it runs. No process ID is stored, since IDs are reused.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use system::os;
use system::output_file;

use super::disk::{create_private, if_found, is_same_file};
use super::error::Error;
use super::kubeconfig::Entries;
use super::topology::Topology;

const NAME_BYTES_MAX: usize = 63;
/// The server's current log file, and the previous one after a rotation.
pub(super) const LOGS: [&str; 2] = ["apiserver.log", "apiserver.log.1"];
const RECORD: &str = "cluster.json";
const ENTRIES: &str = "credentials.json";
const COPY_PREFIX: &str = ".mounted-";

/// What the commands know about a cluster.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Record {
    /// Distinguishes this cluster from earlier ones of the same name.
    pub(super) id: String,
    pub(super) context: String,
    /// Set only for clusters of `kind create`.
    pub(super) topology: Option<Topology>,
    /// The kubeconfigs that may have the cluster's entries. Each maps to the files that kubectl
    /// merged with it, in kubectl's order.
    pub(super) written: BTreeMap<PathBuf, Vec<PathBuf>>,
    /// Whether `create` finished.
    pub(super) is_complete: bool,
}

impl Record {
    /// Adds a kubeconfig, with the files that kubectl reads with it now.
    pub(super) fn add_written(&mut self, path: &Path, merged: Vec<PathBuf>) {
        let list = self.written.entry(path.to_owned()).or_default();
        // A list of one file says nothing about the merge order.
        if merged.len() > 1 {
            list.retain(|earlier| !merged.contains(earlier));
            list.splice(..0, merged);
        }
    }

    /// The lists of merged kubeconfigs that include `path`. Release 0.1.3 recorded no order, so
    /// each list is also returned with `path` first. In that order, the entries of `path` hide the
    /// most entries of other files, so their removal has the largest effect.
    pub(super) fn lists_with(&self, path: &Path) -> Vec<Vec<PathBuf>> {
        let lists =
            self.written.values().filter(|list| list.iter().any(|it| is_same_file(it, path)));
        lists.flat_map(|list| [list.clone(), [&[path.to_owned()], &list[..]].concat()]).collect()
    }
}

/// The process ID is unknown if the server is in another PID namespace.
pub(super) enum ClusterStatus {
    Stopped,
    Starting(Option<i32>),
    Running(Option<i32>),
}

/// A cluster's name and state directory. The cluster need not exist.
#[derive(Debug, Clone)]
pub(super) struct Cluster {
    pub(super) name: String,
    pub(super) directory: PathBuf,
}

impl Cluster {
    pub(super) fn named(name: &str) -> Result<Self, Error> {
        let is_letter = |letter: char| matches!(letter, 'a'..='z' | '0'..='9');
        let is_valid = name.starts_with(is_letter)
            && name.len() <= NAME_BYTES_MAX
            && name.chars().all(|letter| is_letter(letter) || ".-".contains(letter));
        if !is_valid {
            return Err(Error::Name { name: name.to_owned(), bytes_max: NAME_BYTES_MAX });
        }
        Ok(Self { name: name.to_owned(), directory: root()?.join(name) })
    }

    /// Sorted by name.
    pub(super) fn all() -> Result<Vec<Self>, Error> {
        let root = root()?;
        let entries = if_found(fs::read_dir(&root), &root)?.into_iter().flatten().flatten();
        let directories = entries.filter(|entry| entry.path().is_dir());
        let names: BTreeSet<_> = directories.map(|entry| entry.file_name()).collect();
        Ok(names.iter().filter_map(|name| Self::named(name.to_str()?).ok()).collect())
    }

    /// Locks the cluster's directory, waiting for other commands. `None` if there is no directory.
    pub(super) fn lock(&self) -> Result<Option<File>, Error> {
        let path = &self.directory;
        while let Some(directory) = if_found(File::open(path), path)? {
            directory.lock().map_err(Error::file(path))?;
            // The previous holder of the lock may have removed the directory.
            let locked = directory.metadata().map_err(Error::file(path))?;
            if fs::metadata(path).is_ok_and(|present| present.ino() == locked.ino()) {
                return Ok(Some(directory));
            }
        }
        Ok(None)
    }

    /// Like [`Self::lock`], but creates a missing directory.
    pub(super) fn create_and_lock(&self) -> Result<File, Error> {
        loop {
            create_private(&self.directory)?;
            if let Some(lock) = self.lock()? {
                return Ok(lock);
            }
        }
    }

    /// The file that the server locks. The server exits when this file is removed.
    pub(super) fn server_lock(&self, id: &str) -> PathBuf {
        self.directory.join(format!("{id}.lock"))
    }

    /// The server lock files of every ID, because the record that has the current ID may be lost.
    pub(super) fn server_locks(&self) -> Result<Vec<PathBuf>, Error> {
        self.files(|name| {
            name.strip_suffix(".lock").is_some_and(|id| uuid::Uuid::try_parse(id).is_ok())
        })
    }

    fn files(&self, is_meant: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, Error> {
        let entries = if_found(fs::read_dir(&self.directory), &self.directory)?;
        let files = entries.into_iter().flatten().flatten().filter(|it| it.path().is_file());
        let meant = files.filter(|file| file.file_name().to_str().is_some_and(&is_meant));
        Ok(meant.map(|file| file.path()).collect())
    }

    /// The path for a rewritten copy of a mounted file.
    pub(super) fn copy(&self, number: usize, name: &str) -> PathBuf {
        self.directory.join(format!("{COPY_PREFIX}{number}-{name}"))
    }

    pub(super) fn log(&self) -> PathBuf {
        self.directory.join(LOGS[0])
    }

    pub(super) fn status(&self, record: &Record) -> Result<ClusterStatus, Error> {
        let path = self.server_lock(&record.id);
        let holder = File::open(&path).and_then(|file| os::lock_holder(&file));
        Ok(match if_found(holder, &path)?.flatten() {
            None => ClusterStatus::Stopped,
            Some(holder) if record.is_complete => ClusterStatus::Running(holder.id()),
            Some(holder) => ClusterStatus::Starting(holder.id()),
        })
    }

    /// Fails unless the cluster is running.
    pub(super) fn running(&self) -> Result<(Record, Entries), Error> {
        let record = self.record()?.ok_or_else(|| Error::Unknown(self.name.clone()))?;
        match (self.status(&record)?, self.entries()?) {
            (ClusterStatus::Running(_), Some(entries)) => Ok((record, entries)),
            _ => Err(Error::NotRunning(self.name.clone())),
        }
    }

    pub(super) fn record(&self) -> Result<Option<Record>, Error> {
        self.read(RECORD)
    }

    pub(super) fn set_record(&self, record: &Record) -> Result<(), Error> {
        self.write(RECORD, record)
    }

    /// The cluster's kubeconfig entries, which the server writes when it is ready.
    pub(super) fn entries(&self) -> Result<Option<Entries>, Error> {
        self.read(ENTRIES)
    }

    pub(super) fn set_entries(&self, entries: &Entries) -> Result<(), Error> {
        self.write(ENTRIES, entries)
    }

    /// Syncs the record and the credentials to disk. After a power failure, `delete` needs them to
    /// recognise the cluster's entries in a kubeconfig.
    pub(super) fn sync(&self) -> Result<(), Error> {
        [ENTRIES, RECORD].map(|name| self.directory.join(name)).iter().try_for_each(|path| {
            File::open(path).and_then(|file| file.sync_all()).map_err(Error::file(path))
        })
    }

    /// Removes only our own files, because a flag such as `--data-dir` may point to this directory.
    pub(super) fn clear(&self) -> Result<(), Error> {
        // A process that is killed in `write` leaves its temporary file behind.
        let drafts =
            self.files(|name| name.starts_with(".tmp") && name.len() == ".tmpXXXXXX".len())?;
        let copies = self.files(|name| name.starts_with(COPY_PREFIX))?;
        let named = LOGS.into_iter().chain([ENTRIES, RECORD]).map(|it| self.directory.join(it));
        let mut paths = drafts.into_iter().chain(copies).chain(named);
        Ok(paths.try_for_each(|path| if_found(fs::remove_file(&path), &path).map(drop))?)
    }

    /// A file that a power failure has left empty, cut short or full of zeros counts as missing.
    fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        let path = self.directory.join(name);
        match if_found(fs::read(&path), &path)?.map(|bytes| serde_json::from_slice(&bytes)) {
            Some(Err(error)) if error.is_data() => Err(Error::file(&path)(error.into())),
            parsed => Ok(parsed.and_then(Result::ok)),
        }
    }

    fn write(&self, name: &str, content: &impl Serialize) -> Result<(), Error> {
        let path = self.directory.join(name);
        let bytes = serde_json::to_vec(content).map_err(Into::into);
        bytes.and_then(|bytes| output_file::write(&path, &bytes, 0o600)).map_err(Error::file(&path))
    }
}

/// Without HOME, uses the account's home directory, so that the same clusters are found.
fn home() -> Result<PathBuf, Error> {
    std::env::home_dir().filter(|home| home.is_absolute()).ok_or(Error::NoHome)
}

fn root() -> Result<PathBuf, Error> {
    let root = match std::env::var_os("XDG_STATE_HOME").map(PathBuf::from) {
        Some(state) if state.is_absolute() => state,
        _ => home()?.join(".local/state"),
    };
    let root = root.join("apiserver/clusters");
    // Whoever can write here decides what goes into the user's kubeconfig.
    match if_found(fs::metadata(&root), &root)? {
        Some(found) if !os::is_own(&found) || found.mode() & 0o022 != 0 => {
            Err(Error::NotPrivate(root))
        }
        _ => Ok(root),
    }
}
