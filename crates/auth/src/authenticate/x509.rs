//! Reads users from client certificates. The caller verifies the certificate chain.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use data_encoding::HEXLOWER;

use super::token::{Known, TokenUser};
use crate::pkix::{Certificate, Malformed, Name, Request};
use crate::user::{CREDENTIAL_ID_KEY, User};

/// The subject attribute that carries a uid, `1.3.6.1.4.1.57683.2`.
const UID_ATTRIBUTE: &[u8] = &[0x2b, 6, 1, 4, 1, 0x83, 0xc2, 0x53, 2];

/// A certificate from which no user can be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// The certificate does not parse.
    #[error("x509: malformed certificate: {0}")]
    Malformed(String),
    /// The UID attribute is empty, or appears more than once.
    #[error("x509: the subject's uid must be one text that is not empty")]
    BadUid,
}

/// The subject of a client certificate. It is parsed once per connection, because parsing takes
/// longer than the rest of a small request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// Empty if the subject has no common name.
    pub(super) common_name: Result<String, CertificateError>,
    /// `None` if the subject has no common name.
    pub(super) user: Result<Option<Known>, CertificateError>,
    /// The subject parsed again without its UID attribute; `None` if that would change nothing.
    without_uid: Option<Box<Self>>,
}

impl Holder {
    /// Parses a certificate without verifying it.
    #[must_use]
    pub fn of(der: &[u8]) -> Self {
        let known = |user| TokenUser::without_audiences(user).into();
        let read = |reads_uid| Self {
            common_name: parse(der).map(|certificate| certificate.subject.common_name().to_owned()),
            user: certificate_user(der, reads_uid).map(|user| user.map(known)),
            without_uid: None,
        };

        let holder = read(true);
        let has_uid = !holder
            .user
            .as_ref()
            .is_ok_and(|known| known.iter().all(|known| known.user.uid.is_empty()));
        Self { without_uid: has_uid.then(|| Box::new(read(false))), ..holder }
    }

    /// The subject without its UID attribute, for when the feature gate
    /// `AllowParsingUserUIDFromCertAuth` is off.
    #[must_use]
    pub fn without_uid(&self) -> &Self {
        self.without_uid.as_deref().unwrap_or(self)
    }
}

/// The user of a verified certificate: the common name is the name, organizations are groups.
/// `None` without a common name.
fn certificate_user(der: &[u8], reads_uid: bool) -> Result<Option<User>, CertificateError> {
    let certificate = parse(der)?;
    let subject = &certificate.subject;
    let mut user = user_of_subject(subject);
    if user.name.is_empty() {
        return Ok(None);
    }
    if reads_uid {
        user.uid = uid(subject)?;
    }
    user.extra.insert(CREDENTIAL_ID_KEY.to_owned(), vec![credential_id(der)]);
    Ok(Some(user))
}

/// The user name and groups in a certificate request, given as base64-encoded PEM as in a
/// CertificateSigningRequest.
///
/// # Errors
/// A message, if the request does not parse.
pub fn requested_subject(request: &str) -> Result<User, String> {
    let pem = STANDARD.decode(request).map_err(|error| error.to_string())?;
    let der = Request::der_of_pem(&pem).map_err(|error| error.to_string())?;
    Ok(user_of_subject(&Request::parse(&der).map_err(|error| error.to_string())?.subject))
}

fn user_of_subject(subject: &Name<'_>) -> User {
    User::new(subject.common_name()).with_groups(subject.organizations())
}

fn parse(der: &[u8]) -> Result<Certificate<'_>, CertificateError> {
    Certificate::parse(der).map_err(|(Malformed::Unreadable(why) | Malformed::Forbidden(why))| {
        CertificateError::Malformed(why.to_owned())
    })
}

fn uid(subject: &Name<'_>) -> Result<String, CertificateError> {
    let mut uids = subject.values(UID_ATTRIBUTE);
    match (uids.next(), uids.next()) {
        (None, _) => Ok(String::new()),
        (Some(uid), None) if !uid.is_empty() => Ok(uid.to_owned()),
        _ => Err(CertificateError::BadUid),
    }
}

pub(crate) fn credential_id(der: &[u8]) -> String {
    format!("X509SHA256={}", sha256_hex(der))
}

pub(crate) fn sha256_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, bytes).as_ref())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    const UID: [u64; 8] = [1, 3, 6, 1, 4, 1, 57683, 2];

    fn certificate(attributes: &[(DnType, &str)]) -> Vec<u8> {
        let mut params = CertificateParams::default();
        params.distinguished_name = rcgen::DistinguishedName::new();
        for (kind, value) in attributes {
            params.distinguished_name.push(kind.clone(), *value);
        }
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec()
    }

    #[test]
    fn the_subject_names_user_and_group() {
        let der = certificate(&[
            (DnType::CommonName, "alice"),
            (DnType::OrganizationName, "dev"),
            (DnType::CustomDnType(UID.to_vec()), "u-1"),
        ]);
        let user = certificate_user(&der, true).unwrap().unwrap();
        assert_eq!((user.name.as_str(), user.uid.as_str()), ("alice", "u-1"));
        assert_eq!(user.groups, ["dev"]);
        let id = &user.extra[CREDENTIAL_ID_KEY][0];
        assert_eq!(id.len(), "X509SHA256=".len() + 64);
        assert!(id.starts_with("X509SHA256="));
    }

    #[test]
    fn without_a_common_name_there_is_no_user() {
        assert_eq!(
            certificate_user(&certificate(&[(DnType::OrganizationName, "dev")]), true),
            Ok(None)
        );
    }

    #[test]
    fn an_empty_uid_is_an_error() {
        let uid = DnType::CustomDnType(UID.to_vec());
        let der = certificate(&[(DnType::CommonName, "alice"), (uid, "")]);
        assert_eq!(certificate_user(&der, true), Err(CertificateError::BadUid));
        let known = Holder::of(&der).without_uid().user.clone().unwrap().unwrap();
        assert_eq!(known.user.uid, "");
    }

    #[test]
    fn garbage_is_an_error() {
        assert!(matches!(certificate_user(b"nope", true), Err(CertificateError::Malformed(_))));
    }
}
