//! Why a command on a cluster fails.

use std::io;
use std::path::{Path, PathBuf};

use super::disk::FileError;
use super::kubeconfig;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("there is no home directory: set HOME or XDG_STATE_HOME to an absolute path")]
    NoHome,
    #[error("{0} belongs to another user, or others can write to it")]
    NotPrivate(PathBuf),
    #[error(
        "'{name}' is not a valid cluster name, cluster names must match `^[a-z0-9.-]+$`, begin with \
         a letter or digit, and have at most {bytes_max} characters"
    )]
    Name { name: String, bytes_max: usize },
    #[error("node(s) already exist for a cluster with the name {0:?}")]
    Taken(String),
    #[error("unknown cluster {0:?}")]
    Unknown(String),
    #[error("cluster {0:?} is not running")]
    NotRunning(String),
    #[error("the server of cluster {0:?} does not end")]
    DoesNotEnd(String),
    #[error("the server did not start:\n{0}")]
    Start(String),
    #[error("the nodes and the pods of kube-system did not become ready")]
    NotReady,
    #[error("cannot create the objects of kube-system: {0}")]
    System(LoadError),
    #[error(transparent)]
    Kubeconfig(#[from] kubeconfig::Error),
    #[error("kubeconfig {0} is in the cluster's own directory: name another with --kubeconfig")]
    InState(PathBuf),
    #[error("{0}\nThe cluster has stopped. Fix or remove that file, and run the command again.")]
    EntriesStay(kubeconfig::Error),
}

/// Why the server did not apply manifests.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The server responded with 403 and this message.
    #[error("{0}")]
    Forbidden(String),
    /// Any other cause.
    #[error("{0}")]
    Other(String),
}

impl Error {
    pub(super) fn file(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| FileError::at(path)(source).into()
    }
}
