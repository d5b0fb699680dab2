//! TLS versions and cipher suites.

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

/// Cipher suites that kube-apiserver knows, but that are too weak for this server to support. Their
/// names are accepted and ignored.
const UNSUPPORTED: [&str; 16] = [
    "TLS_ECDHE_ECDSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
];

/// The minimum TLS version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum MinVersion {
    /// TLS 1.2.
    #[default]
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// The enabled TLS 1.2 cipher suites; by default all secure ones. TLS 1.3 suites are always
/// enabled.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct CipherSuites(Option<Vec<String>>);

/// The TLS protocol settings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Protocol {
    /// The oldest accepted TLS version.
    pub min_version: MinVersion,
    /// The cipher suites of TLS 1.2.
    pub cipher_suites: CipherSuites,
}

impl CipherSuites {
    /// The suites with these names, or all suites if `names` is empty.
    ///
    /// # Errors
    ///
    /// The first unknown name.
    pub fn named<'a>(names: &[&'a str]) -> Result<Self, &'a str> {
        let supported: Vec<_> = aws_lc_rs::ALL_CIPHER_SUITES.iter().map(name).collect();
        // kube-apiserver also accepts the two ChaCha20 suites without their `_SHA256` suffix.
        let modern = |given: &str| match given.strip_suffix("_CHACHA20_POLY1305") {
            Some(_) => format!("{given}_SHA256"),
            None => given.to_owned(),
        };
        let is_known =
            |given: &str| supported.contains(&modern(given)) || UNSUPPORTED.contains(&given);
        match names.iter().find(|given| !is_known(given)) {
            Some(unknown) => Err(unknown),
            None if names.is_empty() => Ok(Self(None)),
            None => Ok(Self(Some(names.iter().map(|given| modern(given)).collect()))),
        }
    }

    fn has(&self, suite: &SupportedCipherSuite) -> bool {
        let Self(Some(names)) = self else { return true };
        suite.tls13().is_some() || names.contains(&name(suite))
    }
}

impl Protocol {
    /// The TLS versions that the server accepts.
    #[must_use]
    pub fn versions(&self) -> &'static [&'static SupportedProtocolVersion] {
        // Newest first.
        static VERSIONS: [&SupportedProtocolVersion; 2] = [&TLS13, &TLS12];
        match self.min_version {
            MinVersion::Tls12 => &VERSIONS,
            MinVersion::Tls13 => &VERSIONS[..1],
        }
    }

    /// Removes the cipher suites that are not enabled from a crypto provider.
    pub fn restrict(&self, mut provider: CryptoProvider) -> CryptoProvider {
        provider.cipher_suites.retain(|suite| self.cipher_suites.has(suite));
        // Prefer AES-128: kube-apiserver chooses it, and it is the fastest.
        provider.cipher_suites.sort_by_key(|suite| !name(suite).contains("AES_128"));
        provider
    }
}

/// The IANA name of a suite.
fn name(suite: &SupportedCipherSuite) -> String {
    let name = format!("{:?}", suite.suite());
    match name.strip_prefix("TLS13_") {
        Some(rest) => format!("TLS_{rest}"),
        None => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn supported(names: &[&str]) -> Vec<String> {
        let cipher_suites = CipherSuites::named(names).unwrap();
        let protocol = Protocol { cipher_suites, ..Protocol::default() };
        let suites = protocol.restrict(https::crypto::provider()).cipher_suites;
        suites.iter().filter(|suite| suite.tls13().is_none()).map(name).collect()
    }

    #[test]
    fn suites_of_tls_1_2_are_chosen_by_name() {
        assert_eq!(supported(&[]).len(), 6);
        let one = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
        assert_eq!(supported(&[one, "TLS_RSA_WITH_AES_128_CBC_SHA"]), [one]);
        assert_eq!(
            supported(&["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_AES_128_GCM_SHA256"]),
            ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256"]
        );
        assert_eq!(supported(&["TLS_RSA_WITH_AES_128_CBC_SHA"]), [""; 0]);
    }

    #[test]
    fn unknown_suite_names_are_rejected() {
        assert_eq!(CipherSuites::named(&["TLS_AES_128_GCM_SHA256", "X"]), Err("X"));
    }
}
