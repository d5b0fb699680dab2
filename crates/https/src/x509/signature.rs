//! Signatures of certificates and of TLS handshakes, checked with the bare public key.

use std::sync::LazyLock;

use auth::authenticate::RSA_BITS_MIN;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use webpki::RawPublicKeyEntity;
use x509_parser::public_key::PublicKey;
use x509_parser::signature_algorithm::SignatureAlgorithm;
use x509_parser::x509::{AlgorithmIdentifier, SubjectPublicKeyInfo};

use super::{Certificate, ChainError};

static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| crate::crypto::provider().signature_verification_algorithms);

/// The schemes that a peer may sign a handshake with.
pub fn supported_schemes() -> Vec<SignatureScheme> {
    ALGORITHMS.supported_schemes()
}

/// Checks a handshake of TLS 1.2. rustls' own function parses the certificate with webpki.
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

/// Whether a `SubjectPublicKeyInfo` signed a message. An ECDSA scheme stands for its hash on any
/// curve, as in TLS 1.2 and in certificates.
pub(super) fn verifies(key: &[u8], scheme: SignatureScheme, message: &[u8], signed: &[u8]) -> bool {
    let key = SubjectPublicKeyInfoDer::from(key);
    let Ok(key) = RawPublicKeyEntity::try_from(&key) else { return false };
    let of_scheme = ALGORITHMS.mapping.iter().filter(|(known, _)| *known == scheme);
    let mut algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter());
    algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed).is_ok())
}

/// The scheme that a certificate's signature algorithm stands for.
pub(super) fn scheme(algorithm: &AlgorithmIdentifier<'_>) -> Result<SignatureScheme, ChainError> {
    let oid = match SignatureAlgorithm::try_from(algorithm) {
        Ok(SignatureAlgorithm::RSASSA_PSS(parameters)) => {
            let hash = parameters.hash_algorithm_oid().to_id_string();
            format!("PSS {hash}, salt {}", parameters.salt_length())
        }
        _ => algorithm.algorithm.to_id_string(),
    };
    Ok(match oid.as_str() {
        "1.2.840.113549.1.1.11" => SignatureScheme::RSA_PKCS1_SHA256,
        "1.2.840.113549.1.1.12" => SignatureScheme::RSA_PKCS1_SHA384,
        "1.2.840.113549.1.1.13" => SignatureScheme::RSA_PKCS1_SHA512,
        "PSS 2.16.840.1.101.3.4.2.1, salt 32" => SignatureScheme::RSA_PSS_SHA256,
        "PSS 2.16.840.1.101.3.4.2.2, salt 48" => SignatureScheme::RSA_PSS_SHA384,
        "PSS 2.16.840.1.101.3.4.2.3, salt 64" => SignatureScheme::RSA_PSS_SHA512,
        "1.2.840.10045.4.3.2" => SignatureScheme::ECDSA_NISTP256_SHA256,
        "1.2.840.10045.4.3.3" => SignatureScheme::ECDSA_NISTP384_SHA384,
        "1.2.840.10045.4.3.4" => SignatureScheme::ECDSA_NISTP521_SHA512,
        "1.3.101.112" => SignatureScheme::ED25519,
        "1.2.840.113549.1.1.4" => return Err(ChainError::InsecureAlgorithm("MD5-RSA")),
        "1.2.840.113549.1.1.5" => return Err(ChainError::InsecureAlgorithm("SHA1-RSA")),
        "1.2.840.10045.4.1" => return Err(ChainError::InsecureAlgorithm("ECDSA-SHA1")),
        _ => return Err(ChainError::UnknownAlgorithm),
    })
}

/// Go takes RSA keys from 1,024 bits; the crypto provider does not.
pub(super) fn check_key(key: &SubjectPublicKeyInfo<'_>) -> Result<(), ChainError> {
    match key.parsed() {
        Ok(PublicKey::RSA(key)) => check_modulus(key.modulus),
        _ => Ok(()),
    }
}

/// The same for the modulus of an RSA key.
pub fn check_modulus(modulus: &[u8]) -> Result<(), ChainError> {
    let modulus = modulus.strip_prefix(&[0]).unwrap_or(modulus);
    let bits = 8 * modulus.len() - modulus.first().map_or(0, |byte| byte.leading_zeros() as usize);
    if bits < RSA_BITS_MIN { Err(ChainError::ShortRsaKey(bits)) } else { Ok(()) }
}
