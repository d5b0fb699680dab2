//! Adds a cluster to the user's kubeconfig and removes it. `file` locks and replaces the file, and
//! `text` changes only the lines concerned.

mod file;
mod signals;
mod text;

use std::path::{Path, PathBuf};

use api::json::Fields as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::file::Locked;
use self::text::Document;
pub(super) use self::text::TextError;
use super::error::{Error, if_found};
use super::state;

const LISTS: [&str; 3] = ["clusters", "contexts", "users"];
const CURRENT: &str = "current-context";

/// The kubeconfigs that kubectl would use.
pub(super) struct Files {
    pub(super) all: Vec<PathBuf>,
    /// The one for new entries: the first that exists, or else the last.
    pub(super) target: PathBuf,
}

impl Files {
    pub(super) fn find(flag: Option<&str>) -> Result<Self, Error> {
        let all = match flag.filter(|path| !path.is_empty()) {
            Some(path) => vec![absolute(Path::new(path))?],
            None => listed()?,
        };
        if let Some(target) = all.iter().find(|path| path.exists()).or(all.last()).cloned() {
            return Ok(Self { all, target });
        }
        let target = state::home()?.join(".kube/config");
        Ok(Self { all: vec![target.clone()], target })
    }

    /// Fails if any file cannot be read, or uses the name for another cluster than `ours`.
    pub(super) fn check(&self, name: &str, ours: Option<&Entries>) -> Result<(), Error> {
        self.all.iter().try_for_each(|path| check_owner(path, &read(path)?, name, ours))
    }
}

fn absolute(path: &Path) -> Result<PathBuf, Error> {
    std::path::absolute(path).map_err(Error::file(path))
}

/// The files of `KUBECONFIG`.
fn listed() -> Result<Vec<PathBuf>, Error> {
    let variable = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let paths = std::env::split_paths(&variable).filter(|path| !path.as_os_str().is_empty());
    paths.map(|path| absolute(&path)).collect()
}

/// The files that kubectl reads together with one, whether or not `--kubeconfig` has named that.
pub(super) fn merged_with(path: &Path) -> Vec<PathBuf> {
    let all = listed().unwrap_or_default();
    if all.iter().any(|other| is_same(other, path)) { all } else { Vec::new() }
}

/// The file of `KUBECONFIG` whose current context kubectl uses instead of `context` in `path`.
pub(super) fn overriding(path: &Path, context: &str) -> Option<PathBuf> {
    let mut documents = merged_with(path).into_iter().filter_map(|it| Some((read(&it).ok()?, it)));
    let (document, first) = documents.find(|(document, _)| !document.current().is_empty())?;
    (document.current() != context && !is_same(&first, path)).then_some(first)
}

/// Whether two paths lead to one file, which need not exist.
pub(super) fn is_same(one: &Path, other: &Path) -> bool {
    let real = |path: &Path| {
        let new = || Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
        path.canonicalize().ok().or_else(new).unwrap_or_else(|| path.to_owned())
    };
    real(one) == real(other)
}

/// A cluster, a user and a context of one name.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entries {
    name: String,
    cluster: Value,
    user: Value,
}

impl Entries {
    /// Takes the first user of the server's own kubeconfig, who is the administrator.
    pub(super) fn new(name: &str, generated: &Value) -> Self {
        Self {
            name: name.to_owned(),
            cluster: generated["clusters"][0]["cluster"].clone(),
            user: generated["users"][0]["user"].clone(),
        }
    }

    pub(super) fn server(&self) -> &str {
        self.cluster.text("server")
    }

    /// A kubeconfig with these entries alone.
    pub(super) fn to_yaml(&self) -> String {
        text::yaml(&self.document())
    }

    fn document(&self) -> Value {
        let name = &self.name;
        json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": name, "cluster": self.cluster }],
            "contexts": [{ "name": name, "context": { "cluster": name, "user": name } }],
            "users": [{ "name": name, "user": self.user }],
            CURRENT: name,
        })
    }

    /// Whether a file has entries of this name, and all are these. The name proves nothing: kind
    /// overwrites entries of the same name. The user may have added fields, such as a namespace.
    fn are_in(&self, document: &Document) -> bool {
        let [clusters, contexts, users] = LISTS.map(|list| document.named(list, &self.name));
        let includes = |found: &Value, ours: &Value| {
            ours.as_object().into_iter().flatten().all(|(key, value)| found[key] == *value)
        };
        !(clusters.is_empty() && users.is_empty())
            && clusters.iter().all(|entry| includes(&entry["cluster"], &self.cluster))
            && users.iter().all(|entry| includes(&entry["user"], &self.user))
            && contexts.iter().all(|entry| entry["context"]["cluster"] == self.name)
    }
}

/// Adds the entries that are missing, and makes their context current.
pub(super) fn add(path: &Path, entries: &Entries) -> Result<(), Error> {
    let locked = Locked::new(path)?;
    let mut document = read(path)?;
    check_owner(path, &document, &entries.name, Some(entries))?;
    let ours = entries.document();
    if document.is_empty() {
        document.set("apiVersion", "v1");
        document.set("kind", "Config");
    }
    for list in LISTS {
        if document.named(list, &entries.name).is_empty() {
            document.push(list, &ours[list][0]);
        }
    }
    document.set(CURRENT, &entries.name);
    locked.replace(&document.into_text().map_err(invalid(path))?)
}

pub(super) fn has(path: &Path, entries: &Entries) -> bool {
    read(path).is_ok_and(|document| entries.are_in(&document))
}

/// Removes the entries if they are still ours. `merged` are the files that kubectl reads with this.
pub(super) fn remove(
    path: &Path,
    entries: &Entries,
    merged: &[PathBuf],
    note: &dyn Fn(&str),
) -> Result<(), Error> {
    if !path.parent().is_some_and(Path::exists) {
        return Ok(());
    }
    // Also without a file, because the lock clears what a killed command has left.
    let locked = match Locked::new(path) {
        Err(_) if path.try_exists().is_ok() && !path.is_file() => return Ok(()),
        locked => locked?,
    };
    let (mut document, name) = (read(path)?, &entries.name);
    if !entries.are_in(&document) {
        if check_owner(path, &document, name, None).is_err() {
            note(&format!("The entries {name:?} in {} were changed, and stay.", path.display()));
        }
        return Ok(());
    }
    for list in LISTS {
        document.remove(list, name);
    }
    if document.current() == name {
        // With an empty one here, kubectl would go on to the current context of the next file.
        let is_harmless = |other: Document| ["", name].contains(&other.current());
        match merged.iter().find(|other| !read(other).is_ok_and(is_harmless)) {
            None => document.set(CURRENT, ""),
            Some(other) => note(&format!(
                "The current context still names {name:?}, or kubectl would use that of {}.",
                other.display()
            )),
        }
    }
    locked.replace(&document.into_text().map_err(invalid(path))?)
}

fn check_owner(
    path: &Path,
    document: &Document,
    name: &str,
    ours: Option<&Entries>,
) -> Result<(), Error> {
    let is_free = LISTS.iter().all(|list| document.named(list, name).is_empty());
    if is_free || ours.is_some_and(|ours| ours.are_in(document)) {
        return Ok(());
    }
    Err(Error::Foreign { path: path.to_owned(), name: name.to_owned() })
}

/// All but a regular file reads as empty. Opening a pipe would block.
fn read(path: &Path) -> Result<Document, Error> {
    let bytes = if_found(path.metadata(), path)?.filter(|found| found.is_file());
    let bytes =
        bytes.map(|_| api::text::read_bytes(path)).transpose().map_err(Error::file(path))?;
    Document::parse(&bytes.unwrap_or_default()).map_err(invalid(path))
}

fn invalid(path: &Path) -> impl Fn(TextError) -> Error {
    move |source| Error::Kubeconfig { path: path.to_owned(), source }
}
