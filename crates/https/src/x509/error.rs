//! Why a certificate is rejected.

use auth::authenticate::RSA_BITS_MIN;

/// Why a chain is rejected, with Go's message where Go rejects it too.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs, reason = "each variant has its message")]
pub enum ChainError {
    #[error("x509: {0}")]
    Malformed(&'static str),
    /// Unlike a malformed certificate, Go is known to reject this one too.
    #[error("x509: {0}")]
    ForbiddenValue(&'static str),
    #[error("x509: certificate signed by unknown authority")]
    UnknownAuthority,
    #[error("x509: certificate has expired or is not yet valid: {0}")]
    Expired(String),
    #[error("x509: certificate specifies an incompatible key usage")]
    IncompatibleUsage,
    #[error("x509: certificate is not authorized to sign other certificates")]
    NotAuthorizedToSign,
    #[error("x509: too many intermediates for path length constraint")]
    TooManyIntermediates,
    #[error("x509: signature check attempts limit reached while verifying certificate chain")]
    TooManySignatureChecks,
    #[error("x509: unhandled critical extension")]
    UnhandledCriticalExtension,
    #[error(
        "x509: a root or intermediate certificate is not authorized to sign for this name: {0}"
    )]
    NameNotPermitted(String),
    #[error("x509: no valid chains built: 1 candidate chains with invalid policies")]
    NoPolicy,
    #[error("x509: cannot verify signature: insecure algorithm {0}")]
    InsecureAlgorithm(&'static str),
    #[error("x509: cannot verify signature: algorithm unimplemented")]
    UnknownAlgorithm,
    #[error("x509: the RSA key has {0} bits, and at least {RSA_BITS_MIN} are required")]
    ShortRsaKey(usize),
    #[error("x509: certificate relies on legacy Common Name field, use SANs instead")]
    CommonNameOnly,
    #[error("x509: cannot validate certificate for {0} because it doesn't contain any IP SANs")]
    NoAddresses(String),
    #[error("x509: certificate is not valid for any names, but wanted to match {0}")]
    NoNames(String),
    #[error("x509: certificate is valid for {valid}, not {host}")]
    OtherHost { valid: String, host: String },
}

impl From<ChainError> for rustls::Error {
    fn from(error: ChainError) -> Self {
        rustls::CertificateError::Other(rustls::OtherError(std::sync::Arc::new(error))).into()
    }
}
