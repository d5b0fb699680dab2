//! Reads the keys that sign and verify service account tokens from PEM files.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::encoding::{AsDer, PublicKeyX509Der};
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING,
    ECDSA_P521_SHA512_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _, RsaKeyPair,
    RsaPublicKeyComponents,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

use super::signer::Signer;
use crate::authenticate::jws::KeyMaterial;
use crate::authenticate::jwt::SigningAlgorithm;
use crate::pem::{self, Block};
use crate::pkix::{Certificate, Key, KeyInfo};

/// An error in loading or generating a key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The file cannot be read.
    #[error("key file {path:?} cannot be read: {source}")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The text has PEM blocks, but all of them are broken.
    #[error("malformed PEM: {0}")]
    Pem(String),
    /// No PEM block holds a usable private key.
    #[error("data does not contain a valid RSA or ECDSA private key")]
    NoPrivateKey,
    /// No PEM block holds a usable public key.
    #[error("data does not contain any valid RSA or ECDSA public keys")]
    NoPublicKeys,
    /// Key generation failed.
    #[error("a key could not be generated")]
    Generation,
}

/// A key that verifies tokens.
#[derive(Clone)]
pub struct PublicKey {
    /// The SHA-256 hash of the DER-encoded key, in base64url.
    id: String,
    pub(super) material: KeyMaterial,
}

impl PublicKey {
    /// The key ID, which is the `kid` in token headers.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The algorithm with which this server signs for this key. An RSA key also verifies tokens of
    /// the other RSA algorithms.
    #[must_use]
    pub(crate) fn signing_algorithm(&self) -> SigningAlgorithm {
        match &self.material {
            KeyMaterial::Rsa { .. } => SigningAlgorithm::Rs256,
            KeyMaterial::Ec { curve, .. } => curve.algorithm,
        }
    }

    /// Reads a `SubjectPublicKeyInfo`; `None` if the key is invalid or unsupported.
    fn from_spki(der: &[u8]) -> Option<Self> {
        let material = match KeyInfo::parse(der).ok()?.key {
            Key::Rsa { modulus, exponent } => KeyMaterial::rsa(modulus, exponent),
            Key::Ecdsa(_, point) => KeyMaterial::of_point(point)?,
            _ => return None,
        };
        Some(Self { id: URL_SAFE_NO_PAD.encode(digest(&SHA256, der)), material })
    }

    /// Reads the public key in a PEM block, which may also hold a certificate or a private key.
    fn from_block(block: &Block) -> Option<Self> {
        let der = block.der.as_slice();
        match block.label.as_str() {
            "PUBLIC KEY" => Self::from_spki(der),
            "RSA PUBLIC KEY" => {
                let Key::Rsa { modulus: n, exponent: e } = Key::parse_rsa(der).ok()? else {
                    return None;
                };
                let spki: PublicKeyX509Der<'_> = RsaPublicKeyComponents { n, e }.as_der().ok()?;
                Self::from_spki(spki.as_ref())
            }
            "CERTIFICATE" => Self::from_spki(Certificate::parse(der).ok()?.key_info.der),
            _ => SigningKey::from_block(block).map(|key| key.public),
        }
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PublicKey").field("id", &self.id).finish_non_exhaustive()
    }
}

/// All public keys of a PEM file: public keys, certificates, and the public halves of private keys.
///
/// # Errors
/// [`KeyError`] if the text is not PEM or holds no key that can be used.
pub fn public_keys(text: &[u8]) -> Result<Vec<PublicKey>, KeyError> {
    let keys: Vec<_> = blocks(text)?.iter().filter_map(PublicKey::from_block).collect();
    if keys.is_empty() { Err(KeyError::NoPublicKeys) } else { Ok(keys) }
}

/// A key that signs tokens.
#[derive(Clone)]
pub struct SigningKey {
    public: PublicKey,
    pub(super) signer: Arc<Signer>,
}

impl SigningKey {
    /// The first private key of a PEM text: PKCS#1 or PKCS#8 for RSA, SEC 1 or PKCS#8 for EC.
    ///
    /// # Errors
    /// [`KeyError`] if the text is not PEM or holds no key that can be used.
    pub fn from_pem(text: &[u8]) -> Result<Self, KeyError> {
        blocks(text)?.iter().find_map(Self::from_block).ok_or(KeyError::NoPrivateKey)
    }

    /// Reads the first private key of a PEM file (`--service-account-signing-key-file`).
    ///
    /// # Errors
    /// [`KeyError`]
    pub fn read(path: &Path) -> Result<Self, KeyError> {
        Self::from_pem(&read(path)?)
    }

    /// Generates a P-256 private key in PEM format.
    ///
    /// # Errors
    /// [`KeyError::Generation`] if the system gives no randomness.
    pub fn generate_pem() -> Result<String, KeyError> {
        // Uses ring, because AWS-LC's first random number takes over 100 ms.
        let curve = &ring::signature::ECDSA_P256_SHA256_FIXED_SIGNING;
        let random = ring::rand::SystemRandom::new();
        let document = ring::signature::EcdsaKeyPair::generate_pkcs8(curve, &random);
        Ok(pem::encode("PRIVATE KEY", document.map_err(|_| KeyError::Generation)?.as_ref()))
    }

    /// The corresponding public key.
    #[must_use]
    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Reads the private key in a PEM block whose label ends in `PRIVATE KEY`. Every format is
    /// tried, whichever one the label names, because tools mix up the labels.
    fn from_block(block: &Block) -> Option<Self> {
        let der = block.is_private_key().then_some(block.der.as_slice())?;

        if let Ok(pair) = RsaKeyPair::from_der(der).or_else(|_| RsaKeyPair::from_pkcs8(der)) {
            let spki: PublicKeyX509Der<'_> = pair.public_key().as_der().ok()?;
            let public = PublicKey::from_spki(spki.as_ref())?;
            return Some(Self { public, signer: Arc::new(Signer::rsa(pair, der)) });
        }

        let curves = [
            &ECDSA_P256_SHA256_FIXED_SIGNING,
            &ECDSA_P384_SHA384_FIXED_SIGNING,
            &ECDSA_P521_SHA512_FIXED_SIGNING,
        ];
        // `from_private_key_der` accepts both PKCS#8 and SEC 1.
        let pair = curves
            .into_iter()
            .find_map(|curve| EcdsaKeyPair::from_private_key_der(curve, der).ok())?;
        let spki: PublicKeyX509Der<'_> = pair.public_key().as_der().ok()?;
        let public = PublicKey::from_spki(spki.as_ref())?;
        Some(Self { public, signer: Arc::new(Signer::ecdsa(pair)) })
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SigningKey").field("public", &self.public).finish_non_exhaustive()
    }
}

fn read(path: &Path) -> Result<Vec<u8>, KeyError> {
    api::text::read_bytes(path)
        .map_err(|source| KeyError::Unreadable { path: path.to_owned(), source })
}

/// Returns the PEM blocks of a file. Broken blocks are skipped, unless all blocks are broken.
fn blocks(file: &[u8]) -> Result<Vec<Block>, KeyError> {
    let text = pem::text_of_file(file).map_err(|why| KeyError::Pem(why.to_string()))?;
    let blocks = pem::blocks(&text);
    match blocks.first() {
        Some(Err(broken)) if blocks.iter().all(Result::is_err) => {
            Err(KeyError::Pem(broken.to_string()))
        }
        _ => Ok(blocks.into_iter().flatten().collect()),
    }
}
