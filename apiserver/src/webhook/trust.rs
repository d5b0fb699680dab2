//! Whom a webhook's `caBundle` makes trusted: whoever an authority in it vouches for, and, as in Go, whoever
//! shows a certificate that is in it itself. envtest puts the webhook's own certificate there.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

#[derive(Debug)]
pub(super) struct Trust {
    pub(super) authorities: Arc<WebPkiServerVerifier>,
    /// All that is in the bundle.
    pub(super) named: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.named.iter().any(|named| named == shown) && may_serve(shown, now) {
            verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
            return Ok(ServerCertVerified::assertion());
        }
        self.authorities.verify_server_cert(shown, intermediates, name, ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}

/// Whether its times and its purpose let a certificate serve. It may be an authority's as well:
/// `openssl req -x509` makes such ones.
fn may_serve(der: &[u8], now: UnixTime) -> bool {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(der) else { return false };
    let Ok(purposes) = certificate.extended_key_usage() else { return false };
    let validity = certificate.validity();
    let seconds = validity.not_before.timestamp()..=validity.not_after.timestamp();
    seconds.contains(&now.as_secs().cast_signed())
        && purposes.is_none_or(|purposes| purposes.value.any || purposes.value.server_auth)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, Issuer, KeyPair};
    use rustls::RootCertStore;

    use super::*;

    fn issued() -> CertificateDer<'static> {
        let (own, other) = (KeyPair::generate().unwrap(), KeyPair::generate().unwrap());
        let authority = CertificateParams::new(Vec::new()).unwrap();
        let mut leaf = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        leaf.distinguished_name.push(rcgen::DnType::CommonName, "leaf");
        leaf.signed_by(&own, &Issuer::new(authority, other)).unwrap().der().clone()
    }

    fn verify(named: &CertificateDer<'static>, shown: &CertificateDer<'_>, name: &str) -> bool {
        let mut roots = RootCertStore::empty();
        roots.add(named.clone()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let authorities = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider);
        let authorities = authorities.build().unwrap();
        let trust = Trust { authorities, named: vec![named.clone()] };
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
