//! The signatures of certificates and certificate requests.

use aws_lc_rs::digest;
use aws_lc_rs::signature::{self as lc, RsaPublicKeyComponents, UnparsedPublicKey};
use p224::ecdsa::signature::hazmat::PrehashVerifier as _;

use super::elements::{BIT_STRING, CONSTRUCTED, Element, Fields, INTEGER, NULL, SEQUENCE};
use super::key::ED25519;
use super::{Curve, Key, Malformed};

/// 1.2.840.113549.1.1, the prefix of the RSA algorithms.
const PKCS1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1];
/// 1.2.840.10045.4, the prefix of the ECDSA algorithms.
const ECDSA_WITH: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4];
/// 2.16.840.1.101.3.4.2, the prefix of the SHA-2 hashes.
const SHA2: &[u8] = &[0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2];
const ECDSA_FAILURE: &str = "x509: ECDSA verification failure";

/// Why a signature is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    /// The hash algorithm is insecure.
    #[error("x509: cannot verify signature: insecure algorithm {0}")]
    Insecure(&'static str),
    /// The signature algorithm or the type of key is not supported.
    #[error("x509: cannot verify signature: algorithm unimplemented")]
    Unimplemented,
    /// The signature does not match the key and the message.
    #[error("{0}")]
    Wrong(&'static str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hash {
    Sha1,
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Algorithm {
    Md5Rsa,
    Rsa(Hash),
    RsaPss(Hash),
    Ecdsa(Hash),
    Ed25519,
    Unknown,
}

/// A message with its signature.
#[derive(Debug, Clone, Copy)]
pub struct Signed<'a> {
    pub(super) message: Element<'a>,
    /// The `AlgorithmIdentifier` in DER.
    pub(super) identifier: &'a [u8],
    algorithm: Algorithm,
    signature: &'a [u8],
}

impl<'a> Signed<'a> {
    /// Parses the outermost structure of a certificate or request. `what` is the error message.
    pub(super) fn parse(der: &'a [u8], what: &'static str) -> Result<Self, Malformed> {
        let read = |fields: &mut Fields<'a>| {
            let message = fields.next(SEQUENCE)?;
            let identifier = fields.next(SEQUENCE)?;
            let algorithm = identifier.fields(|it| Some(Algorithm::of(it.oid()?, it.any())))?;
            let signature = fields.next(BIT_STRING)?.bytes()?;
            Some(Self { message, identifier: identifier.der, algorithm, signature })
        };
        Element::only(der, SEQUENCE)
            .and_then(|all| all.fields(read))
            .ok_or(Malformed::Unreadable(what))
    }

    /// Verifies a certificate's signature with the issuer's key. SHA-1 signatures are rejected.
    ///
    /// # Errors
    /// [`SignatureError`]
    pub fn verify(&self, key: Key<'_>) -> Result<(), SignatureError> {
        match self.algorithm {
            Algorithm::Rsa(Hash::Sha1) => Err(SignatureError::Insecure("SHA1-RSA")),
            Algorithm::Ecdsa(Hash::Sha1) => Err(SignatureError::Insecure("ECDSA-SHA1")),
            // The signature may well be right.
            algorithm if is_too_short_for(algorithm, key) => Err(SignatureError::Unimplemented),
            _ => self.verify_allowing_sha1(key),
        }
    }

    pub(super) fn verify_allowing_sha1(&self, key: Key<'_>) -> Result<(), SignatureError> {
        let message = self.message.der;
        let signature = self.signature;
        let (is_right, why) = match (self.algorithm, key) {
            (Algorithm::Md5Rsa, _) => return Err(SignatureError::Insecure("MD5-RSA")),
            (Algorithm::Unknown, _) | (_, Key::Other) => return Err(SignatureError::Unimplemented),
            (Algorithm::Rsa(_) | Algorithm::RsaPss(_), Key::Rsa { modulus: n, exponent: e }) => {
                let key = RsaPublicKeyComponents { n, e };
                let padding = rsa(self.algorithm)?;
                (key.verify(padding, message, signature).is_ok(), "crypto/rsa: verification error")
            }
            (Algorithm::Ecdsa(hash), Key::Ecdsa(curve, point)) => {
                let key = UnparsedPublicKey::new(ecdsa(curve, hash)?, point);
                (key.verify(message, signature).is_ok(), ECDSA_FAILURE)
            }
            (Algorithm::Ed25519, Key::Ed25519(point)) => {
                let key = UnparsedPublicKey::new(&lc::ED25519, point);
                (key.verify(message, signature).is_ok(), "x509: Ed25519 verification failure")
            }
            _ => (false, "x509: signature algorithm specifies another type of public key"),
        };
        if is_right { Ok(()) } else { Err(SignatureError::Wrong(why)) }
    }

    /// Verifies a P-224 signature, which is accepted only in certificate signing requests. P-224 is
    /// the default curve of Terraform's keys, and aws-lc-rs does not support it.
    pub(super) fn verify_on_p224(
        &self,
        key: &p224::ecdsa::VerifyingKey,
    ) -> Result<(), SignatureError> {
        let hash = match self.algorithm {
            Algorithm::Ecdsa(Hash::Sha256) => &digest::SHA256,
            Algorithm::Ecdsa(Hash::Sha384) => &digest::SHA384,
            Algorithm::Ecdsa(Hash::Sha512) => &digest::SHA512,
            _ => return Err(SignatureError::Unimplemented),
        };
        let hash = digest::digest(hash, self.message.der);
        p224::ecdsa::Signature::from_der(self.signature)
            .and_then(|signature| key.verify_prehash(hash.as_ref(), &signature))
            .map_err(|_| SignatureError::Wrong(ECDSA_FAILURE))
    }
}

/// Whether `key` is an RSA key that the crypto provider does not accept for this algorithm.
fn is_too_short_for(algorithm: Algorithm, key: Key<'_>) -> bool {
    let (Ok(parameters), Key::Rsa { modulus, .. }) = (rsa(algorithm), key) else { return false };
    let bytes = modulus.strip_prefix(&[0]).unwrap_or(modulus).len();
    8 * bytes < parameters.min_modulus_len() as usize
}

/// Returns the parameters for verifying an RSA signature. All of them reject keys above 8,192 bits
/// and exponents above 33 bits, which bounds the CPU time of a verification.
fn rsa(algorithm: Algorithm) -> Result<&'static lc::RsaParameters, SignatureError> {
    Ok(match algorithm {
        Algorithm::Rsa(Hash::Sha1) => &lc::RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY,
        Algorithm::Rsa(Hash::Sha256) => &lc::RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
        Algorithm::Rsa(Hash::Sha384) => &lc::RSA_PKCS1_2048_8192_SHA384,
        Algorithm::Rsa(Hash::Sha512) => &lc::RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
        Algorithm::RsaPss(Hash::Sha256) => &lc::RSA_PSS_2048_8192_SHA256,
        Algorithm::RsaPss(Hash::Sha384) => &lc::RSA_PSS_2048_8192_SHA384,
        Algorithm::RsaPss(Hash::Sha512) => &lc::RSA_PSS_2048_8192_SHA512,
        _ => return Err(SignatureError::Unimplemented),
    })
}

fn ecdsa(
    curve: Curve,
    hash: Hash,
) -> Result<&'static lc::EcdsaVerificationAlgorithm, SignatureError> {
    Ok(match (curve, hash) {
        (Curve::P256, Hash::Sha256) => &lc::ECDSA_P256_SHA256_ASN1,
        (Curve::P256, Hash::Sha384) => &lc::ECDSA_P256_SHA384_ASN1,
        (Curve::P256, Hash::Sha512) => &lc::ECDSA_P256_SHA512_ASN1,
        (Curve::P384, Hash::Sha256) => &lc::ECDSA_P384_SHA256_ASN1,
        (Curve::P384, Hash::Sha384) => &lc::ECDSA_P384_SHA384_ASN1,
        (Curve::P384, Hash::Sha512) => &lc::ECDSA_P384_SHA512_ASN1,
        (Curve::P521, Hash::Sha256) => &lc::ECDSA_P521_SHA256_ASN1,
        (Curve::P521, Hash::Sha384) => &lc::ECDSA_P521_SHA384_ASN1,
        (Curve::P521, Hash::Sha512) => &lc::ECDSA_P521_SHA512_ASN1,
        (_, Hash::Sha1) => return Err(SignatureError::Unimplemented),
    })
}

impl Algorithm {
    fn of(oid: &[u8], parameters: Option<Element<'_>>) -> Self {
        match (oid.strip_prefix(PKCS1), oid.strip_prefix(ECDSA_WITH)) {
            (Some([4]), _) => Self::Md5Rsa,
            (Some([5]), _) => Self::Rsa(Hash::Sha1),
            (Some([10]), _) => parameters.and_then(pss_hash).map_or(Self::Unknown, Self::RsaPss),
            (Some([11]), _) => Self::Rsa(Hash::Sha256),
            (Some([12]), _) => Self::Rsa(Hash::Sha384),
            (Some([13]), _) => Self::Rsa(Hash::Sha512),
            (_, Some([1])) => Self::Ecdsa(Hash::Sha1),
            (_, Some([3, 2])) => Self::Ecdsa(Hash::Sha256),
            (_, Some([3, 3])) => Self::Ecdsa(Hash::Sha384),
            (_, Some([3, 4])) => Self::Ecdsa(Hash::Sha512),
            _ if oid == ED25519 && parameters.is_none() => Self::Ed25519,
            _ => Self::Unknown,
        }
    }
}

/// Returns the hash algorithm in RSASSA-PSS parameters. Returns `None` unless the mask generation
/// function uses the same algorithm, and the salt is as long as the hash.
fn pss_hash(parameters: Element<'_>) -> Option<Hash> {
    fn hash(fields: &mut Fields<'_>) -> Option<(Hash, u64)> {
        let oid = fields.oid()?;
        let parameters = fields.any();
        match oid.strip_prefix(SHA2).filter(|_| parameters.is_none_or(|it| it.der == NULL))? {
            [1] => Some((Hash::Sha256, 32)),
            [2] => Some((Hash::Sha384, 48)),
            [3] => Some((Hash::Sha512, 64)),
            _ => None,
        }
    }

    let number = |field: Element<'_>| Element::only(field.value, INTEGER)?.number();
    parameters.tagged(SEQUENCE)?.fields(|fields| {
        let own = Element::only(fields.next(CONSTRUCTED)?.value, SEQUENCE)?.fields(hash)?;
        let (mask, of_mask) = fields.next(CONSTRUCTED + 1)?.fields(Fields::algorithm)?;
        let is_usual = mask.strip_prefix(PKCS1)? == [8]
            && of_mask?.tagged(SEQUENCE)?.fields(hash)? == own
            && number(fields.next(CONSTRUCTED + 2)?)? == own.1
            && fields.optional(CONSTRUCTED + 3, number)?.is_none_or(|trailer| trailer == 1);
        is_usual.then_some(own.0)
    })
}
