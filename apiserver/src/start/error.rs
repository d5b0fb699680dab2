//! Startup errors.

use std::io;

use controllers::error::Error as ControllerError;

use super::load::ManifestError;
use crate::data::store;
use crate::identity::access::AccessError;

type BoxedError = Box<dyn std::error::Error + Send + Sync>;

/// Why a server did not become ready. The message of each variant names the cause.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// Flags are unknown, have invalid values or conflict. There is one message per problem.
    #[error("{}", .0.join("; "))]
    Flags(Vec<String>),
    /// A file given by a flag cannot be read or written, or is invalid. Examples are an audit
    /// policy, a token file and the kubeconfig.
    #[error(transparent)]
    File(BoxedError),
    /// A TLS certificate, a private key or a token key cannot be read, generated or saved.
    #[error(transparent)]
    Certificate(BoxedError),
    /// A manifest cannot be read or was rejected.
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    /// The server cannot listen, usually because the port is taken.
    #[error("cannot listen on {address}: {cause}; {}", listen_error_hint(cause))]
    #[non_exhaustive]
    Listen {
        /// The address from the flags.
        address: std::net::SocketAddr,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The store cannot be opened, read, decrypted or written.
    #[error(transparent)]
    Store(BoxedError),
    /// A built-in controller could not create the initial objects, or gave up after retrying for
    /// minutes.
    #[error(transparent)]
    Controller(BoxedError),
    /// A thread could not be spawned.
    #[error("cannot start threads: {0}")]
    Threads(io::Error),
    /// Startup panicked, which is a bug in the server. The panic message has already been printed.
    #[error("the start panicked")]
    Panicked,
}

fn listen_error_hint(cause: &io::Error) -> &'static str {
    match cause.kind() {
        io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied => {
            "choose another port with --secure-port, or a free one with --secure-port=0"
        }
        _ => "check --bind-address",
    }
}

impl StartError {
    pub(super) fn flag(message: impl Into<String>) -> Self {
        Self::Flags(vec![message.into()])
    }

    pub(super) fn file(cause: impl Into<BoxedError>) -> Self {
        Self::File(cause.into())
    }

    pub(super) fn certificate(cause: impl Into<BoxedError>) -> Self {
        Self::Certificate(cause.into())
    }

    pub(super) fn store(cause: impl Into<BoxedError>) -> Self {
        Self::Store(cause.into())
    }

    /// Adds advice to an error that a full disk may have caused.
    pub(super) fn with_full_disk_hint(self, hint: &str) -> Self {
        let hinted = |cause: BoxedError| format!("{cause}; {hint}").into();
        match self {
            Self::File(cause) => Self::File(hinted(cause)),
            Self::Certificate(cause) => Self::Certificate(hinted(cause)),
            Self::Store(cause) => Self::Store(hinted(cause)),
            Self::Controller(cause) => Self::Controller(hinted(cause)),
            other => other,
        }
    }

    pub(super) fn controller(error: ControllerError) -> Self {
        match error {
            ControllerError::ResourceDisabled { .. } | ControllerError::SimulationRules(_) => {
                Self::flag(error.to_string())
            }
            _ if error.is_store_failure() => Self::store(error),
            _ => Self::Controller(error.into()),
        }
    }
}

impl From<AccessError> for StartError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Flags(why) => Self::flag(why),
            AccessError::File(why) => Self::file(why),
        }
    }
}

impl From<store::OpenStoreError> for StartError {
    fn from(error: store::OpenStoreError) -> Self {
        match error {
            // Most of these errors concern the files with which the server connects to etcd.
            store::OpenStoreError::Flags(cause) => Self::file(cause),
            other => Self::store(other),
        }
    }
}
