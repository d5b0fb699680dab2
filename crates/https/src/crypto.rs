//! Chooses the crypto library for each operation.
//!
//! AWS-LC supports more key types than ring, but its first random number costs over 100 ms of
//! collecting CPU jitter, and only an environment variable at build time turns that off. So ring
//! does whatever needs randomness (key generation, key exchange, signing) for the keys that it
//! supports, and AWS-LC does the rest.

use std::sync::Arc;

use ::ring::rand::SystemRandom;
use ::ring::signature::{ECDSA_P256_SHA256_ASN1_SIGNING, EcdsaKeyPair};
use rcgen::{KeyPair, PublicKeyData, SignatureAlgorithm};
use rustls::client::{KeyShareSelection, KeyShareSelector};
use rustls::crypto::{CryptoProvider, KeyProvider, SupportedKxGroup, aws_lc_rs, ring};
use rustls::sign::SigningKey;
use rustls_pki_types::PrivateKeyDer;

/// The provider for TLS.
pub fn provider() -> CryptoProvider {
    let mut provider = provider_for_loopback();
    provider.kx_groups.push(aws_lc_rs::kx_group::X25519MLKEM768);
    provider
}

/// Installs the process-wide default provider, unless there is one. With both ring and AWS-LC
/// enabled, rustls would otherwise panic instead of choosing one.
pub fn install_default() {
    drop(provider().install_default());
}

/// The provider without the post-quantum key exchange, which Go clients prefer and only AWS-LC has.
/// That exchange protects against recorded traffic being decrypted later, and loopback traffic
/// crosses no network.
pub fn provider_for_loopback() -> CryptoProvider {
    #[expect(deprecated, reason = "it lacks the post-quantum key exchange, which `provider` adds")]
    let CryptoProvider { secure_random, .. } = ring::default_provider();
    CryptoProvider {
        kx_groups: vec![
            ring::kx_group::X25519,
            ring::kx_group::SECP256R1,
            ring::kx_group::SECP384R1,
        ],
        secure_random,
        key_provider: &RingFirst,
        ..aws_lc_rs::default_provider()
    }
}

/// Makes a client send a key share only for the provider's first group. rustls would add a
/// post-quantum share, and so wait for AWS-LC's first random number even if the server has no use
/// for it.
#[derive(Debug)]
pub(crate) struct FirstGroup;

impl KeyShareSelector for FirstGroup {
    fn select_key_shares(
        &self,
        hint: Option<usize>,
        _: &[&'static dyn SupportedKxGroup],
    ) -> KeyShareSelection {
        KeyShareSelection::new().with(hint.unwrap_or(0))
    }
}

#[derive(Debug)]
struct RingFirst;

impl KeyProvider for RingFirst {
    fn load_private_key(
        &self,
        key: PrivateKeyDer<'static>,
    ) -> Result<Arc<dyn SigningKey>, rustls::Error> {
        ring::sign::any_supported_type(&key).or_else(|_| aws_lc_rs::sign::any_supported_type(&key))
    }
}

/// A key that signs certificates. P-256 keys, such as those from `generate_key`, sign with ring.
pub struct CertificateSigner {
    key: KeyPair,
    p256: Option<EcdsaKeyPair>,
}

impl CertificateSigner {
    /// Signs with `key`.
    pub fn new(key: KeyPair) -> Self {
        let p256 = EcdsaKeyPair::from_pkcs8(
            &ECDSA_P256_SHA256_ASN1_SIGNING,
            key.serialized_der(),
            &SystemRandom::new(),
        );
        Self { p256: p256.ok(), key }
    }
}

impl PublicKeyData for CertificateSigner {
    fn der_bytes(&self) -> &[u8] {
        self.key.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.key.algorithm()
    }
}

impl rcgen::SigningKey for CertificateSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let Some(key) = &self.p256 else { return self.key.sign(message) };
        let signature = key.sign(&SystemRandom::new(), message);
        Ok(signature.map_err(|_| rcgen::Error::RingUnspecified)?.as_ref().to_vec())
    }
}

/// A new ECDSA key on P-256.
pub fn generate_key() -> Result<KeyPair, rcgen::Error> {
    let pem = auth::authenticate::service_account::SigningKey::generate_pem();
    KeyPair::from_pem(&pem.map_err(|_| rcgen::Error::RingUnspecified)?)
}

#[cfg(test)]
mod tests {
    use rustls::{NamedGroup, SignatureScheme};

    use super::*;

    #[test]
    fn a_key_that_ring_does_not_support_still_serves_and_signs() {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P521_SHA512).unwrap();
        let der = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let serving = provider().key_provider.load_private_key(der).unwrap();
        assert!(serving.choose_scheme(&[SignatureScheme::ECDSA_NISTP521_SHA512]).is_some());

        let signer = CertificateSigner::new(key);
        let certificate = rcgen::CertificateParams::default().self_signed(&signer).unwrap();
        let parsed = auth::pkix::Certificate::parse(certificate.der()).unwrap();
        assert_eq!(parsed.signed.verify(parsed.key_info.key), Ok(()));
    }

    #[test]
    fn generated_keys_sign_with_ring() {
        assert!(CertificateSigner::new(generate_key().unwrap()).p256.is_some());
    }

    #[test]
    fn the_post_quantum_key_exchange_is_offered_except_on_loopback() {
        let offered = [provider(), provider_for_loopback()].map(|provider| {
            provider.kx_groups.iter().any(|group| group.name() == NamedGroup::X25519MLKEM768)
        });
        assert_eq!(offered, [true, false]);
    }
}
