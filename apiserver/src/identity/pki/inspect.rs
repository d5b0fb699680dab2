//! Checks whether an existing certificate is still usable.

use auth::pkix::{AltName, Certificate, Curve, Key};
use rcgen::{CertificateParams, KeyPair, PublicKeyData as _};

use super::authority::{CA_NAME, FOUND_KEY, SERVER_NAME};
use super::{ADMINISTRATORS, CERTIFICATE_IDENTITIES, Pair, Subject, certificates};

/// A start renews a certificate whose remaining lifetime is at most this.
pub(super) const RENEW_BEFORE_SECONDS: i64 = 30 * 86_400;

/// Calls `read` on the first PEM certificate; `None` if there is none or it is malformed.
pub(super) fn with_first_certificate<T>(
    text: &str,
    read: impl FnOnce(&Certificate<'_>) -> T,
) -> Option<T> {
    Certificate::parse(certificates(text).first()?).ok().as_ref().map(read)
}

/// Whether the certificate's public key matches `key`.
pub(super) fn matches_key(certificate: &str, key: &KeyPair) -> bool {
    with_first_certificate(certificate, |parsed| {
        parsed.key_info.der == key.subject_public_key_info()
    }) == Some(true)
}

/// Whether the certificate identifies `key` as that of the generated CA that issued it.
pub(super) fn names_issuer_key(certificate: &str, key: &KeyPair) -> bool {
    let id = CertificateParams::default().key_identifier(key);
    with_first_certificate(certificate, |parsed| {
        parsed.extensions.authority_key_id == Some(id.as_slice())
    }) == Some(true)
}

/// Whether a certificate is from `authority`, is not near expiry, and fits `subject` and its key.
pub(super) fn is_reusable(pair: &Pair, authority: &str, subject: &Subject<'_>, now: i64) -> bool {
    let is_reusable = |leaf: &Certificate<'_>| {
        (leaf.not_before..leaf.not_after - RENEW_BEFORE_SECONDS).contains(&now)
            && with_first_certificate(authority, |root| is_signed_by(leaf, root)) == Some(true)
            && matches_subject(leaf, subject)
    };
    with_first_certificate(&pair.certificate, is_reusable) == Some(true)
        && KeyPair::from_pem(&pair.key).is_ok_and(|key| matches_key(&pair.certificate, &key))
}

/// Whether `text` has a certificate, and the first is well formed.
pub(super) fn is_certificate(text: &str) -> bool {
    with_first_certificate(text, |_| ()).is_some()
}

/// Whether this server generated the certificate. It is recognized by its issuer and subject names,
/// and by its P-256 key.
pub(super) fn is_generated(certificate: &str) -> bool {
    let users = CERTIFICATE_IDENTITIES.map(|identity| identity.user);
    let is_generated = |parsed: &Certificate<'_>| {
        parsed.issuer.common_name() == CA_NAME
            && [CA_NAME, SERVER_NAME]
                .iter()
                .chain(&users)
                .any(|name| *name == parsed.subject.common_name())
            && matches!(parsed.key_info.key, Key::Ecdsa(Curve::P256, _))
    };
    with_first_certificate(certificate, is_generated) == Some(true)
}

/// Whether the certificate was issued for a key that was already on disk.
pub(super) fn is_for_found_key(certificate: &str) -> bool {
    with_first_certificate(certificate, |parsed| {
        parsed.subject.attributes.iter().any(|attribute| attribute.text == FOUND_KEY)
    }) == Some(true)
}

/// Whether the certificate is for the context `developer`. Its issuer is ignored, because release
/// 0.1.0 signed generated certificates with any CA that it found in `--cert-dir`.
pub(super) fn is_for_developer(certificate: &str) -> bool {
    with_first_certificate(certificate, |parsed| {
        parsed.subject.organizations().eq([ADMINISTRATORS])
    }) == Some(true)
}

/// Whether `root` issued `leaf`. This compares key identifiers without verifying the signature,
/// which is enough for files that this server wrote.
fn is_signed_by(leaf: &Certificate<'_>, root: &Certificate<'_>) -> bool {
    leaf.extensions.authority_key_id.is_some_and(|id| Some(id) == root.extensions.key_id)
}

fn matches_subject(certificate: &Certificate<'_>, subject: &Subject<'_>) -> bool {
    match subject {
        Subject::Client { user, groups } => {
            let name = &certificate.subject;
            name.common_name() == *user && name.organizations().eq(groups.iter().copied())
        }
        Subject::Server { names, addresses } => {
            let Some(covered) = &certificate.extensions.names else { return false };
            names.iter().all(|name| covered.contains(&AltName::Dns(name)))
                && addresses.iter().all(|address| covered.contains(&AltName::Address(*address)))
        }
    }
}
