//! Signs tokens with ring where it takes the key.
//!
//! jsonwebtoken signs with AWS-LC, whose first random number costs over 100 ms, and every start
//! signs a token for the kubeconfig.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::EncodingKey;
use jsonwebtoken::errors::{Error, ErrorKind};
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
    RSA_PKCS1_SHA256, RsaKeyPair,
};

use super::keys::KeyAlgorithm;

pub(super) enum Signer {
    Ecdsa(Box<EcdsaKeyPair>),
    Rsa(Box<RsaKeyPair>),
    /// A key that ring rejects, such as RSA above 4,096 bits.
    Other(EncodingKey, KeyAlgorithm),
}

impl Signer {
    pub(super) fn new(key: EncodingKey, algorithm: KeyAlgorithm) -> Self {
        let ecdsa = |curve| {
            EcdsaKeyPair::from_pkcs8(curve, key.as_bytes(), &SystemRandom::new())
                .map(Box::new)
                .map(Self::Ecdsa)
        };
        let ring = match algorithm {
            KeyAlgorithm::Es256 => ecdsa(&ECDSA_P256_SHA256_FIXED_SIGNING),
            KeyAlgorithm::Es384 => ecdsa(&ECDSA_P384_SHA384_FIXED_SIGNING),
            KeyAlgorithm::Rs256 => {
                RsaKeyPair::from_der(key.as_bytes()).map(Box::new).map(Self::Rsa)
            }
        };
        ring.unwrap_or(Self::Other(key, algorithm))
    }

    /// The signature of a message, in base64url.
    pub(super) fn sign(&self, message: &[u8]) -> Result<String, Error> {
        let random = SystemRandom::new();
        match self {
            Self::Ecdsa(key) => {
                let signature =
                    key.sign(&random, message).map_err(|_| ErrorKind::InvalidEcdsaKey)?;
                Ok(URL_SAFE_NO_PAD.encode(signature))
            }
            Self::Rsa(key) => {
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature)
                    .map_err(|_| ErrorKind::RsaFailedSigning)?;
                Ok(URL_SAFE_NO_PAD.encode(signature))
            }
            Self::Other(key, algorithm) => {
                jsonwebtoken::crypto::sign(message, key, algorithm.jwt())
            }
        }
    }
}
