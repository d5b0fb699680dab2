//! Merges several kubeconfigs as kubectl does. The first file that sets `current-context` decides
//! it, and the first file that has an entry with a given name defines that entry.

use std::path::{Path, PathBuf};

use api::json::Fields as _;
use serde_json::Value;

use super::entries::{Entries, EntryOwner};
use super::error::Error;
use super::source::KubeconfigFile;
use super::text::{CLUSTERS, CONTEXTS};
use crate::disk::is_same_file;

pub(super) struct MergedKubeconfigs(Vec<KubeconfigFile>);

/// Where kubectl sends its next command.
#[derive(PartialEq, Eq)]
pub(super) enum Destination {
    Nowhere,
    Ours,
    /// Another cluster, identified by its context entry and its cluster entry.
    Other(Value, Value),
}

impl Destination {
    /// Whether a removal may change the destination from `self` to `after`. It must not switch
    /// kubectl to another cluster, or away from one.
    pub(super) fn may_become(&self, after: &Self) -> bool {
        let is_other = |it: &Self| matches!(it, Self::Other(..));
        self == after || !(is_other(self) || is_other(after))
    }
}

impl MergedKubeconfigs {
    pub(super) fn read(paths: &[PathBuf]) -> Result<Self, Error> {
        paths.iter().map(|path| KubeconfigFile::read(path)).collect::<Result<_, _>>().map(Self)
    }

    /// What kubectl will see once the unreadable files are removed.
    pub(super) fn of_readable(paths: &[PathBuf]) -> Self {
        Self(paths.iter().filter_map(|path| KubeconfigFile::read(path).ok()).collect())
    }

    /// The view after one file has changed.
    pub(super) fn with(&self, changed: &KubeconfigFile) -> Self {
        let pick = |it: &KubeconfigFile| {
            if is_same_file(&it.path, &changed.path) { changed } else { it }.clone()
        };
        Self(self.0.iter().map(pick).collect())
    }

    /// Fails if a file uses the name for another cluster. In an earlier file that entry would hide
    /// ours, and in a later one ours would hide it.
    pub(super) fn check_name(&self, entries: &Entries) -> Result<(), Error> {
        match self.0.iter().find(|source| entries.owners(source).contains(&EntryOwner::Other)) {
            Some(it) => Err(Error::Foreign { path: it.path.clone(), name: entries.name.clone() }),
            None => Ok(()),
        }
    }

    /// The file whose current context counts, and that context.
    pub(super) fn current(&self) -> Option<(&Path, &str)> {
        let mut currents = self.0.iter().map(|it| (it.path.as_path(), it.document.current()));
        currents.find(|(_, name)| !name.is_empty())
    }

    pub(super) fn has_no_current_but(&self, name: &str) -> bool {
        self.0.iter().all(|source| ["", name].contains(&source.document.current()))
    }

    pub(super) fn destination(&self, entries: &Entries) -> Destination {
        let resolve = || {
            let (_, context) = self.entry(CONTEXTS, self.current()?.1)?;
            let name = context["context"].text("cluster");
            let (source, cluster) = self.entry(CLUSTERS, name)?;
            let [owner, ..] = entries.owners(source);
            Some(match name == entries.name && owner == EntryOwner::We {
                true => Destination::Ours,
                false => Destination::Other(context.clone(), cluster.clone()),
            })
        };
        resolve().unwrap_or(Destination::Nowhere)
    }

    fn entry(&self, list: &str, name: &str) -> Option<(&KubeconfigFile, &Value)> {
        self.0.iter().find_map(|source| Some((source, source.document.named(list, name).pop()?)))
    }
}
