//! Signs tokens with ring if it supports the key, and otherwise with AWS-LC.
//!
//! ring is preferred because AWS-LC's first random number takes over 100 ms, and a standalone
//! server signs a token for its kubeconfig at startup.

use aws_lc_rs::signature as aws;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::{Error, ErrorKind};
use ring::rand::SystemRandom;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
    RSA_PKCS1_SHA256, RsaKeyPair,
};

pub(super) enum Signer {
    Ecdsa(Box<EcdsaKeyPair>),
    Rsa(Box<RsaKeyPair>),
    /// A P-521 key, which ring does not support.
    OtherEcdsa(aws::EcdsaKeyPair),
    /// An RSA key that ring rejects, such as one with more than 4,096 bits or a small exponent.
    OtherRsa(aws::RsaKeyPair),
}

impl Signer {
    /// `der` is the PKCS#1 or PKCS#8 encoding of `key`.
    pub(super) fn rsa(key: aws::RsaKeyPair, der: &[u8]) -> Self {
        let ring = RsaKeyPair::from_der(der).or_else(|_| RsaKeyPair::from_pkcs8(der));
        ring.map_or(Self::OtherRsa(key), |key| Self::Rsa(Box::new(key)))
    }

    pub(super) fn ecdsa(key: aws::EcdsaKeyPair) -> Self {
        let curves = [&ECDSA_P256_SHA256_FIXED_SIGNING, &ECDSA_P384_SHA384_FIXED_SIGNING];
        let ring = key.to_pkcs8v1().ok().and_then(|pkcs8| {
            let load =
                |curve| EcdsaKeyPair::from_pkcs8(curve, pkcs8.as_ref(), &SystemRandom::new());
            curves.into_iter().find_map(|curve| load(curve).ok())
        });
        ring.map_or(Self::OtherEcdsa(key), |key| Self::Ecdsa(Box::new(key)))
    }

    /// The signature of a message, in base64url.
    pub(super) fn sign(&self, message: &[u8]) -> Result<String, Error> {
        let random = SystemRandom::new();
        let aws_random = aws_lc_rs::rand::SystemRandom::new();

        let signature = match self {
            Self::Ecdsa(key) => key
                .sign(&random, message)
                .map_err(|_| ErrorKind::InvalidEcdsaKey)?
                .as_ref()
                .to_vec(),
            Self::OtherEcdsa(key) => {
                let signature = key.sign(&aws_random, message);
                signature.map_err(|_| ErrorKind::InvalidEcdsaKey)?.as_ref().to_vec()
            }
            Self::Rsa(key) => {
                let mut signature = vec![0; key.public().modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, message, &mut signature)
                    .map_err(|_| ErrorKind::RsaFailedSigning)?;
                signature
            }
            Self::OtherRsa(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(&aws::RSA_PKCS1_SHA256, &aws_random, message, &mut signature)
                    .map_err(|_| ErrorKind::RsaFailedSigning)?;
                signature
            }
        };

        Ok(URL_SAFE_NO_PAD.encode(signature))
    }
}
