//! Certificates and keys: generated on first startup, saved, and renewed by a later start.
//!
//! [`Pki::prepare`] loads or generates them; [`Kubeconfig`] passes credentials to users. The
//! operator's files are never written. Generated ones are `<name>.crt` and `.key`, in the directory
//! that `home` chooses.

mod authority;
mod cluster_keys;
mod contents;
mod existing_kubeconfig;
mod expiry;
mod home;
mod identities;
mod inspect;
mod kubeconfig;
mod names;
mod prepare;
mod requested;
mod rsa;
mod store;

use std::path::PathBuf;

pub(crate) use authority::{Authority, Subject};
pub(crate) use cluster_keys::ClusterKeys;
pub(crate) use expiry::RenewalDue;
pub(crate) use home::is_same_path;
pub(crate) use https::x509::{CaBundle, Certificate, ChainError, Usage, certificates, signature};
pub(crate) use identities::{
    ADMINISTRATORS, CERTIFICATE_IDENTITIES, CertificateIdentity, READERS, SERVICE_ACCOUNT_CONTEXT,
};
pub(crate) use kubeconfig::{Identity, Kubeconfig};
pub(crate) use names::{hostname, reachable};
pub(crate) use prepare::Pki;
pub(crate) use prepare::PkiFileGroup;
pub(crate) use rsa::PendingRsaKey;
pub(crate) use store::UnsavedFiles;

/// A certificate or key cannot be read, generated or written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The underlying error.
        source: std::io::Error,
    },
    /// A file has invalid content.
    #[error("{}: {why}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// A certificate was requested for more than one group.
    #[error("cannot make a certificate for {user}: it is in several groups")]
    Groups {
        /// The certificate's user.
        user: String,
    },
    /// Certificate generation failed.
    #[error("cannot make a certificate: {0}")]
    Make(#[from] rcgen::Error),
}

/// A certificate and its key, in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pair {
    /// The certificate.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// The contents of a PEM file, with its path for error messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PemFile {
    /// The path; empty if the contents were generated in memory.
    pub path: PathBuf,
    /// The contents.
    pub text: String,
}
