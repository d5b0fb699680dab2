//! Verifies certificates by the rules of Go's `crypto/x509`, for clients, front proxies, webhooks
//! and token issuers alike.
//!
//! [`auth::pkix`] reads the certificates. The chain is built here, because webpki follows the
//! stricter rules of browsers: it rejects version 1 certificates and leaves with `CA:TRUE`, which
//! plain `openssl` makes, and it does not check the root.

mod certificate;
mod constraints;
mod error;
mod hostname;
mod policies;
mod search;
pub mod signature;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use auth::pem::{self, Block};
use rustls::DistinguishedName;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

pub use certificate::Certificate;
pub use error::ChainError;

/// How many certificates a peer may send beside its own.
const INTERMEDIATES_MAX: usize = 100;
/// The maximum total size of a peer's certificates. rustls has the same limit for a handshake
/// message.
const CHAIN_BYTES_MAX: usize = 64 * 1024;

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
#[derive(Debug, Default, PartialEq, Eq)]
pub struct CaBundle {
    by_subject: BTreeMap<Vec<u8>, Vec<CertificateDer<'static>>>,
    /// Certificates that cannot be parsed here, but perhaps by Go. They are never trusted, and are
    /// kept only to explain a rejection.
    unreadable: Vec<CertificateDer<'static>>,
}

impl CaBundle {
    /// Builds a bundle from the certificates that can be parsed. System trust stores often contain
    /// malformed ones.
    pub fn of_parsable(certificates: impl IntoIterator<Item = CertificateDer<'static>>) -> Self {
        let mut bundle = Self::default();
        let mut seen = BTreeSet::new();
        for der in certificates.into_iter().filter(|der| seen.insert(der.to_vec())) {
            if let Ok(subject) = Certificate::parse(&der).map(|parsed| parsed.subject().to_vec()) {
                bundle.by_subject.entry(subject).or_default().push(der);
            } else if is_unreadable(&der) {
                bundle.unreadable.push(der);
            }
        }
        bundle
    }

    /// Whether the bundle has no usable certificate.
    pub fn is_empty(&self) -> bool {
        self.by_subject.is_empty()
    }

    /// Whether the DER-encoded `name` occurs in an unreadable certificate, and so may be its
    /// subject.
    fn is_unreadable_ca(&self, name: &[u8]) -> bool {
        self.unreadable.iter().any(|der| der.windows(name.len()).any(|part| part == name))
    }

    /// The subjects, by which a TLS client chooses the certificate to send.
    pub fn subjects(&self) -> impl Iterator<Item = DistinguishedName> {
        self.by_subject.keys().cloned().map(DistinguishedName::from)
    }

    fn named(&self, subject: &[u8]) -> &[CertificateDer<'static>] {
        self.by_subject.get(subject).map_or(&[], Vec::as_slice)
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
        let sent =
            || [leaf].into_iter().map(|der| &**der).chain(intermediates.iter().map(|der| &**der));
        if intermediates.len() > INTERMEDIATES_MAX
            || sent().map(<[u8]>::len).sum::<usize>() > CHAIN_BYTES_MAX
        {
            return Err(ChainError::Malformed(
                "the chain has more than 100 intermediates or 64 KiB",
            ));
        }

        let sent = sent().map(Certificate::parse).collect::<Result<Vec<_>, _>>()?;
        let parsed = &sent[0];
        parsed.check(now)?;
        if let Usage::ServerAuth(name) = usage {
            hostname::verify(parsed, name)?;
        }

        if !self.named(parsed.subject()).contains(leaf) {
            let issuers: Vec<_> = sent.iter().map(Certificate::issuer).collect();
            return search::verify(self, sent, usage, now).map_err(|error| {
                let is_server = usage != Usage::ClientAuth;
                if is_server && issuers.iter().any(|name| self.is_unreadable_ca(name)) {
                    ChainError::Malformed("the certificate of the server's CA cannot be parsed")
                } else {
                    error
                }
            });
        }

        if !parsed.allows(usage) {
            return Err(ChainError::IncompatibleUsage);
        }
        parsed.check_key()?;
        Ok(parsed.0.not_after)
    }
}

/// Whether a certificate cannot be parsed here, although Go may accept it.
pub(crate) fn is_unreadable(der: &[u8]) -> bool {
    matches!(Certificate::parse(der), Err(ChainError::Malformed(_))) && is_whole_sequence(der)
}

/// Whether `der` is exactly one DER SEQUENCE of a plausible size for a certificate. Random or
/// truncated data is not.
fn is_whole_sequence(der: &[u8]) -> bool {
    let [0x30, form @ 0x81..=0x83, rest @ ..] = der else { return false };
    rest.split_at_checked(usize::from(*form - 0x80)).is_some_and(|(length, value)| {
        length.iter().fold(0_usize, |sum, byte| sum * 256 + usize::from(*byte)) == value.len()
    })
}
