//! Why a command on a cluster fails.

use std::io;
use std::path::{Path, PathBuf};

use super::kind::ConfigError;
use super::kubeconfig::TextError;
use super::state::NAME_BYTES_MAX;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error("there is no home directory: set HOME, or XDG_STATE_HOME and KUBECONFIG")]
    NoHome,
    #[error("{0} belongs to another user, or others can write to it")]
    NotPrivate(PathBuf),
    #[error(
        "'{0}' is not a valid cluster name, cluster names must match `^[a-z0-9.-]+$`, begin with \
         a letter or digit, and have at most {NAME_BYTES_MAX} characters"
    )]
    Name(String),
    #[error("node(s) already exist for a cluster with the name {0:?}")]
    Taken(String),
    #[error("unknown cluster {0:?}")]
    Unknown(String),
    #[error("unknown node: {0:?}")]
    UnknownNode(String),
    #[error("cluster {0:?} is not running")]
    NotRunning(String),
    #[error("the server of cluster {0:?} does not end")]
    DoesNotEnd(String),
    #[error("the server did not start:\n{0}")]
    Start(String),
    #[error("the nodes and the pods of kube-system did not become ready")]
    NotReady,
    #[error("cannot create the objects of kube-system: {0}")]
    System(crate::load::ManifestFault),
    #[error("kubeconfig {path} is left as it is: {source}")]
    Kubeconfig { path: PathBuf, source: TextError },
    #[error("kubeconfig {0} is read-only or no regular file, and is left as it is")]
    Unwritable(PathBuf),
    #[error("kubeconfig {0} is in the cluster's own directory: name another with --kubeconfig")]
    InState(PathBuf),
    #[error("{0}\nThe cluster has stopped. Mend or remove that file, and run the command again.")]
    EntriesStay(Box<Self>),
    #[error("the kubeconfig is locked: if no program is changing it, remove {0}")]
    Locked(PathBuf),
    #[error("another program keeps {0} locked")]
    Busy(PathBuf),
    #[error(
        "kubeconfig {path} has an entry {name:?} of another cluster, which is not replaced.\n\
         Choose another name or --kubeconfig. If that cluster is gone, remove its entries with \
         kubectl config delete-context, delete-cluster and delete-user."
    )]
    Foreign { path: PathBuf, name: String },
    #[error(transparent)]
    Certificate(#[from] crate::pki::Error),
    #[error(transparent)]
    Config(#[from] ConfigError),
}

impl Error {
    pub(super) fn file(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }
}

/// `None` if the file does not exist.
pub(super) fn if_found<T>(result: io::Result<T>, path: &Path) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some).map_err(Error::file(path)),
    }
}
