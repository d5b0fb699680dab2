//! The `aescbc`, `aesgcm` and `secretbox` providers, whose keys are in the encryption
//! configuration. An encrypted value is a random nonce or IV, followed by the ciphertext.
//!
//! They have their own crate so that debug builds can optimise them. Optimising the dependency is
//! not enough: secretbox's code is generic, so it is compiled with the calling crate's settings.

use aws_lc_rs::aead::{self, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::cipher::{
    self, DecryptionContext, EncryptionContext, PaddedBlockDecryptingKey, PaddedBlockEncryptingKey,
    UnboundCipherKey,
};
use crypto_secretbox::aead::Aead as _;
use crypto_secretbox::{KeyInit as _, XSalsa20Poly1305};

/// A provider with its key.
pub enum Cipher {
    /// `aescbc`
    AesCbc(Box<(PaddedBlockEncryptingKey, PaddedBlockDecryptingKey)>),
    /// `aesgcm`
    AesGcm(LessSafeKey),
    /// `secretbox`
    Secretbox(XSalsa20Poly1305),
}

impl Cipher {
    /// Returns `None` if the secret's length is invalid for the provider.
    pub fn new(provider: &str, secret: &[u8]) -> Option<Self> {
        let (block, gcm) = match secret.len() {
            16 => (&cipher::AES_128, &aead::AES_128_GCM),
            24 => (&cipher::AES_192, &aead::AES_192_GCM),
            _ => (&cipher::AES_256, &aead::AES_256_GCM),
        };
        let key = || UnboundCipherKey::new(block, secret).ok();
        Some(match provider {
            _ if ![16, 24, 32].contains(&secret.len()) => return None,
            "aescbc" => Self::AesCbc(Box::new((
                PaddedBlockEncryptingKey::cbc_pkcs7(key()?).ok()?,
                PaddedBlockDecryptingKey::cbc_pkcs7(key()?).ok()?,
            ))),
            "aesgcm" => Self::AesGcm(LessSafeKey::new(UnboundKey::new(gcm, secret).ok()?)),
            _ => Self::Secretbox(XSalsa20Poly1305::new_from_slice(secret).ok()?),
        })
    }

    /// Encrypts a value. AES-GCM also authenticates `place`, the storage key, so that the value
    /// cannot be moved to another key.
    pub fn encrypt(&self, place: &str, plain: &[u8]) -> Option<Vec<u8>> {
        let mut text = plain.to_vec();
        match self {
            Self::AesCbc(keys) => {
                let iv: [u8; 16] = random()?;
                keys.0.less_safe_encrypt(&mut text, EncryptionContext::Iv128(iv.into())).ok()?;
                Some([&iv, &*text].concat())
            }
            Self::AesGcm(key) => {
                let nonce: [u8; 12] = random()?;
                let unique = Nonce::assume_unique_for_key(nonce);
                key.seal_in_place_append_tag(unique, Aad::from(place), &mut text).ok()?;
                Some([&nonce, &*text].concat())
            }
            Self::Secretbox(key) => {
                let nonce: [u8; 24] = random()?;
                Some([&nonce, &*key.encrypt(&nonce.into(), plain).ok()?].concat())
            }
        }
    }

    /// Decrypts a value; `None` if it was not encrypted with this key.
    pub fn decrypt(&self, place: &str, stored: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::AesCbc(keys) => {
                let (iv, text) =
                    stored.split_first_chunk::<16>().filter(|(_, it)| !it.is_empty())?;
                let context = DecryptionContext::Iv128(iv.into());
                Some(keys.1.decrypt(&mut text.to_vec(), context).ok()?.to_vec())
            }
            Self::AesGcm(key) => {
                let (nonce, text) = stored.split_first_chunk()?;
                let nonce = Nonce::assume_unique_for_key(*nonce);
                Some(key.open_in_place(nonce, Aad::from(place), &mut text.to_vec()).ok()?.to_vec())
            }
            Self::Secretbox(key) => {
                let (nonce, text) = stored.split_first_chunk::<24>()?;
                key.decrypt(nonce.into(), text).ok()
            }
        }
    }
}

fn random<const N: usize>() -> Option<[u8; N]> {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).ok().map(|()| bytes)
}
