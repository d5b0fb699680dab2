//! Verifies certificate chains against a CA bundle, by the rules of Go's `crypto/x509`.
//!
//! webpki builds the chain and checks signatures and name constraints. It reduces a root to a name
//! and a key and ignores key usages, so the remaining rules are checked here for every certificate
//! of the chain, the root included.

use std::cell::Cell;

use rustls::DistinguishedName;
use rustls_pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{
    EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, KeyUsage,
    RequiredEkuNotFoundContext, VerifiedPath,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::x509::X509Version;

/// The extended key usage that a chain must allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Usage {
    ClientAuth,
    ServerAuth,
}

/// Why a chain is rejected, in Go's words.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChainError {
    #[error("x509: certificate signed by unknown authority")]
    UnknownAuthority,
    #[error("x509: certificate has expired or is not yet valid")]
    Expired,
    #[error("x509: certificate specifies an incompatible key usage")]
    IncompatibleUsage,
    #[error("x509: too many intermediates for path length constraint")]
    TooManyIntermediates,
    #[error("x509: unhandled critical extension")]
    UnhandledCriticalExtension,
    #[error("x509: {0}")]
    Other(webpki::Error),
}

impl From<webpki::Error> for ChainError {
    fn from(error: webpki::Error) -> Self {
        match error {
            // A bad signature means that a CA has the issuer's name but another key.
            webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
                Self::UnknownAuthority
            }
            webpki::Error::InvalidCertValidity
            | webpki::Error::CertExpired { .. }
            | webpki::Error::CertNotValidYet { .. } => Self::Expired,
            webpki::Error::RequiredEkuNotFoundContext(_) => Self::IncompatibleUsage,
            webpki::Error::PathLenConstraintViolated => Self::TooManyIntermediates,
            webpki::Error::UnsupportedCriticalExtension => Self::UnhandledCriticalExtension,
            other => Self::Other(other),
        }
    }
}

/// The certificates of a CA file or a `caBundle`.
#[derive(Debug, Default)]
pub(crate) struct CaBundle {
    certificates: Vec<CertificateDer<'static>>,
    /// One for each certificate, in the same order.
    anchors: Vec<TrustAnchor<'static>>,
}

impl CaBundle {
    /// A bundle of all these certificates; an error if one is malformed.
    pub(crate) fn try_new(
        certificates: impl IntoIterator<Item = CertificateDer<'static>>,
    ) -> Result<Self, webpki::Error> {
        let mut bundle = Self::default();
        certificates.into_iter().try_for_each(|certificate| bundle.add(certificate))?;
        Ok(bundle)
    }

    /// A bundle of those that are well formed. System trust stores often hold some that are not.
    pub(crate) fn of_parsable(
        certificates: impl IntoIterator<Item = CertificateDer<'static>>,
    ) -> Self {
        let mut bundle = Self::default();
        certificates.into_iter().for_each(|certificate| drop(bundle.add(certificate)));
        bundle
    }

    fn add(&mut self, certificate: CertificateDer<'static>) -> Result<(), webpki::Error> {
        self.anchors.push(webpki::anchor_from_trusted_cert(&certificate)?.to_owned());
        self.certificates.push(certificate);
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.certificates.is_empty()
    }

    /// The subjects, by which a TLS client chooses the certificate to send.
    pub(crate) fn subjects(&self) -> impl Iterator<Item = DistinguishedName> {
        self.anchors.iter().map(|anchor| DistinguishedName::in_sequence(&anchor.subject))
    }

    /// Verifies a chain, and returns the last Unix second at which all of it is valid.
    ///
    /// A leaf that is in the bundle itself needs no issuer, whether or not it is a CA.
    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<i64, ChainError> {
        let leaf_end = check(&parse(leaf)?, usage, now)?;
        if self.certificates.contains(leaf) {
            return Ok(leaf_end);
        }
        let issuers_end = Cell::new(i64::MIN);
        // An error makes webpki try the next candidate, such as a renewed copy of an expired CA.
        let check_path = |path: &VerifiedPath<'_>| {
            self.check_issuers(path, usage, now).map(|end| issuers_end.set(end))
        };
        let algorithms = crate::crypto::provider().signature_verification_algorithms.all;
        EndEntityCert::try_from(leaf)?.verify_for_usage(
            algorithms,
            &self.anchors,
            intermediates,
            now,
            AnyUsage,
            None,
            Some(&check_path),
        )?;
        Ok(leaf_end.min(issuers_end.get()))
    }

    fn check_issuers(
        &self,
        path: &VerifiedPath<'_>,
        usage: Usage,
        now: UnixTime,
    ) -> Result<i64, webpki::Error> {
        // By address: a renewed CA has the name and key of the old one, so their anchors are equal.
        let mut roots = self.anchors.iter().zip(&self.certificates);
        let root = roots.find(|(anchor, _)| std::ptr::eq(*anchor, path.anchor()));
        let (_, root) = root.ok_or(webpki::Error::UnknownIssuer)?;
        let intermediates = path.intermediate_certificates().map(webpki::Cert::der);
        let mut end = i64::MAX;
        for (cas_below, der) in intermediates.chain([root.as_ref().into()]).enumerate() {
            let issuer = parse(&der)?;
            check_may_sign(&issuer, cas_below)?;
            end = end.min(check(&issuer, usage, now)?);
        }
        Ok(end)
    }
}

/// Leaves extended key usages to [`check`]: webpki does not know `anyExtendedKeyUsage`.
struct AnyUsage;

impl ExtendedKeyUsageValidator for AnyUsage {
    fn validate(&self, _: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        Ok(())
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, webpki::Error> {
    let parsed = x509_parser::parse_x509_certificate(der);
    parsed.map(|(_, certificate)| certificate).map_err(|_| webpki::Error::BadDer)
}

/// The rules for every certificate of a chain. Returns its `notAfter`.
fn check(
    certificate: &X509Certificate<'_>,
    usage: Usage,
    now: UnixTime,
) -> Result<i64, webpki::Error> {
    let validity = certificate.validity();
    let (start, end) = (validity.not_before.timestamp(), validity.not_after.timestamp());
    if !(start..=end).contains(&now.as_secs().cast_signed()) {
        return Err(webpki::Error::InvalidCertValidity);
    }
    if certificate.extensions().iter().any(is_unhandled_critical) {
        return Err(webpki::Error::UnsupportedCriticalExtension);
    }
    let usages = certificate.extended_key_usage().map_err(|_| webpki::Error::BadDer)?;
    let Some(usages) = usages.map(|extension| extension.value) else { return Ok(end) };
    let (allowed, required) = match usage {
        Usage::ClientAuth => (usages.client_auth, KeyUsage::client_auth()),
        Usage::ServerAuth => (usages.server_auth, KeyUsage::server_auth()),
    };
    if !allowed && !usages.any {
        let context = RequiredEkuNotFoundContext { required, present: Vec::new() };
        return Err(webpki::Error::RequiredEkuNotFoundContext(context));
    }
    Ok(end)
}

fn is_unhandled_critical(extension: &X509Extension<'_>) -> bool {
    extension.critical
        && matches!(extension.parsed_extension(), ParsedExtension::UnsupportedExtension { .. })
}

/// The rules for a certificate that signs another, with `cas_below` intermediates under it.
fn check_may_sign(issuer: &X509Certificate<'_>, cas_below: usize) -> Result<(), webpki::Error> {
    let constraints = issuer.basic_constraints().map_err(|_| webpki::Error::BadDer)?;
    let key_usage = issuer.key_usage().map_err(|_| webpki::Error::BadDer)?;
    // Version 1 has no extensions, so such a root cannot say that it is a CA.
    let is_ca = constraints.as_ref().map_or(issuer.version() != X509Version::V3, |it| it.value.ca);
    if !is_ca || key_usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
        return Err(webpki::Error::UnknownIssuer);
    }
    let cas_max = constraints.and_then(|constraints| constraints.value.path_len_constraint);
    if cas_max.is_some_and(|max| cas_below > max as usize) {
        return Err(webpki::Error::PathLenConstraintViolated);
    }
    Ok(())
}

#[cfg(test)]
mod tests;
