//! Errors of reading and changing a kubeconfig.

use std::path::PathBuf;

use super::text::KubeconfigTextError;
use crate::disk::FileError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("kubeconfig {path} is left as it is: {source}")]
    Text { path: PathBuf, source: KubeconfigTextError },
    #[error("kubeconfig {0} is read-only or no regular file, and is left as it is")]
    Unwritable(PathBuf),
    #[error("kubeconfig {0} is a mount point and cannot be replaced: mount its directory")]
    Mounted(PathBuf),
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
}
