//! Client certificates, which are reloaded when their files are rotated.

use std::sync::Arc;

use auth::pem::{self, Block};
use parking_lot::Mutex;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{Error, OtherError, SignatureScheme};
use tokio::time::Instant;

use crate::crypto;
use crate::watched_file::WatchedFile;
use crate::x509::{Certificate, certificates};

/// A client certificate with its key.
#[derive(Debug, Clone)]
pub struct Identity(pub(super) Arc<dyn ResolvesClientCert>);

impl Identity {
    /// Reads a certificate chain and a private key in PEM.
    pub fn from_pem(chain: &str, key: &str) -> Result<Self, Error> {
        Ok(Self(Arc::new(SingleCertAndKey::from(parse(chain, key)?))))
    }

    /// A client certificate that is reloaded when its files change. While the files are unusable,
    /// the last good certificate and key are presented.
    pub fn from_files(chain: WatchedFile, key: WatchedFile) -> Result<Self, Error> {
        let last_good = parse_files(&chain, &key)?;
        let files = CertificateFiles { chain, key, last_good, read_at: Instant::now() };
        Ok(Self(Arc::new(ReloadingCertificate(Mutex::new(files)))))
    }
}

/// Checks the files only when the certificate is needed, so an unused certificate costs nothing.
#[derive(Debug)]
struct ReloadingCertificate(Mutex<CertificateFiles>);

#[derive(Debug)]
struct CertificateFiles {
    chain: WatchedFile,
    key: WatchedFile,
    /// The last valid pair. It stays in use while the files do not match, as during a rotation.
    last_good: Arc<CertifiedKey>,
    read_at: Instant,
}

impl CertificateFiles {
    fn refresh(&mut self) {
        let changed = [self.chain.refresh(), self.key.refresh()];
        self.read_at = Instant::now();
        if !changed.contains(&true) {
            return;
        }
        let file = self.chain.path().display();
        match parse_files(&self.chain, &self.key) {
            Ok(new) => {
                tracing::info!(%file, "reloaded a client certificate");
                self.last_good = new;
            }
            Err(why) => tracing::error!(%file, %why, "a client certificate is not reloaded"),
        }
    }
}

impl ResolvesClientCert for ReloadingCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let mut files = self.0.lock();
        if files.read_at.elapsed() >= WatchedFile::INTERVAL {
            files.refresh();
        }
        Some(Arc::clone(&files.last_good))
    }

    fn has_certs(&self) -> bool {
        true
    }
}

fn parse_files(chain: &WatchedFile, key: &WatchedFile) -> Result<Arc<CertifiedKey>, Error> {
    let text = |file: &WatchedFile| {
        let failed = |why: String| Error::General(format!("{}: {why}", file.path().display()));
        let bytes = file.content().map_err(|why| failed(why.to_string()))?;
        pem::text_of_file(bytes).map_err(|why| failed(why.to_string()))
    };
    parse(&text(chain)?, &text(key)?)
}

fn parse(chain: &str, key: &str) -> Result<Arc<CertifiedKey>, Error> {
    let missing =
        |what: &str| Error::General(format!("failed to find any PEM data in {what} input"));
    let chain = Some(certificates(chain))
        .filter(|chain| !chain.is_empty())
        .ok_or_else(|| missing("certificate"))?;
    let key = pem::blocks(key).into_iter().flatten().find(Block::is_private_key);
    let key = key
        .and_then(|block| PrivateKeyDer::try_from(block.der).ok())
        .ok_or_else(|| missing("key"))?;
    let key = crypto::provider().key_provider.load_private_key(key);
    // `Error::Other` lets callers tell an unsupported key from the other errors.
    let key = key.map_err(|why| Error::Other(OtherError(Arc::new(why))))?;
    // Compare the keys by hand, because the check in rustls rejects X.509 version 1 certificates.
    let certified = Certificate::parse(&chain[0])?.public_key().to_vec();
    if key.public_key().is_some_and(|public| *public != *certified) {
        return Err(Error::General("private key does not match public key".to_owned()));
    }
    Ok(Arc::new(CertifiedKey::new(chain, key)))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_former_pair_is_shown_until_both_files_are_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let [chain, key] = ["crt", "key"].map(|name| directory.path().join(name));
        let [old, new] = [(); 2].map(|()| rcgen::generate_simple_self_signed([]).unwrap());
        fs::write(&chain, old.cert.pem()).unwrap();
        fs::write(&key, old.signing_key.serialize_pem()).unwrap();
        let [chain_file, key_file] = [&chain, &key].map(|path| WatchedFile::open(path).unwrap());
        let identity = Identity::from_files(chain_file, key_file).unwrap();
        let shown = async || {
            tokio::time::advance(WatchedFile::INTERVAL).await;
            identity.0.resolve(&[], &[]).unwrap().cert[0].clone()
        };
        fs::write(&chain, new.cert.pem()).unwrap();
        assert_eq!(shown().await, *old.cert.der());
        fs::remove_file(&key).unwrap();
        assert_eq!(shown().await, *old.cert.der());
        fs::write(&key, new.signing_key.serialize_pem()).unwrap();
        assert_eq!(shown().await, *new.cert.der());
    }
}
