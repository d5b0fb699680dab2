//! Errors of `apiserver kind-config`.

use std::env::consts::ARCH;
use std::io;
use std::path::{Path, PathBuf};

use features::Release;

use super::super::ConfigError;
use super::binary::BinaryError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("{0}: {1}")]
    Io(PathBuf, io::Error),
    #[error(
        "{0} cannot run on a node: {1}. With --binary, name the file apiserver from the archive \
         apiserver-VERSION-{ARCH}-unknown-linux-musl.tar.gz"
    )]
    Binary(PathBuf, BinaryError),
    #[error("{0}: kind cannot mount a path that has a colon or is not UTF-8")]
    Path(PathBuf),
    #[error(
        "the tag of image {0:?} names no release from {oldest} to {latest}. Change the image, or \
         choose a release with --emulated-version",
        oldest = Release::all().next().unwrap_or_default(),
        latest = Release::LATEST
    )]
    Release(String),
    #[error("--{0} would cut the server off from its cluster: set networking.{1} in the file")]
    OfKind(&'static str, &'static str),
    #[error(
        "{0} is in none of apiServer.extraVolumes, and cannot be mounted for you: {1}. Mount its \
         directory with extraMounts and extraVolumes, and give its path in the container"
    )]
    Unmounted(String, &'static str),
    #[error("{0:?} in apiServer.extraVolumes has the name or mountPath of a volume that is needed")]
    Volume(String),
    #[error("extraMounts has the containerPath {0}, but /opt/apiserver is needed for the server")]
    Mount(String),
    #[error(
        "--{0} would not apply: the first control plane node's kubeadmConfigPatchesJSON6902 \
         override it, or apiServer.extraArgs has it twice or in another spelling"
    )]
    Overridden(String),
    #[error("the server would not start: {}", .0.join("\n"))]
    Flags(Vec<String>),
    #[error("the server would not start: {0}")]
    File(String),
    #[error(
        "the server would not start on nodes[{node}]: it reads {path}, which only another control \
         plane node mounts (from {source_path}). Give each control plane node these extraMounts"
    )]
    OnOtherNode { node: usize, path: PathBuf, source_path: String },
    #[error("cannot make a certificate for checking the mounted files: {0}")]
    StandIn(#[from] rcgen::Error),
}

impl Error {
    pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |error| Self::Io(path.to_owned(), error)
    }
}
