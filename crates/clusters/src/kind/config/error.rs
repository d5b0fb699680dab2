//! Errors in kind's configuration file.

use std::io;
use std::path::PathBuf;

use features::Release;

use super::file::API_VERSION;

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("unable to decode config: {0}")]
    Decode(String),
    #[error("the config must have kind: Cluster and apiVersion: {API_VERSION}")]
    OtherKind,
    #[error("unable to decode config: the value of {0:?} would be read as {1}: put it in quotes")]
    Unquoted(String, String),
    #[error("must have at least one control-plane node")]
    NoControlPlane,
    #[error("invalid {0}: {1}")]
    Invalid(&'static str, String),
    #[error(
        "the tag of image {0:?} names no release from {oldest} to {latest}. Choose one with \
         --image kindest/node:v{oldest}.0, or with APISERVER_FLAGS=--emulated-version={oldest}",
        oldest = Release::all().next().unwrap_or_default(),
        latest = Release::LATEST
    )]
    Image(String),
    #[error("failed to parse a kubeadm patch: {0}")]
    PatchSyntax(String),
    #[error("failed to apply a kubeadm patch to {0}: {1}")]
    Patch(String, patch::PatchError),
    #[error("after the kubeadm patches, {0} must be {1}")]
    Type(String, &'static str),
    #[error("a kubeadm patch {0}, which could change who may use the cluster and is not supported")]
    Unsupported(String),
    #[error("apiServer.extraArgs: unknown flag: --{0}")]
    UnknownFlag(String),
    #[error("{0}: {1}")]
    File(String, FileError),
}

/// Why a path in a node or in the API server's container has no usable file on this machine.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{0} is in none of apiServer.extraVolumes")]
    NoVolume(PathBuf),
    #[error("{0} is in none of the extraMounts of the control plane node")]
    NoMount(PathBuf),
    #[error("{0} is not mounted, and this flag cannot use the key or CA that the server generates")]
    Generated(PathBuf),
    #[error("{0} holds something other than audit events, and is left as it is")]
    NoLog(PathBuf),
    #[error("{0} is mounted read-only")]
    ReadOnly(PathBuf),
    #[error("{0} is a symbolic link to nothing, or to a place outside its mount")]
    Link(PathBuf),
    #[error("the path {0} is not UTF-8")]
    Encoding(PathBuf),
    #[error("{0}: {1}")]
    Io(PathBuf, io::Error),
    #[error("{0}: {1}")]
    Syntax(PathBuf, String),
}
