//! JWT signature verification, for service account tokens and external issuers.

use aws_lc_rs::signature::{ECDSA_P521_SHA512_FIXED, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::DecodingKey;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::jwt::SigningAlgorithm;

/// The shortest RSA key that the crypto library verifies with.
pub const RSA_BITS_MIN: usize = 2048;

/// The first byte of an uncompressed elliptic curve point.
const UNCOMPRESSED: u8 = 4;

/// The JWT header fields that verification reads. Others are ignored.
#[derive(Debug, Deserialize)]
pub(super) struct Header {
    pub(super) alg: String,
    pub(super) kid: Option<String>,
    /// Extensions that a verifier must understand. None is supported, so a token that lists any is
    /// rejected.
    #[serde(default)]
    crit: Vec<IgnoredAny>,
}

/// Decodes a token's header and payload without verifying its signature.
pub(super) fn decode_unverified<T: DeserializeOwned>(token: &str) -> Option<(Header, T)> {
    fn part<T: DeserializeOwned>(encoded: &str) -> Option<T> {
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
    }

    let mut parts = token.split('.');
    let (Some(header), Some(payload), Some(_), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return None;
    };
    Some((part(header)?, part(payload)?))
}

/// An elliptic curve of JSON Web Keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Curve {
    pub(super) name: &'static str,
    pub(super) algorithm: SigningAlgorithm,
    pub(super) coordinate_bytes: usize,
}

pub(super) const CURVES: [Curve; 3] = [
    Curve { name: "P-256", algorithm: SigningAlgorithm::Es256, coordinate_bytes: 32 },
    Curve { name: "P-384", algorithm: SigningAlgorithm::Es384, coordinate_bytes: 48 },
    Curve { name: "P-521", algorithm: SigningAlgorithm::Es512, coordinate_bytes: 66 },
];

/// The components of a public key, as big-endian numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum KeyMaterial {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Ec { curve: Curve, x: Vec<u8>, y: Vec<u8> },
}

impl KeyMaterial {
    /// Trims leading zeros, which DER and Java issuers add to numbers whose top bit is set.
    pub(super) fn rsa(modulus: &[u8], exponent: &[u8]) -> Self {
        Self::Rsa {
            modulus: without_leading_zeros(modulus).to_vec(),
            exponent: without_leading_zeros(exponent).to_vec(),
        }
    }

    /// Pads the coordinates to the curve's size. Returns `None` if one is too long.
    pub(super) fn ec(curve: Curve, x: &[u8], y: &[u8]) -> Option<Self> {
        let padded = |number: &[u8]| {
            let number = without_leading_zeros(number);
            Some([&vec![0; curve.coordinate_bytes.checked_sub(number.len())?], number].concat())
        };
        Some(Self::Ec { curve, x: padded(x)?, y: padded(y)? })
    }

    /// Parses an uncompressed point; its length determines the curve.
    pub(super) fn of_point(point: &[u8]) -> Option<Self> {
        let both = point.strip_prefix(&[UNCOMPRESSED])?;
        let curve = CURVES.into_iter().find(|curve| both.len() == 2 * curve.coordinate_bytes)?;
        let (x, y) = both.split_at(curve.coordinate_bytes);
        Self::ec(curve, x, y)
    }

    /// The key's size in bits, if it is an RSA key below the minimum.
    pub(super) fn rsa_bits_if_too_short(&self) -> Option<usize> {
        let Self::Rsa { modulus, .. } = self else { return None };
        let unused = modulus.first().map_or(0, |byte| byte.leading_zeros() as usize);
        Some(8 * modulus.len() - unused).filter(|bits| *bits < RSA_BITS_MIN)
    }

    /// Whether this key signed the token, with the algorithm in its header.
    pub(super) fn has_signed(&self, token: &str, header: &Header) -> bool {
        let Some((message, signature)) = token.rsplit_once('.') else { return false };
        let Ok(algorithm) = header.alg.parse::<SigningAlgorithm>() else { return false };
        if !header.crit.is_empty() {
            return false;
        }

        let key = match self {
            Self::Rsa { .. } if CURVES.iter().any(|curve| curve.algorithm == algorithm) => {
                return false;
            }
            Self::Rsa { modulus, exponent } => {
                DecodingKey::from_rsa_raw_components(modulus, exponent)
            }
            Self::Ec { curve, .. } if curve.algorithm != algorithm => return false,
            Self::Ec { x, y, .. } => {
                let point = [&[UNCOMPRESSED], x.as_slice(), y].concat();
                if algorithm == SigningAlgorithm::Es512 {
                    return verify_es512(&point, message, signature);
                }
                DecodingKey::from_ec_der(&point)
            }
        };

        algorithm.jwt().is_some_and(|algorithm| {
            jsonwebtoken::crypto::verify(signature, message.as_bytes(), &key, algorithm)
                .unwrap_or(false)
        })
    }
}

/// Verifies `ES512`, which jsonwebtoken does not support.
fn verify_es512(point: &[u8], message: &str, signature: &str) -> bool {
    let key = UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, point);
    URL_SAFE_NO_PAD.decode(signature).is_ok_and(|it| key.verify(message.as_bytes(), &it).is_ok())
}

fn without_leading_zeros(number: &[u8]) -> &[u8] {
    &number[number.iter().take_while(|byte| **byte == 0).count()..]
}
