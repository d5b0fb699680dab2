//! Verifies certificates by the rules of Go's `crypto/x509`, for clients, front proxies, webhooks
//! and token issuers alike.
//!
//! x509-parser reads the certificates and the crypto provider checks signatures. The chain is built
//! here, because webpki follows the stricter rules of browsers: it rejects version 1 certificates
//! and leaves with `CA:TRUE`, which plain `openssl` makes, and it does not check the root.

mod certificate;
mod constraints;
mod error;
mod hostname;
pub mod signature;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use auth::pem::{self, Block};
use rustls::DistinguishedName;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

pub use certificate::Certificate;
pub use error::ChainError;

/// How many signatures are checked in the search for one chain.
const SIGNATURE_CHECKS_MAX: usize = 100;

/// The certificate blocks of a text; everything else is skipped.
#[must_use]
pub fn certificates(text: &str) -> Vec<CertificateDer<'static>> {
    let blocks = pem::blocks(text).into_iter().flatten();
    blocks.filter(Block::is_certificate).map(|block| block.der.into()).collect()
}

/// What a chain is verified for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage<'a> {
    /// To authenticate a client.
    ClientAuth,
    /// To serve under this name.
    ServerAuth(&'a ServerName<'a>),
}

/// The certificates of a CA file or a `caBundle`, by their subjects.
#[derive(Debug, Default)]
pub struct CaBundle(BTreeMap<Vec<u8>, Vec<CertificateDer<'static>>>);

impl CaBundle {
    /// A bundle of those that are well formed. System trust stores often hold some that are not.
    pub fn of_parsable(certificates: impl IntoIterator<Item = CertificateDer<'static>>) -> Self {
        let mut bundle = Self::default();
        for der in certificates {
            if let Ok(subject) = Certificate::parse(&der).map(|parsed| parsed.subject().to_vec()) {
                bundle.0.entry(subject).or_default().push(der);
            }
        }
        bundle
    }

    /// Whether it holds no certificate.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The subjects, by which a TLS client chooses the certificate to send.
    pub fn subjects(&self) -> impl Iterator<Item = DistinguishedName> {
        self.0.keys().cloned().map(DistinguishedName::from)
    }

    fn named(&self, subject: &[u8]) -> &[CertificateDer<'static>] {
        self.0.get(subject).map_or(&[], Vec::as_slice)
    }

    /// Verifies a chain, and returns the last Unix second at which all of it is valid.
    ///
    /// A leaf that is in the bundle itself needs no issuer, whether or not it is a CA.
    pub fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: Usage<'_>,
        now: UnixTime,
    ) -> Result<i64, ChainError> {
        let now = now.as_secs().cast_signed();
        let parsed = Certificate::parse(leaf)?;
        parsed.check(usage, now)?;
        if let Usage::ServerAuth(name) = usage {
            hostname::verify(&parsed, name)?;
        }
        if self.named(parsed.subject()).contains(leaf) {
            return Ok(parsed.not_after());
        }
        let intermediates = intermediates.iter().map(|der| Certificate::parse(der));
        let intermediates = intermediates.collect::<Result<Vec<_>, _>>()?;
        let mut search =
            Search { roots: self, intermediates: &intermediates, usage, now, checks: 0 };
        search.complete(&[&parsed], &parsed)
    }
}

/// The search for a chain from a leaf to a root.
struct Search<'a> {
    roots: &'a CaBundle,
    intermediates: &'a [Certificate<'a>],
    usage: Usage<'a>,
    now: i64,
    /// Signatures checked so far.
    checks: usize,
}

impl Search<'_> {
    /// Tries every issuer of `last`, the end of `chain`: a renewed CA may stand beside its
    /// expired copy.
    fn complete(
        &mut self,
        chain: &[&Certificate<'_>],
        last: &Certificate<'_>,
    ) -> Result<i64, ChainError> {
        let roots = self.roots.named(last.issuer()).iter();
        let roots: Vec<_> = roots.filter_map(|der| Certificate::parse(der).ok()).collect();
        let sent = self.intermediates.iter().filter(|sent| sent.subject() == last.issuer());
        let issuers = roots.iter().map(|root| (root, true)).chain(sent.map(|sent| (sent, false)));
        let mut error = ChainError::UnknownAuthority;
        for (issuer, is_root) in issuers {
            if chain.iter().any(|known| known.is_same(issuer)) {
                continue;
            }
            self.checks += 1;
            if self.checks > SIGNATURE_CHECKS_MAX {
                return Err(ChainError::TooManySignatureChecks);
            }
            match self.extend(chain, last, issuer, is_root) {
                Ok(end) => return Ok(end),
                Err(ChainError::UnknownAuthority) => {}
                Err(why) => error = why,
            }
        }
        Err(error)
    }

    fn extend(
        &mut self,
        chain: &[&Certificate<'_>],
        last: &Certificate<'_>,
        issuer: &Certificate<'_>,
        is_root: bool,
    ) -> Result<i64, ChainError> {
        issuer.check_may_sign(is_root)?;
        last.check_signed_by(issuer)?;
        issuer.check(self.usage, self.now)?;
        constraints::check(issuer, chain)?;
        if !is_root {
            return self.complete(&[chain, &[issuer]].concat(), issuer);
        }
        constraints::check_policies(chain)?;
        Ok(chain.iter().map(|link| link.not_after()).fold(issuer.not_after(), i64::min))
    }
}
