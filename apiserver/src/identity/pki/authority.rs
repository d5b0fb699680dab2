//! The generated CA and the certificates that it issues.

use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use auth::pkix::{Attribute, Certificate};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, SanType,
};

use super::{Error, Pair, PemFile, PendingRsaKey, inspect, store};
use https::crypto::{CertificateSigner, generate_key};

/// How long the generated serving and client certificates are valid.
const VALID_DAYS: u32 = 365;

const DAY: Duration = Duration::from_secs(86_400);

/// The file stem of the CA's certificate and key.
pub(super) const AUTHORITY: &str = "ca";

/// The common names of the generated CA and serving certificate.
pub(super) const CA_NAME: &str = "apiserver-ca";
pub(super) const SERVER_NAME: &str = "apiserver";
/// The organizational unit of a certificate that was issued for a key on disk. That key may be the
/// user's, so a renewal must keep it too.
pub(super) const FOUND_KEY: &str = "existing-key";

/// A certificate authority.
pub(crate) struct Authority {
    pub(super) issuer: Issuer<'static, CertificateSigner>,
    /// The authority's certificate, in PEM.
    pub certificate: String,
}

/// The subject of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Subject<'a> {
    /// A serving certificate for these host names and IP addresses.
    Server {
        /// Host names.
        names: Vec<String>,
        /// Addresses.
        addresses: Vec<IpAddr>,
    },
    /// A user.
    Client {
        /// The user's name.
        user: &'a str,
        /// The user's groups. A generated certificate supports at most one.
        groups: &'a [&'a str],
    },
}

impl Authority {
    /// Generates a CA without saving it.
    pub(crate) fn in_memory() -> Result<Self, Error> {
        Self::from_pair(make_authority()?, store::PairFiles::default())
    }

    pub(super) fn from_pair(pair: Pair, files: store::PairFiles) -> Result<Self, Error> {
        let broken = |path: &Path| {
            let path = path.to_owned();
            move |error: rcgen::Error| Error::Content { path, why: error.to_string() }
        };
        let key = KeyPair::from_pem(&pair.key).map_err(broken(&files.key))?;
        if !inspect::matches_key(&pair.certificate, &key) {
            let why = format!("is not the certificate of the key in {}", files.key.display());
            return Err(Error::Content { path: files.certificate, why });
        }
        let params =
            inspect::with_first_certificate(&pair.certificate, issuer_parameters).flatten();
        let params = params.ok_or(rcgen::Error::CouldNotParseCertificate);
        let issuer =
            Issuer::new(params.map_err(broken(&files.certificate))?, CertificateSigner::new(key));
        // Clients are given this text, so a private key in the same file must be left out.
        let certificate =
            PemFile { path: files.certificate, text: pair.certificate }.public_text()?;
        Ok(Self { issuer, certificate })
    }

    pub(crate) fn issue(&self, subject: &Subject<'_>, now: i64) -> Result<Pair, Error> {
        let key = generate_key()?;
        let certificate = parameters(subject, now)?.signed_by(&key, &self.issuer)?;
        Ok(Pair { certificate: certificate.pem(), key: key.serialize_pem() })
    }

    /// Issues a certificate for a key, in PEM, that may not be this server's own.
    pub(super) fn issue_for_found_key(
        &self,
        subject: &Subject<'_>,
        key: String,
        now: i64,
    ) -> Result<Pair, Error> {
        let mut params = parameters(subject, now)?;
        params.distinguished_name.push(DnType::OrganizationalUnitName, FOUND_KEY);
        let certificate = params.signed_by(&KeyPair::from_pem(&key)?, &self.issuer)?;
        Ok(Pair { certificate: certificate.pem(), key })
    }

    pub(crate) fn issue_rsa(
        &self,
        subject: &Subject<'_>,
        key: PendingRsaKey,
        now: i64,
    ) -> Result<Pair, Error> {
        let (key, pem) = key.finish()?;
        let certificate = parameters(subject, now)?.signed_by(&key, &self.issuer)?;
        Ok(Pair { certificate: certificate.pem(), key: pem })
    }
}

/// Builds the rcgen parameters for signing as `ca`. They copy the CA's subject name, preserving its
/// ASN.1 string types, and its key identifier.
fn issuer_parameters(ca: &Certificate<'_>) -> Option<CertificateParams> {
    let value = |attribute: &Attribute<'_>| {
        let text = &*attribute.text;
        Some(match attribute.tag() {
            0x13 => DnValue::PrintableString(text.try_into().ok()?),
            0x14 => DnValue::TeletexString(text.try_into().ok()?),
            0x16 => DnValue::Ia5String(text.try_into().ok()?),
            0x1e => DnValue::BmpString(text.try_into().ok()?),
            _ => DnValue::Utf8String(text.to_owned()),
        })
    };
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    for attribute in &ca.subject.attributes {
        params.distinguished_name.push(DnType::from_oid(&attribute.arcs()), value(attribute)?);
    }
    if let Some(id) = ca.extensions.key_id {
        params.key_identifier_method = KeyIdMethod::PreSpecified(id.to_vec());
    }
    Some(params)
}

pub(super) fn make_authority() -> Result<Pair, Error> {
    let key = generate_key()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, CA_NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    let pem = key.serialize_pem();
    Ok(Pair { certificate: params.self_signed(&CertificateSigner::new(key))?.pem(), key: pem })
}

/// Generates a certificate that carries the identity `system:apiserver` for in-process requests. It
/// is self-signed and its key is discarded, so no client can authenticate with it.
pub(super) fn loopback_certificate() -> Result<Vec<u8>, Error> {
    let subject =
        Subject::Client { user: "system:apiserver", groups: &[auth::user::MASTERS_GROUP] };
    let certificate =
        parameters(&subject, 86_400)?.self_signed(&CertificateSigner::new(generate_key()?))?;
    Ok(certificate.der().to_vec())
}

fn parameters(subject: &Subject<'_>, now: i64) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    set_validity(&mut params, now);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];

    match subject {
        Subject::Server { names, addresses } => {
            params.distinguished_name.push(DnType::CommonName, SERVER_NAME);
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            let names = names.iter().filter_map(|name| name.as_str().try_into().ok());
            params.subject_alt_names = names.map(SanType::DnsName).collect();
            params.subject_alt_names.extend(addresses.iter().copied().map(SanType::IpAddress));
        }
        Subject::Client { user, groups } => {
            params.distinguished_name.push(DnType::CommonName, *user);
            match groups {
                [] => {}
                [group] => params.distinguished_name.push(DnType::OrganizationName, *group),
                _ => return Err(Error::Groups { user: (*user).to_owned() }),
            }
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        }
    }
    Ok(params)
}

/// Sets the validity period. It is backdated by one day, for clients whose clocks are behind.
fn set_validity(params: &mut CertificateParams, now: i64) {
    let now = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(now.max(0).unsigned_abs());
    params.not_before = now - DAY;
    params.not_after = now + DAY * VALID_DAYS;
}

#[cfg(test)]
mod tests {
    use super::super::home::PkiDirectory;
    use super::*;

    const NOW: i64 = 1_796_000_000;
    const DAY: i64 = 86_400;

    fn server(names: &[&str]) -> Subject<'static> {
        Subject::Server {
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            addresses: vec![IpAddr::from([127, 0, 0, 1])],
        }
    }

    fn authority_in(directory: &Path) -> Result<Authority, Error> {
        let mut home = PkiDirectory::find(directory, directory);
        let authority = home.authority()?;
        home.unsaved.save().map(|()| authority)
    }

    fn issue(authority: &Authority, directory: &Path, subject: &Subject<'_>, now: i64) -> Pair {
        let mut home = PkiDirectory::find(directory, directory);
        let issued = home.certificate(authority, "server", subject, now).unwrap();
        home.unsaved.save().unwrap();
        Pair { certificate: issued.certificate.text, key: issued.key.text }
    }

    #[test]
    fn generated_files_are_reused() {
        let directory = tempfile::tempdir().unwrap();
        let authority = authority_in(directory.path()).unwrap();
        let again = authority_in(directory.path()).unwrap();
        assert_eq!(authority.certificate, again.certificate);
        for subject in
            [server(&["localhost"]), Subject::Client { user: "somebody", groups: &["some:group"] }]
        {
            let first = issue(&authority, directory.path(), &subject, NOW);
            assert_eq!(first, issue(&again, directory.path(), &subject, NOW + DAY));
        }
    }

    #[test]
    fn a_certificate_is_renewed_for_new_names_and_before_it_expires() {
        let directory = tempfile::tempdir().unwrap();
        let authority = authority_in(directory.path()).unwrap();
        let issue = |subject: &Subject<'_>, now| issue(&authority, directory.path(), subject, now);
        let first = issue(&server(&["localhost"]), NOW);
        let second = issue(&server(&["localhost", "other"]), NOW);
        assert_ne!(first, second);
        assert_eq!(issue(&server(&["localhost"]), NOW), second, "fewer names are covered");
        assert_eq!(issue(&server(&["localhost"]), NOW + 334 * DAY), second);
        assert_ne!(issue(&server(&["localhost"]), NOW + 336 * DAY), second);
    }

    #[test]
    fn a_certificate_is_renewed_for_another_user_or_group() {
        let directory = tempfile::tempdir().unwrap();
        let authority = authority_in(directory.path()).unwrap();
        let client = |user, group| {
            let subject = Subject::Client { user, groups: &[group] };
            issue(&authority, directory.path(), &subject, NOW)
        };
        // Only the certificate of a generated user is ever replaced.
        let [one, other, ..] = super::super::CERTIFICATE_IDENTITIES.map(|identity| identity.user);
        let first = client(one, "g");
        let second = client(other, "g");
        let third = client(other, "h");
        assert!(first != second && second != third);
        assert_eq!(client(other, "h"), third);
        let two = Subject::Client { user: "b", groups: &["g", "h"] };
        assert!(authority.issue(&two, NOW).is_err());
    }

    #[test]
    fn a_certificate_of_another_authority_is_renewed() {
        let directory = tempfile::tempdir().unwrap();
        let authority = authority_in(directory.path()).unwrap();
        let first = issue(&authority, directory.path(), &server(&["localhost"]), NOW);
        for file in ["ca.crt", "ca.key"] {
            std::fs::remove_file(directory.path().join(file)).unwrap();
        }
        let renewed = authority_in(directory.path()).unwrap();
        assert_ne!(renewed.certificate, authority.certificate);
        assert_ne!(issue(&renewed, directory.path(), &server(&["localhost"]), NOW), first);
    }

    #[test]
    fn a_broken_certificate_is_renewed_but_a_broken_authority_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let authority = authority_in(directory.path()).unwrap();
        let first = issue(&authority, directory.path(), &server(&["localhost"]), NOW);
        std::fs::write(directory.path().join("server.crt"), "not a certificate").unwrap();
        assert_ne!(issue(&authority, directory.path(), &server(&["localhost"]), NOW), first);
        std::fs::write(directory.path().join("ca.key"), &first.key).unwrap();
        let error = authority_in(directory.path()).err().unwrap().to_string();
        assert!(error.contains("ca.crt: is not the certificate of the key in "), "{error}");
        std::fs::write(directory.path().join("ca.key"), "not a key").unwrap();
        let error = authority_in(directory.path()).err().unwrap().to_string();
        assert!(error.contains("ca.key: ") && error.lines().count() == 1, "{error}");
    }
}
