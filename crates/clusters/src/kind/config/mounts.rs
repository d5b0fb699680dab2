//! Finds the API server's files on this machine. A flag of kube-apiserver names a path in its
//! container. kubeadm's own volumes and `extraVolumes` map that path to the node, and `extraMounts`
//! map it from the node to this machine. A path that is not mapped this way is never opened.

use std::collections::BTreeSet;
use std::fs;
use std::io::{ErrorKind, Read as _};
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;
use serde_json::Value;

use super::error::FileError;
use super::file::Mount;
use crate::audit_line;
use crate::state::Cluster;

/// The CA directories that kubeadm mounts into the container, besides its `certificatesDir`.
pub(super) const TRUST_STORES: [&str; 6] = [
    "/etc/ssl/certs",
    "/etc/ca-certificates",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/usr/share/ca-certificates",
    "/usr/local/share/ca-certificates",
];

/// How much of a file is read to tell whether it is an audit log.
const LOG_HEAD_BYTES: u64 = 4096;

/// An item of `extraVolumes`. Its `host_path` is a path on the node.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Volume {
    host_path: PathBuf,
    mount_path: PathBuf,
    read_only: bool,
}

/// The format of a file, which decides which of its fields name other files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileFormat {
    Plain,
    Kubeconfig,
    /// The configuration of authorizers, or of one admission plugin.
    Webhooks,
    Admission,
}

impl FileFormat {
    /// Parses a file of this format. Only a kubeconfig may have repeated keys.
    pub(super) fn parse(self, text: &str) -> Result<Value, String> {
        let tree = match self {
            Self::Kubeconfig => codec::yaml::parse(text.as_bytes())?,
            _ => settings::files::parse_for_copy(text.as_bytes())?,
        };
        Ok(tree.into_value())
    }

    /// The format of the file that a field names.
    pub(super) fn named_by(self, field: &str) -> Option<Self> {
        match (self, field) {
            (Self::Admission, "path") => Some(Self::Webhooks),
            (Self::Admission | Self::Webhooks, "kubeConfigFile") => Some(Self::Kubeconfig),
            (
                Self::Kubeconfig,
                "certificate-authority" | "client-certificate" | "client-key" | "tokenFile",
            ) => Some(Self::Plain),
            _ => None,
        }
    }
}

/// A mounted path on this machine.
pub(super) struct HostPath {
    pub(super) path: PathBuf,
    pub(super) is_read_only: bool,
    /// Whether the path itself is mounted, so that the server cannot reach its parent directory.
    pub(super) is_mount_point: bool,
}

pub(super) struct Mounts {
    mounts: Vec<Mount>,
    volumes: Vec<Volume>,
    /// The indexes of the mounts through which a path was resolved.
    used: BTreeSet<usize>,
    /// The path and content of each copy that [`Self::readable`] has planned. They are written
    /// later, by `lifecycle::create`.
    pub(super) copies: Vec<(PathBuf, String)>,
    /// A message for the user about each file that the server reads or writes.
    pub(super) reached: BTreeSet<String>,
}

impl Mounts {
    pub(super) fn new(mounts: Vec<Mount>, extra: Vec<Volume>, keys: &Path) -> Self {
        let usual = TRUST_STORES.map(Path::new).into_iter().chain([keys]);
        let usual =
            usual.map(|it| Volume { host_path: it.into(), mount_path: it.into(), read_only: true });
        Self {
            mounts,
            volumes: usual.chain(extra).collect(),
            used: BTreeSet::new(),
            copies: Vec::new(),
            reached: BTreeSet::new(),
        }
    }

    pub(super) fn used(&self) -> usize {
        self.used.len()
    }

    pub(super) fn in_container(&mut self, path: &Path) -> Result<HostPath, FileError> {
        let path = clean(path);
        let (at, rest) = innermost(self.volumes.iter().map(|it| &it.mount_path), &path)
            .ok_or_else(|| FileError::NoVolume(path.clone()))?;
        let volume = &self.volumes[at];
        let is_volume = rest.as_os_str().is_empty();
        let on_node = volume.host_path.join(rest);
        let is_read_only = volume.read_only;
        let on_host = self.on_node(&on_node)?;
        Ok(HostPath {
            path: on_host.path,
            is_read_only: on_host.is_read_only || is_read_only,
            is_mount_point: on_host.is_mount_point || is_volume,
        })
    }

    pub(super) fn on_node(&mut self, path: &Path) -> Result<HostPath, FileError> {
        let path = clean(path);
        let (at, rest) = innermost(self.mounts.iter().map(|it| &it.container_path), &path)
            .ok_or(FileError::NoMount(path))?;
        let Mount { host_path, read_only, .. } = &self.mounts[at];
        // As in kind, a relative path starts in the working directory.
        let root = std::path::absolute(Path::new(".").join(host_path)).map_err(io(host_path))?;

        let mut path = root.clone();
        for part in &rest {
            path.push(part);
            // Inside a real node, a symbolic link cannot reach files outside the mount.
            let is_inside =
                |target: PathBuf| root.canonicalize().is_ok_and(|it| target.starts_with(it));
            if path.is_symlink() && !path.canonicalize().is_ok_and(is_inside) {
                return Err(FileError::Link(path));
            }
        }

        self.used.insert(at);
        Ok(HostPath { is_mount_point: path == root, is_read_only: *read_only, path })
    }

    /// The file that the server reads for a path in the container. If the mounted file names other
    /// files, returns a copy in which their paths are translated to this machine.
    pub(super) fn readable(
        &mut self,
        path: &Path,
        format: FileFormat,
        cluster: &Cluster,
    ) -> Result<String, FileError> {
        let mounted = self.in_container(path)?.path;
        self.reached.insert(format!("The API server reads {}", resolved(&mounted).display()));
        if format == FileFormat::Plain {
            return text(mounted);
        }

        let source = api::text::read(&mounted).map_err(io(&mounted))?;
        let written =
            format.parse(&source).map_err(|why| FileError::Syntax(mounted.clone(), why))?;
        let mut content = written.clone();
        self.replace_paths(&mut content, format, &clean(&path.join("..")), cluster)?;

        // A file that cannot be read twice, such as a pipe, is copied even if it is unchanged.
        if content == written && mounted.is_file() {
            return text(mounted);
        }

        let name = mounted.file_name().unwrap_or_default().to_string_lossy();
        let copy = cluster.copy(self.copies.len(), &name);
        self.copies.push((copy.clone(), content.to_string()));
        text(copy)
    }

    /// Fails if the audit log's path is a dangling link, or a regular file that is neither empty
    /// nor an audit log. Appending events would ruin such a file, and rotation would delete it.
    pub(super) fn log(&mut self, path: PathBuf) -> Result<String, FileError> {
        if path.is_symlink() && !path.exists() {
            return Err(FileError::Link(path));
        }
        if path.is_file() {
            let mut head = Vec::new();
            let file = fs::File::open(&path).map_err(io(&path))?;
            file.take(LOG_HEAD_BYTES).read_to_end(&mut head).map_err(io(&path))?;
            let head = String::from_utf8_lossy(&head);
            let head = head.trim_start();
            if !head.is_empty() && !audit_line::is_event(head) {
                return Err(FileError::NoLog(resolved(&path)));
            }
        }
        self.reached.insert(format!("The API server writes {}", resolved(&path).display()));
        text(path)
    }

    fn replace_paths(
        &mut self,
        content: &mut Value,
        format: FileFormat,
        directory: &Path,
        cluster: &Cluster,
    ) -> Result<(), FileError> {
        match content {
            Value::Array(items) => items
                .iter_mut()
                .try_for_each(|item| self.replace_paths(item, format, directory, cluster)),
            Value::Object(fields) => fields.iter_mut().try_for_each(|(field, value)| {
                match (format.named_by(field), value) {
                    (Some(named), Value::String(path)) if !path.is_empty() => {
                        *path = self.readable(&directory.join(&*path), named, cluster)?;
                        Ok(())
                    }
                    (_, value) => self.replace_paths(value, format, directory, cluster),
                }
            }),
            _ => Ok(()),
        }
    }

    /// The names of the files in a directory of the node. A mounted directory that is missing
    /// counts as empty, because Docker would create it.
    pub(super) fn list(&mut self, directory: &Path) -> Result<Vec<String>, FileError> {
        let directory = clean(directory);
        let mut names = Vec::new();
        for (at, mount) in self.mounts.iter().enumerate() {
            let path = clean(&mount.container_path);
            if path.parent() == Some(&directory) {
                self.used.insert(at);
                names.extend(path.file_name().map(ToOwned::to_owned));
            }
        }

        match self.on_node(&directory) {
            Err(FileError::NoMount(_)) if !names.is_empty() => {}
            Err(error) => return Err(error),
            Ok(HostPath { path, .. }) => match fs::read_dir(&path) {
                Ok(entries) => names.extend(entries.flatten().map(|entry| entry.file_name())),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(FileError::Io(path, error)),
            },
        }

        Ok(names.iter().map(|name| name.to_string_lossy().into_owned()).collect())
    }
}

/// Resolves the symbolic links in the part of the path that exists.
fn resolved(path: &Path) -> PathBuf {
    let resolve = |start: &Path| {
        let mut resolved = start.canonicalize().ok()?;
        resolved.extend(path.strip_prefix(start).ok()?);
        Some(resolved)
    };
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.to_owned())
}

/// The index of the innermost mount point that contains `path`, and `path` relative to that point.
fn innermost<'p>(
    points: impl Iterator<Item = &'p PathBuf>,
    path: &Path,
) -> Option<(usize, PathBuf)> {
    let points = points.enumerate().filter(|(_, point)| point.is_absolute());
    let holding =
        points.filter_map(|(at, point)| Some((at, path.strip_prefix(clean(point)).ok()?)));
    let found = holding.max_by_key(|(_, rest)| std::cmp::Reverse(rest.components().count()));
    found.map(|(at, rest)| (at, rest.to_owned()))
}

/// Makes a path absolute and resolves `..` lexically. The container's working directory is `/`.
fn clean(path: &Path) -> PathBuf {
    let mut clean = PathBuf::from("/");
    for part in path.components() {
        match part {
            Component::Normal(name) => clean.push(name),
            Component::ParentDir => _ = clean.pop(),
            _ => {}
        }
    }
    clean
}

fn text(path: PathBuf) -> Result<String, FileError> {
    path.into_os_string().into_string().map_err(|path| FileError::Encoding(path.into()))
}

fn io(path: &Path) -> impl Fn(std::io::Error) -> FileError {
    move |error| FileError::Io(path.to_owned(), error)
}
