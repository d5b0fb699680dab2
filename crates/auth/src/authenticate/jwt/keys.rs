//! Parses and holds the public keys of a JWT issuer, which it publishes as a JSON Web Key Set.

use std::fmt;
use std::sync::Arc;

use api::schema::Json;
use arc_swap::ArcSwapOption;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;

use crate::authenticate::jws::{CURVES, Header, KeyMaterial, RSA_BITS_MIN};

/// The maximum number of keys in a set.
const KEYS_MAX: usize = 256;

/// An invalid JSON Web Key Set.
#[derive(Debug, thiserror::Error)]
pub enum KeySetError {
    /// The document is not JSON, or has no list of keys.
    #[error("oidc: failed to decode keys: {0}")]
    Malformed(#[from] serde_json::Error),
    /// The text is in an unsupported encoding.
    #[error(transparent)]
    Encoding(#[from] api::text::EncodingError),
    /// The set has more keys than the limit.
    #[error("oidc: the key set lists more than {KEYS_MAX} keys")]
    TooMany,
}

/// Keys that verify tokens.
pub struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    material: KeyMaterial,
}

impl KeySet {
    /// Parses a JSON Web Key Set. Malformed keys, encryption keys and keys of unsupported types are
    /// skipped.
    ///
    /// # Errors
    /// [`KeySetError`]
    pub fn from_json(text: &[u8]) -> Result<Self, KeySetError> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Json>,
        }
        let document: Document = serde_json::from_str(&api::text::decode_lossy(text)?)?;
        if document.keys.len() > KEYS_MAX {
            return Err(KeySetError::TooMany);
        }
        Ok(Self(document.keys.iter().filter_map(|key| Key::read(&key.0)).collect()))
    }

    /// The number of usable keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no key that can be used.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Verifies a token's signature with the keys that match its `kid`. If the token has no `kid`,
    /// all keys are tried.
    pub(super) fn verify(&self, token: &str, header: &Header) -> Result<(), String> {
        let id = header.kid.as_deref().filter(|id| !id.is_empty());
        let keys = self.0.iter().filter(|key| id.is_none() || key.id.as_deref() == id);
        let mut keys = keys.map(|key| &key.material);
        if keys.clone().any(|key| key.has_signed(token, header)) {
            return Ok(());
        }
        Err(match keys.find_map(KeyMaterial::rsa_bits_if_too_short) {
            Some(bits) => format!(
                "failed to verify signature: the issuer's RSA key has {bits} bits, and at least \
                 {RSA_BITS_MIN} are required"
            ),
            None => "failed to verify signature: failed to verify id token signature".to_owned(),
        })
    }
}

impl Key {
    /// Parses a JSON Web Key. Only the necessary fields are read, because issuers write the other
    /// fields in different forms.
    fn read(key: &Value) -> Option<Self> {
        let number = |field: &str| {
            let text = key[field].as_str()?.trim_end_matches('=');
            URL_SAFE_NO_PAD.decode(text.replace('+', "-").replace('/', "_")).ok()
        };

        if key["use"] == "enc" {
            return None;
        }
        let material = match key["kty"].as_str()? {
            "RSA" => KeyMaterial::rsa(&number("n")?, &number("e")?),
            "EC" => {
                let curve = CURVES.into_iter().find(|curve| key["crv"] == curve.name)?;
                KeyMaterial::ec(curve, &number("x")?, &number("y")?)?
            }
            _ => return None,
        };
        Some(Self { id: key["kid"].as_str().map(str::to_owned), material })
    }
}

impl fmt::Debug for KeySet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.iter().map(|key| &key.id)).finish()
    }
}

/// An issuer's most recently fetched keys; empty before the first fetch.
#[derive(Debug, Default)]
pub struct IssuerKeys(ArcSwapOption<KeySet>);

impl IssuerKeys {
    /// Replaces the keys.
    pub fn replace(&self, keys: KeySet) {
        self.0.store(Some(Arc::new(keys)));
    }

    pub(super) fn current(&self) -> Option<Arc<KeySet>> {
        self.0.load_full()
    }
}
