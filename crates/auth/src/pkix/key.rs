//! Parses RSA, ECDSA and Ed25519 public keys.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_ASN1, ECDSA_P384_SHA384_ASN1, ECDSA_P521_SHA512_ASN1, ParsedPublicKey,
};

use super::Malformed;
use super::elements::{BIT_STRING, Element, INTEGER, NULL, OCTET_STRING, SEQUENCE};

/// 1.2.840.113549.1.1.1
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];
/// 1.2.840.10045.2.1
const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
/// 1.3.101.112, which identifies both Ed25519 keys and Ed25519 signatures.
pub(super) const ED25519: &[u8] = &[0x2b, 0x65, 0x70];
/// 1.3.132.0.33
const P224: &[u8] = &[0x2b, 0x81, 4, 0, 33];

/// A `SubjectPublicKeyInfo`.
#[derive(Debug, Clone, Copy)]
pub struct KeyInfo<'a> {
    /// The whole DER encoding.
    pub der: &'a [u8],
    /// The parsed key.
    pub key: Key<'a>,
}

/// A public key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Key<'a> {
    /// RSA.
    Rsa {
        /// Big-endian, without a leading zero.
        modulus: &'a [u8],
        /// Big-endian, without a leading zero.
        exponent: &'a [u8],
    },
    /// ECDSA, with its uncompressed point.
    Ecdsa(Curve, &'a [u8]),
    /// Ed25519.
    Ed25519(&'a [u8]),
    /// An unsupported key, which verifies no certificate's signature.
    Other,
}

/// An elliptic curve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are NIST's")]
pub enum Curve {
    P256,
    P384,
    P521,
}

impl<'a> KeyInfo<'a> {
    /// Parses a DER-encoded `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// [`Malformed`]
    pub fn parse(der: &'a [u8]) -> Result<Self, Malformed> {
        Self::read(Element::only(der, SEQUENCE))
    }

    pub(super) fn read(info: Option<Element<'a>>) -> Result<Self, Malformed> {
        let read = || {
            let info = info?;
            info.fields(|it| Some((info.der, it.algorithm()?, it.next(BIT_STRING)?.bytes()?)))
        };
        let (der, algorithm, bytes) = read().ok_or(Malformed::Unreadable("malformed spki"))?;

        let key = match algorithm {
            (RSA, Some(Element { der: NULL, .. })) => Key::parse_rsa(bytes)?,
            (RSA, _) => return Err(Malformed::Forbidden("RSA key missing NULL parameters")),
            (ECDSA, curve) => Key::ecdsa(curve.and_then(Element::oid), bytes)?,
            (ED25519, None) if bytes.len() == 32 => Key::Ed25519(bytes),
            (ED25519, _) => return Err(Malformed::Forbidden("invalid Ed25519 public key")),
            _ => Key::Other,
        };
        Ok(Self { der, key })
    }

    /// The key, if it is an uncompressed point on P-224.
    pub(super) fn on_p224(&self) -> Option<p224::ecdsa::VerifyingKey> {
        let ((algorithm, curve), point) = Element::only(self.der, SEQUENCE)?
            .fields(|it| Some((it.algorithm()?, it.next(BIT_STRING)?.bytes()?)))?;
        match (algorithm, curve?.oid()?, point) {
            (ECDSA, P224, [4, ..]) => p224::ecdsa::VerifyingKey::from_sec1_bytes(point).ok(),
            _ => None,
        }
    }
}

impl<'a> Key<'a> {
    /// Reads an `RSAPublicKey` of PKCS#1.
    ///
    /// # Errors
    /// [`Malformed`]
    pub(crate) fn parse_rsa(der: &'a [u8]) -> Result<Self, Malformed> {
        let read = || {
            Element::only(der, SEQUENCE)?.fields(|fields| {
                let modulus = fields.any()?.magnitude()?;
                let exponent = fields.next(INTEGER)?;
                let is_positive = modulus != [0] && exponent.number()? > 0;
                is_positive.then_some(Self::Rsa { modulus, exponent: exponent.magnitude()? })
            })
        };
        read().ok_or(Malformed::Unreadable("invalid RSA public key"))
    }

    fn ecdsa(curve: Option<&[u8]>, point: &'a [u8]) -> Result<Self, Malformed> {
        let (curve, algorithm) =
            match curve.ok_or(Malformed::Unreadable("invalid ECDSA parameters"))? {
                [0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7] => (Curve::P256, &ECDSA_P256_SHA256_ASN1),
                [0x2b, 0x81, 4, 0, 34] => (Curve::P384, &ECDSA_P384_SHA384_ASN1),
                [0x2b, 0x81, 4, 0, 35] => (Curve::P521, &ECDSA_P521_SHA512_ASN1),
                // P-224 signatures are verified only in certificate signing requests.
                P224 => return Ok(Self::Other),
                _ => return Err(Malformed::Forbidden("unsupported elliptic curve")),
            };
        match point.first() == Some(&4) && ParsedPublicKey::new(algorithm, point).is_ok() {
            true => Ok(Self::Ecdsa(curve, point)),
            false => Err(Malformed::Forbidden("invalid elliptic curve point")),
        }
    }
}

/// Returns the modulus of a public RSA key (`SubjectPublicKeyInfo` or PKCS#1) or of a private one
/// (PKCS#8 or PKCS#1).
#[must_use]
pub fn rsa_modulus(der: &[u8]) -> Option<&[u8]> {
    fn fields(der: &[u8]) -> Option<Vec<Element<'_>>> {
        Element::only(der, SEQUENCE)?.items(Some)
    }

    if let Ok(Key::Rsa { modulus, .. }) =
        KeyInfo::parse(der).map(|info| info.key).or_else(|_| Key::parse_rsa(der))
    {
        return Some(modulus);
    }

    let private = match fields(der)?[..] {
        // PKCS#8 wraps PKCS#1.
        [_, algorithm, wrapped @ Element { tag: OCTET_STRING, .. }, ..] => {
            fields(algorithm.der)?.first()?.oid().filter(|oid| *oid == RSA)?;
            wrapped.value
        }
        _ => der,
    };
    let [_version, modulus, _, _, _, _, _, _, _] = fields(private)?[..] else { return None };
    modulus.magnitude()
}
