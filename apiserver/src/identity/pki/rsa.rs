//! Generates 2048-bit RSA keys, as kubeadm does. Some clients support no other key type.

use std::thread::{self, JoinHandle};

use rcgen::{KeyPair, PKCS_RSA_SHA256, RsaKeySize};

use super::Error;

/// An RSA key that is being generated on another thread, because generating it takes longer than
/// starting the server.
pub(crate) struct PendingRsaKey(Option<JoinHandle<Result<KeyPair, rcgen::Error>>>);

impl PendingRsaKey {
    pub(crate) fn start() -> Self {
        Self(thread::Builder::new().spawn(generate).ok())
    }

    /// Waits for the key, and returns it with its PEM in the form of PKCS #1.
    pub(super) fn finish(self) -> Result<(KeyPair, String), Error> {
        let key = self.0.and_then(|thread| thread.join().ok()).unwrap_or_else(generate)?;
        let pkcs1 = yasna::parse_der(key.serialized_der(), |pkcs8| {
            pkcs8.read_sequence(|fields| {
                let _version = fields.next().read_u8()?;
                let _algorithm = fields.next().read_der()?;
                fields.next().read_bytes()
            })
        });
        let pkcs1 = pkcs1.map_err(|_| rcgen::Error::CouldNotParseKeyPair)?;
        Ok((key, auth::pem::encode("RSA PRIVATE KEY", &pkcs1)))
    }
}

fn generate() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_rsa_for(&PKCS_RSA_SHA256, RsaKeySize::_2048)
}
