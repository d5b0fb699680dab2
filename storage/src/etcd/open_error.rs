//! Why a store on etcd cannot be opened. It is a separate type, because a new variant of [`Error`]
//! would break the public API.

use crate::Error;

/// Why a store on etcd cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// etcd cannot be reached now, so another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// Another program uses the prefix.
    #[error("{0}: choose another with --etcd-prefix")]
    Foreign(ForeignData),
    /// Any other failure.
    #[error(transparent)]
    Other(Error),
}

/// The error for an etcd prefix that contains keys written by another program.
#[derive(Debug, thiserror::Error)]
#[error(
    "the etcd prefix {prefix} holds data that this server did not write, such as kube-apiserver's, \
     and is left untouched"
)]
pub struct ForeignData {
    pub(super) prefix: String,
}

impl From<Error> for OpenError {
    fn from(error: Error) -> Self {
        match error {
            Error::ReadOnly(why) => Self::Unavailable(why),
            other => Self::Other(other),
        }
    }
}

impl OpenError {
    /// Converts to the less specific error type that the stable public API returns.
    pub(super) fn into_public_error(self) -> Error {
        match self {
            Self::Unavailable(why) => Error::ReadOnly(why),
            Self::Foreign(_) => Error::Corrupt(self.to_string()),
            Self::Other(error) => error,
        }
    }
}
