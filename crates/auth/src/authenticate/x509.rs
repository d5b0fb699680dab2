//! Users from client certificates that TLS has verified.

use std::fmt::Write as _;

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use x509_parser::der_parser::der::Tag;
use x509_parser::der_parser::oid::Oid;
use x509_parser::prelude::{
    AttributeTypeAndValue, FromDer, X509Certificate, X509CertificationRequest, X509Name,
};

use super::token::{Known, TokenUser};
use crate::user::{CREDENTIAL_ID_KEY, User};

/// The subject attribute that carries a uid, `1.3.6.1.4.1.57683.2`.
const UID_ATTRIBUTE: [u64; 8] = [1, 3, 6, 1, 4, 1, 57683, 2];

/// A certificate that does not say who it is for.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// It is no certificate.
    #[error("x509: malformed certificate: {0}")]
    Malformed(String),
    /// Its uid is not a text, is empty, or stands there twice.
    #[error("x509: the subject's uid must be one text that is not empty")]
    BadUid,
}

/// What a client's certificate says of its holder. It is read once for a connection: that takes
/// longer than all else that a small request needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// Empty if there is none.
    pub(super) common_name: Result<String, CertificateError>,
    /// `None` without a common name.
    pub(super) user: Result<Option<Known>, CertificateError>,
}

impl Holder {
    /// Reads a certificate. Whether it is to be believed is not asked here.
    #[must_use]
    pub fn of(der: &[u8]) -> Self {
        let known = |user| TokenUser::without_audiences(user).into();
        Self {
            common_name: parse(der).map(|certificate| last_common_name(certificate.subject())),
            user: certificate_user(der).map(|user| user.map(known)),
        }
    }
}

/// The user of a verified certificate: the common name is the name, organizations are groups.
/// `None` without a common name.
fn certificate_user(der: &[u8]) -> Result<Option<User>, CertificateError> {
    let certificate = parse(der)?;
    let subject = certificate.subject();
    let mut user = named(subject);
    if user.name.is_empty() {
        return Ok(None);
    }
    user.uid = uid(subject)?;
    user.extra.insert(CREDENTIAL_ID_KEY.to_owned(), vec![credential_id(der)]);
    Ok(Some(user))
}

/// The name and groups that a request for a certificate asks for; it is PEM in base64, as in a
/// CertificateSigningRequest.
///
/// # Errors
/// Why it is no such request.
pub fn requested_subject(request: &str) -> Result<User, String> {
    let pem = STANDARD.decode(request).map_err(|error| error.to_string())?;
    let (_, block) = x509_parser::pem::parse_x509_pem(&pem).map_err(|error| error.to_string())?;
    let (_, request) =
        X509CertificationRequest::from_der(&block.contents).map_err(|error| error.to_string())?;
    Ok(named(&request.certification_request_info.subject))
}

fn named(subject: &X509Name<'_>) -> User {
    User::new(last_common_name(subject)).with_groups(subject.iter_organization().filter_map(text))
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    let (_, certificate) = X509Certificate::from_der(der)
        .map_err(|error| CertificateError::Malformed(error.to_string()))?;
    Ok(certificate)
}

fn last_common_name(subject: &X509Name<'_>) -> String {
    subject.iter_common_name().filter_map(text).last().unwrap_or_default()
}

fn uid(subject: &X509Name<'_>) -> Result<String, CertificateError> {
    let Ok(attribute) = Oid::from(&UID_ATTRIBUTE) else { return Ok(String::new()) };
    let mut uids = subject.iter_by_oid(&attribute);
    match (uids.next(), uids.next()) {
        (None, _) => Ok(String::new()),
        (Some(uid), None) => {
            text(uid).filter(|uid| !uid.is_empty()).ok_or(CertificateError::BadUid)
        }
        (Some(_), Some(_)) => Err(CertificateError::BadUid),
    }
}

/// The two older encodings count as well: signers read them, so no name may hide in one.
fn text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = attribute.attr_value();
    match value.tag() {
        Tag::T61String => Some(value.data.iter().copied().map(char::from).collect()),
        Tag::BmpString => {
            let (pairs, _) = value.data.as_chunks();
            let units: Vec<u16> = pairs.iter().copied().map(u16::from_be_bytes).collect();
            String::from_utf16(units.strip_suffix(&[0]).unwrap_or(&units)).ok()
        }
        _ => attribute.as_str().ok().map(str::to_owned),
    }
}

fn credential_id(der: &[u8]) -> String {
    let mut id = String::from("X509SHA256=");
    for byte in digest(&SHA256, der).as_ref() {
        // Writing into a String cannot fail.
        let _written = write!(id, "{byte:02x}");
    }
    id
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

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
            (DnType::CustomDnType(UID_ATTRIBUTE.to_vec()), "u-1"),
        ]);
        let user = certificate_user(&der).unwrap().unwrap();
        assert_eq!((user.name.as_str(), user.uid.as_str()), ("alice", "u-1"));
        assert_eq!(user.groups, ["dev"]);
        let id = &user.extra[CREDENTIAL_ID_KEY][0];
        assert_eq!(id.len(), "X509SHA256=".len() + 64);
        assert!(id.starts_with("X509SHA256="));
    }

    #[test]
    fn without_a_common_name_there_is_no_user() {
        assert_eq!(certificate_user(&certificate(&[(DnType::OrganizationName, "dev")])), Ok(None));
    }

    #[test]
    fn an_empty_uid_is_an_error() {
        let uid = DnType::CustomDnType(UID_ATTRIBUTE.to_vec());
        let der = certificate(&[(DnType::CommonName, "alice"), (uid, "")]);
        assert_eq!(certificate_user(&der), Err(CertificateError::BadUid));
    }

    #[test]
    fn garbage_is_an_error() {
        assert!(matches!(certificate_user(b"nope"), Err(CertificateError::Malformed(_))));
    }
}
