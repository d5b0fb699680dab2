//! One certificate, and the rules that need no other.

use std::collections::BTreeSet;

use api::time::Timestamp;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension, X509Extension};
use x509_parser::x509::X509Version;

use super::{ChainError, Usage, constraints, signature};

/// A certificate that Go would parse.
pub struct Certificate<'a>(pub(super) X509Certificate<'a>);

impl<'a> Certificate<'a> {
    /// Parses DER, and rejects what Go rejects.
    pub fn parse(der: &'a [u8]) -> Result<Self, ChainError> {
        let malformed = |why| Err(ChainError::Malformed(why));
        let Ok(([], parsed)) = x509_parser::parse_x509_certificate(der) else {
            return malformed("malformed certificate");
        };
        if parsed.raw_serial().first().is_some_and(|byte| *byte >= 0x80) {
            return malformed("negative serial number");
        }
        if parsed.signature_algorithm != parsed.tbs_certificate.signature {
            return malformed("inner and outer signature algorithm identifiers don't match");
        }
        let mut seen = BTreeSet::new();
        for extension in parsed.extensions() {
            if !seen.insert(extension.oid.as_bytes()) {
                return malformed("certificate contains duplicate extension");
            }
            // To skip a restriction that cannot be read would let more in.
            if is_restriction(extension) && extension.parsed_extension().error().is_some() {
                return malformed("malformed extension");
            }
        }
        Ok(Self(parsed))
    }

    /// The subject in DER.
    pub(super) fn subject(&self) -> &[u8] {
        self.0.subject().as_raw()
    }

    /// The issuer in DER.
    pub(super) fn issuer(&self) -> &[u8] {
        self.0.issuer().as_raw()
    }

    /// The `SubjectPublicKeyInfo` in DER.
    pub fn public_key(&self) -> &[u8] {
        self.0.public_key().raw
    }

    pub(super) fn not_after(&self) -> i64 {
        self.0.validity().not_after.timestamp()
    }

    /// Only version 3 has extensions.
    pub(super) fn extensions(&self) -> impl Iterator<Item = &ParsedExtension<'a>> {
        let all = if self.0.version() == X509Version::V3 { self.0.extensions() } else { &[] };
        all.iter().map(X509Extension::parsed_extension)
    }

    /// The subject alternative names; `None` without that extension.
    pub(super) fn names(&self) -> Option<&[GeneralName<'a>]> {
        self.extensions().find_map(|extension| match extension {
            ParsedExtension::SubjectAlternativeName(names) => Some(names.general_names.as_slice()),
            _ => None,
        })
    }

    /// Whether both stand for the same holder, so that a chain with both would be a loop.
    pub(super) fn is_same(&self, other: &Certificate<'_>) -> bool {
        (self.subject(), self.public_key(), self.names())
            == (other.subject(), other.public_key(), other.names())
    }

    /// The rules for every certificate of a chain, the root included.
    pub(super) fn check(&self, usage: Usage<'_>, now: i64) -> Result<(), ChainError> {
        if self.0.extensions().iter().any(|it| it.critical && !is_understood(it)) {
            return Err(ChainError::UnhandledCriticalExtension);
        }
        let expired = |relation: &str, bound: i64| {
            let time = |seconds| Timestamp::from_unix_seconds(seconds).unwrap_or_default();
            let why = format!("current time {} is {relation} {}", time(now), time(bound));
            Err(ChainError::Expired(why))
        };
        let not_before = self.0.validity().not_before.timestamp();
        if now < not_before {
            return expired("before", not_before);
        }
        if now > self.not_after() {
            return expired("after", self.not_after());
        }
        self.check_key()?;
        let forbids = |extension: &ParsedExtension<'_>| match (extension, usage) {
            (ParsedExtension::ExtendedKeyUsage(allowed), _) if allowed.any => false,
            (ParsedExtension::ExtendedKeyUsage(allowed), Usage::ClientAuth) => !allowed.client_auth,
            (ParsedExtension::ExtendedKeyUsage(allowed), _) => !allowed.server_auth,
            _ => false,
        };
        if self.extensions().any(forbids) { Err(ChainError::IncompatibleUsage) } else { Ok(()) }
    }

    /// Whether the key is long enough to verify anything with.
    pub fn check_key(&self) -> Result<(), ChainError> {
        signature::check_key(self.0.public_key())
    }

    /// A root of version 1 cannot say that it is a CA, and counts as one.
    pub(super) fn check_may_sign(&self, is_root: bool) -> Result<(), ChainError> {
        let mut is_ca = self.0.version() != X509Version::V3;
        let mut may_sign = true;
        for extension in self.extensions() {
            match extension {
                ParsedExtension::BasicConstraints(constraints) => is_ca = constraints.ca,
                ParsedExtension::KeyUsage(usage) => {
                    may_sign = usage.flags == 0 || usage.key_cert_sign();
                }
                _ => {}
            }
        }
        if !is_ca || !may_sign {
            return Err(ChainError::UnknownAuthority);
        }
        let is_version_3 = self.0.version() == X509Version::V3;
        if is_root || is_version_3 { Ok(()) } else { Err(ChainError::NotAuthorizedToSign) }
    }

    pub(super) fn check_signed_by(&self, issuer: &Certificate<'_>) -> Result<(), ChainError> {
        let scheme = signature::scheme(&self.0.signature_algorithm)?;
        issuer.check_key()?;
        let (message, signed) = (self.0.tbs_certificate.as_ref(), &self.0.signature_value.data);
        match signature::verifies(issuer.public_key(), scheme, message, signed) {
            true => Ok(()),
            // A CA with the issuer's name but another key.
            false => Err(ChainError::UnknownAuthority),
        }
    }
}

/// Whether it is one of the extensions under 2.5.29 that Go reads.
fn is_known(extension: &X509Extension<'_>) -> bool {
    matches!(extension.oid.as_bytes(), [0x55, 0x1d, 14 | 15 | 17 | 19 | 30..=33 | 35..=37 | 54])
}

/// Whether it is one of those that decide about a chain here.
fn is_restriction(extension: &X509Extension<'_>) -> bool {
    matches!(extension.oid.as_bytes(), [0x55, 0x1d, 15 | 17 | 19 | 30 | 36 | 37])
}

/// Whether an extension may be critical.
fn is_understood(extension: &X509Extension<'_>) -> bool {
    match extension.parsed_extension() {
        ParsedExtension::SubjectAlternativeName(names) => {
            names.general_names.iter().any(constraints::is_supported)
        }
        ParsedExtension::NameConstraints(names) => {
            let subtrees = names.permitted_subtrees.iter().chain(&names.excluded_subtrees);
            subtrees.flatten().all(|subtree| constraints::is_supported(&subtree.base))
        }
        ParsedExtension::AuthorityKeyIdentifier(_) | ParsedExtension::SubjectKeyIdentifier(_) => {
            false
        }
        _ => is_known(extension),
    }
}
