//! Which kubeconfigs kind changes, and which kubectl reads.

use std::path::{Path, PathBuf};

use crate::disk::{FileError, is_same_file, link_chain};

#[derive(Default)]
pub(crate) struct Files {
    /// The file of `--kubeconfig`, or else the files of `KUBECONFIG`, or else the default file.
    pub(crate) named: Vec<PathBuf>,
    /// The file that gets new entries: the first of `named` that exists, or else the last.
    pub(crate) target: PathBuf,
    /// The files that kubectl reads without `--kubeconfig`, in order.
    of_kubectl: Vec<PathBuf>,
    /// Whether `--kubeconfig` is not given and `KUBECONFIG` has only separators. The target is then
    /// the default file, but kubectl reads no file at all.
    pub(super) is_target_unread: bool,
}

impl Files {
    pub(crate) fn find(flag: Option<&str>) -> Result<Self, FileError> {
        let flag = flag.filter(|path| !path.is_empty());
        let variable = std::env::var_os("KUBECONFIG").unwrap_or_default();
        let mut listed = Vec::new();
        for path in std::env::split_paths(&variable) {
            if !path.as_os_str().is_empty() && !listed.contains(&path) {
                listed.push(path);
            }
        }

        // kind and kubectl do not consult the user database: without HOME, the path is relative.
        let default = Path::new(&std::env::var_os("HOME").unwrap_or_default()).join(".kube/config");
        let of_kubectl = if variable.is_empty() { vec![default.clone()] } else { listed.clone() };
        let named = match flag {
            Some(path) => vec![path.into()],
            None if listed.is_empty() => vec![default],
            None => listed,
        };

        let absolute = |path: &PathBuf| std::path::absolute(path).map_err(FileError::at(path));
        let named = named.iter().map(absolute).collect::<Result<Vec<_>, _>>()?;
        let existing = named.iter().find(|path| path.exists() && !path.is_dir());
        Ok(Self {
            target: existing.or(named.last()).cloned().unwrap_or_default(),
            named,
            is_target_unread: flag.is_none() && of_kubectl.is_empty(),
            of_kubectl: of_kubectl.iter().filter_map(|path| absolute(path).ok()).collect(),
        })
    }

    /// The files that kubectl merges when it reads `path`, including `path` itself.
    pub(crate) fn merged_with(&self, path: &Path) -> Vec<PathBuf> {
        match self.of_kubectl.iter().any(|other| is_same_file(other, path)) {
            true => self.of_kubectl.clone(),
            false => vec![path.to_owned()],
        }
    }

    /// Whether the target, with symbolic links resolved, is directly in `directory`.
    pub(crate) fn is_target_in(&self, directory: &Path) -> bool {
        let names = link_chain(&self.target);
        names.last().and_then(|name| name.parent()).is_some_and(|it| is_same_file(it, directory))
    }
}
