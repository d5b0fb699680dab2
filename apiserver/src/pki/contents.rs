//! The certificates and keys in PEM texts.

use auth::pem::{self, Block};
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::der_parser::parse_der;

use super::{Error, PemFile};
use https::x509::{Certificate, certificates, signature};

/// The content of `rsaEncryption`, 1.2.840.113549.1.1.1.
const RSA: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 1];

impl PemFile {
    fn wrong(&self, why: impl Into<String>) -> Error {
        Error::Content { path: self.path.clone(), why: why.into() }
    }

    /// Says that something is missing, and why it may seem to be there.
    fn lacks(&self, what: &str) -> Error {
        match pem::blocks(&self.text).into_iter().find_map(Result::err) {
            Some(broken) => self.wrong(format!("holds no {what}: {broken}")),
            None if self.text.starts_with("0\u{fffd}") => {
                self.wrong(format!("holds no {what}: it seems to be DER, and PEM is required"))
            }
            None => self.wrong(format!("holds no {what}")),
        }
    }

    /// The certificates: one at least, and all of them well formed.
    pub(crate) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let certificates = certificates(&self.text);
        if certificates.is_empty() {
            return Err(self.lacks("certificate"));
        }
        match certificates.iter().find_map(|der| Certificate::parse(der).err()) {
            Some(why) => Err(self.wrong(format!("holds a broken certificate: {why}"))),
            None => Ok(certificates),
        }
    }

    /// The certificates without a key that shares their file, for clients to trust.
    pub(super) fn public_text(&self) -> Result<String, Error> {
        Ok(self.certificates()?.iter().map(|der| pem::encode("CERTIFICATE", der)).collect())
    }

    /// The first private key. Its content names its format, whatever its label says.
    pub(crate) fn private_key(&self) -> Result<PrivateKeyDer<'static>, Error> {
        self.check_keys()?;
        let block = pem::blocks(&self.text).into_iter().flatten().find(Block::is_private_key);
        let block = block.ok_or_else(|| self.lacks("private key"))?;
        let label = block.label;
        PrivateKeyDer::try_from(block.der)
            .map_err(|_| self.wrong(format!("its {label} is not in PKCS#1, PKCS#8 or SEC 1 form")))
    }

    /// Names what the crypto libraries would only call an invalid key.
    pub(super) fn check_keys(&self) -> Result<(), Error> {
        for block in pem::blocks(&self.text).into_iter().flatten() {
            if block.is_private_key() && (block.has_headers || block.label.starts_with("ENCRYPTED"))
            {
                return Err(self.wrong("its private key is encrypted: remove the passphrase"));
            }
            if let Some(modulus) = rsa_modulus(&block.der).filter(|_| block.label.ends_with("KEY"))
            {
                signature::check_modulus(modulus).map_err(|why| self.wrong(why.to_string()))?;
            }
        }
        Ok(())
    }

    /// Logs the blocks that are skipped, as kube-apiserver skips them in silence.
    pub(super) fn warn_of_broken_blocks(&self) {
        for broken in pem::blocks(&self.text).into_iter().filter_map(Result::err) {
            tracing::warn!("{}: {broken}; it is skipped", self.path.display());
        }
    }
}

/// The modulus of a public or private RSA key in any of the four usual structures.
fn rsa_modulus(der: &[u8]) -> Option<&[u8]> {
    let (_, key) = parse_der(der).ok()?;
    match key.as_sequence().ok()?.as_slice() {
        // PKCS#1: modulus and exponent, or a version and all numbers of a private key.
        [modulus, _] | [_, modulus, _, _, _, _, _, _, _] if modulus.as_biguint().is_ok() => {
            modulus.as_slice().ok()
        }
        // SubjectPublicKeyInfo and PKCS#8 wrap those.
        [algorithm, inner] | [_, algorithm, inner, ..] => {
            let oid = algorithm.as_sequence().ok()?.first()?.as_oid().ok()?;
            let inner = inner.as_slice().ok().filter(|_| oid.as_bytes() == RSA)?;
            let (_, inner) = parse_der(inner).ok()?;
            let numbers = inner.as_sequence().ok()?;
            numbers.get(usize::from(numbers.len() > 2))?.as_slice().ok()
        }
        _ => None,
    }
}
