//! Parses certificates and keys from PEM files.

use auth::pem::{self, Block};
use auth::pkix::rsa_modulus;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};

use super::{Error, PemFile};
use https::restriction::is_certificate_restriction;
use https::x509::{Certificate, certificates, signature};

impl PemFile {
    fn content_error(&self, why: impl Into<String>) -> Error {
        Error::Content { path: self.path.clone(), why: why.into() }
    }

    /// Builds the error for a file that does not contain the expected item, `what`. Adds a hint if
    /// the file has a malformed PEM block or is DER-encoded.
    fn missing_content_error(&self, what: &str) -> Error {
        match pem::blocks(&self.text).into_iter().find_map(Result::err) {
            Some(broken) => self.content_error(format!("holds no {what}: {broken}")),
            None if self.text.starts_with("0\u{fffd}") => self
                .content_error(format!("holds no {what}: it seems to be DER, and PEM is required")),
            None => self.content_error(format!("holds no {what}")),
        }
    }

    /// Parses the certificates. Fails if there are none, or if any is malformed.
    pub(crate) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let certificates = certificates(&self.text);
        if certificates.is_empty() {
            return Err(self.missing_content_error("certificate"));
        }
        match certificates.iter().find_map(|der| Certificate::parse(der).err()) {
            Some(why) => Err(self.content_error(format!("holds a broken certificate: {why}"))),
            None => Ok(certificates),
        }
    }

    /// Validates the CA certificates, and removes any that kube-apiserver can parse but this server
    /// cannot. The result may be empty.
    pub(super) fn supported_cas(mut self) -> Result<Self, Error> {
        let (unsupported, rest): (Vec<_>, Vec<_>) =
            certificates(&self.text).into_iter().partition(|der| is_certificate_restriction(der));
        if !unsupported.is_empty() {
            self.text = rest.iter().map(|der| pem::encode("CERTIFICATE", der)).collect();
            if rest.is_empty() {
                return Ok(self);
            }
        }
        self.certificates()?;
        Ok(self)
    }

    /// Keeps only the certificates that are also in `other`. The result may be empty.
    pub(super) fn intersection(mut self, other: &Self) -> Self {
        let own = certificates(&self.text);
        let others = certificates(&other.text);
        // If the result equals `other`, reuse its exact text, so that no change is detected.
        let kept = Vec::from_iter(own.into_iter().filter(|der| others.contains(der)));
        self.text = if kept == others {
            other.text.clone()
        } else {
            kept.iter().map(|der| pem::encode("CERTIFICATE", der)).collect()
        };
        self
    }

    /// The certificates for clients to trust, without any private key from the same file.
    pub(super) fn public_text(&self) -> Result<String, Error> {
        Ok(self.certificates()?.iter().map(|der| pem::encode("CERTIFICATE", der)).collect())
    }

    /// Whether trusting `other` would also trust certificates from a CA in this file. That is the
    /// case if the CA has the same key as a CA in `other`, or was issued by a CA in `other`.
    pub(super) fn has_ca_trusted_by(&self, other: &Self) -> Result<bool, Error> {
        let ders = [self.certificates()?, other.certificates()?];
        let [own, others] = ders.each_ref().map(|ders| {
            ders.iter().filter_map(|der| Certificate::parse(der).ok()).collect::<Vec<_>>()
        });
        Ok(own.iter().any(|ca| others.iter().any(|other| ca.is_or_is_issued_by(other))))
    }

    /// The first private key. Its format is detected from its content, not its PEM label.
    pub(crate) fn private_key(&self) -> Result<PrivateKeyDer<'static>, Error> {
        self.check_keys()?;
        let block = pem::blocks(&self.text).into_iter().flatten().find(Block::is_private_key);
        let block = block.ok_or_else(|| self.missing_content_error("private key"))?;
        let label = block.label;
        PrivateKeyDer::try_from(block.der).map_err(|_| {
            self.content_error(format!("its {label} is not in PKCS#1, PKCS#8 or SEC 1 form"))
        })
    }

    /// Rejects encrypted keys and unsupported RSA keys with a specific message. The crypto
    /// libraries would only report an invalid key.
    pub(super) fn check_keys(&self) -> Result<(), Error> {
        for block in pem::blocks(&self.text).into_iter().flatten() {
            if block.is_private_key() && (block.has_headers || block.label.starts_with("ENCRYPTED"))
            {
                return Err(
                    self.content_error("its private key is encrypted: remove the passphrase")
                );
            }
            if block.label.ends_with("KEY")
                && let Some(modulus) = rsa_modulus(&block.der)
            {
                signature::check_modulus(modulus)
                    .map_err(|why| self.content_error(why.to_string()))?;
            }
        }
        Ok(())
    }

    /// Logs the malformed blocks, which kube-apiserver skips silently.
    pub(super) fn warn_about_malformed_pem(&self) {
        for broken in pem::blocks(&self.text).into_iter().filter_map(Result::err) {
            tracing::warn!("{}: {broken}; it is skipped", self.path.display());
        }
    }
}
