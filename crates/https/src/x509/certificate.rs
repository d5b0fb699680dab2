//! The checks on a single certificate.

use api::time::Timestamp;
use auth::pkix::{self, Extensions, Key, SignatureError};

use super::{ChainError, Usage, signature};

/// A certificate that Go would parse.
pub struct Certificate<'a>(pub(super) pkix::Certificate<'a>);

impl<'a> Certificate<'a> {
    /// Parses DER, and rejects what Go rejects.
    pub fn parse(der: &'a [u8]) -> Result<Self, ChainError> {
        pkix::Certificate::parse(der).map(Self).map_err(|why| match why {
            pkix::Malformed::Unreadable(why) => ChainError::Malformed(why),
            pkix::Malformed::Forbidden(why) => ChainError::ForbiddenValue(why),
        })
    }

    /// The subject in DER.
    pub(super) fn subject(&self) -> &'a [u8] {
        self.0.subject.der
    }

    /// The issuer in DER.
    pub(super) fn issuer(&self) -> &'a [u8] {
        self.0.issuer.der
    }

    /// The `SubjectPublicKeyInfo` in DER.
    pub fn public_key(&self) -> &[u8] {
        self.0.key_info.der
    }

    pub(super) fn extensions(&self) -> &Extensions<'a> {
        &self.0.extensions
    }

    /// Whether both certificates have the same subject, key and SANs. A chain with both is a loop.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        (self.subject(), self.public_key(), &self.extensions().names)
            == (other.subject(), other.public_key(), &other.extensions().names)
    }

    /// Checks the critical extensions and the validity period. This applies to every certificate
    /// of a chain, including the root.
    pub(super) fn check(&self, now: i64) -> Result<(), ChainError> {
        if self.extensions().has_unhandled_critical {
            return Err(ChainError::UnhandledCriticalExtension);
        }
        let expired = |relation: &str, bound: i64| {
            let time = |seconds| Timestamp::from_unix_seconds(seconds).unwrap_or_default();
            let why = format!("current time {} is {relation} {}", time(now), time(bound));
            Err(ChainError::Expired(why))
        };
        if now < self.0.not_before {
            return expired("before", self.0.not_before);
        }
        if now > self.0.not_after {
            return expired("after", self.0.not_after);
        }
        Ok(())
    }

    /// Whether the certificate's extended key usages allow `usage`.
    pub(super) fn allows(&self, usage: Usage<'_>) -> bool {
        self.extensions().purposes.is_none_or(|purposes| match usage {
            Usage::ClientAuth => purposes.client,
            Usage::ServerAuth(_) => purposes.server,
        })
    }

    /// Rejects an RSA key that is too short for the crypto provider. A chain's keys are checked
    /// last, so that this error means that nothing else is wrong.
    pub fn check_key(&self) -> Result<(), ChainError> {
        match self.0.key_info.key {
            Key::Rsa { modulus, .. } => signature::check_modulus(modulus),
            _ => Ok(()),
        }
    }

    /// Whether this certificate may sign others. Versions 1 and 2 have no CA flag, so they pass
    /// here, but the chain search accepts them only as roots.
    pub(super) fn may_sign(&self) -> bool {
        self.0.version < 3 || self.extensions().is_ca && !self.extensions().must_not_sign
    }

    /// Whether this certificate has the same key as `other`, or is issued and signed by `other`.
    pub fn is_or_is_issued_by(&self, other: &Certificate<'_>) -> bool {
        self.public_key() == other.public_key()
            || self.issuer() == other.subject() && self.check_signed_by(other).is_ok()
    }

    pub(super) fn check_signed_by(&self, issuer: &Certificate<'_>) -> Result<(), ChainError> {
        self.0.signed.verify(issuer.0.key_info.key).map_err(|error| match error {
            SignatureError::Insecure(algorithm) => ChainError::InsecureAlgorithm(algorithm),
            SignatureError::Unimplemented => {
                issuer.check_key().err().unwrap_or(ChainError::UnknownAlgorithm)
            }
            // A CA with the issuer's name but another key.
            SignatureError::Wrong(_) => ChainError::UnknownAuthority,
        })
    }
}
