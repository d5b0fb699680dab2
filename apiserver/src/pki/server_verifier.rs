//! The TLS client side: verifies the certificates of webhooks and token issuers.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, SignatureScheme,
};

use super::{CaBundle, Usage};
use crate::crypto;

/// A client that trusts only this bundle. Its rejections carry a [`super::ChainError`].
pub(crate) fn client_config(bundle: CaBundle) -> Result<ClientConfig, Error> {
    let provider = crypto::provider();
    let verifier =
        ServerVerifier { bundle, algorithms: provider.signature_verification_algorithms };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()?;
    Ok(builder
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth())
}

#[derive(Debug)]
struct ServerVerifier {
    bundle: CaBundle,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.bundle
            .verify(leaf, intermediates, Usage::ServerAuth, now)
            .map_err(|error| CertificateError::Other(OtherError(Arc::new(error))))?;
        verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, Issuer, KeyPair};

    use super::*;

    fn issued() -> CertificateDer<'static> {
        let (own, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let authority = CertificateParams::new(Vec::new()).unwrap();
        let mut leaf = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        leaf.distinguished_name.push(rcgen::DnType::CommonName, "leaf");
        leaf.signed_by(&own, &Issuer::new(authority, other)).unwrap().der().clone()
    }

    fn verify(named: &CertificateDer<'static>, shown: &CertificateDer<'_>, name: &str) -> bool {
        let bundle = CaBundle::try_new([named.clone()]).unwrap();
        let algorithms = crypto::provider().signature_verification_algorithms;
        let trust = ServerVerifier { bundle, algorithms };
        let name = ServerName::try_from(name).unwrap();
        trust.verify_server_cert(shown, &[], &name, &[], UnixTime::now()).is_ok()
    }

    #[test]
    fn a_certificate_that_is_named_itself_is_trusted_under_its_own_name_only() {
        let named = issued();
        assert!(verify(&named, &named, "127.0.0.1"));
        assert!(!verify(&named, &named, "127.0.0.2"));
        assert!(!verify(&named, &issued(), "127.0.0.1"));
    }

    #[test]
    fn an_authority_that_is_named_may_serve_within_its_times_and_purposes() {
        let trusted = |change: fn(&mut CertificateParams)| {
            let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            change(&mut params);
            let own = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
            verify(own.der(), own.der(), "127.0.0.1")
        };
        assert!(trusted(|_| ()));
        assert!(!trusted(|params| params.not_after = rcgen::date_time_ymd(2001, 1, 1)));
        assert!(!trusted(|params| {
            params.extended_key_usages = vec![rcgen::ExtendedKeyUsagePurpose::ClientAuth];
        }));
    }
}
