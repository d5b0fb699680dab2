//! Signatures of TLS handshakes, checked with the bare public key.

use std::sync::LazyLock;

use auth::authenticate::RSA_BITS_MIN;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use webpki::RawPublicKeyEntity;

use super::{Certificate, ChainError};

static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| crate::crypto::provider().signature_verification_algorithms);

/// The schemes that a peer may sign a handshake with.
pub fn supported_schemes() -> Vec<SignatureScheme> {
    ALGORITHMS.supported_schemes()
}

/// Checks a handshake of TLS 1.2. rustls' own function is not used, because it parses the
/// certificate with webpki, which rejects version 1 certificates.
pub fn verify_tls12(
    message: &[u8],
    certificate: &Certificate<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    match verifies(certificate.public_key(), signed.scheme, message, signed.signature()) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// Checks a handshake of TLS 1.3.
pub fn verify_tls13(
    message: &[u8],
    certificate: &Certificate<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, rustls::Error> {
    let key = SubjectPublicKeyInfoDer::from(certificate.public_key());
    rustls::crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &ALGORITHMS)
}

/// Whether a `SubjectPublicKeyInfo` signed a message. As in TLS 1.2, an ECDSA scheme fixes only the
/// hash, not the curve.
fn verifies(key: &[u8], scheme: SignatureScheme, message: &[u8], signed: &[u8]) -> bool {
    let key = SubjectPublicKeyInfoDer::from(key);
    let Ok(key) = RawPublicKeyEntity::try_from(&key) else { return false };
    let of_scheme = ALGORITHMS.mapping.iter().filter(|(known, _)| *known == scheme);
    let mut algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter());
    algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed).is_ok())
}

/// Rejects short RSA keys. Go accepts them from 1,024 bits, but the crypto provider does not.
pub fn check_modulus(modulus: &[u8]) -> Result<(), ChainError> {
    let modulus = modulus.strip_prefix(&[0]).unwrap_or(modulus);
    let bits = 8 * modulus.len() - modulus.first().map_or(0, |byte| byte.leading_zeros() as usize);
    if bits < RSA_BITS_MIN { Err(ChainError::ShortRsaKey(bits)) } else { Ok(()) }
}
