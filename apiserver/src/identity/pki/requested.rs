//! Issues client certificates for certificate signing requests.
//!
//! This module encodes the DER itself. A user in several groups needs several organization
//! attributes in the subject, and rcgen supports only one value per attribute.

use std::ops::Range;
use std::time::Duration;

use auth::pkix::{Certificate, Request, RequestError};
use auth::user::MASTERS_GROUP;
use rcgen::{PKCS_ECDSA_P256_SHA256, PublicKeyData as _, SigningKey as _};
use yasna::models::{GeneralizedTime, ObjectIdentifier, UTCTime};
use yasna::{Tag, construct_der};

use super::{Authority, inspect};

const ECDSA_WITH_SHA256: &[u64] = &[1, 2, 840, 10045, 4, 3, 2];
const KEY_USAGE: &[u64] = &[2, 5, 29, 15];
const BASIC_CONSTRAINTS: &[u64] = &[2, 5, 29, 19];
const AUTHORITY_KEY_ID: &[u64] = &[2, 5, 29, 35];
const EXTENDED_KEY_USAGE: &[u64] = &[2, 5, 29, 37];
const CLIENT_AUTH: &[u64] = &[1, 3, 6, 1, 5, 5, 7, 3, 2];

/// The reasons why a certificate signing request can fail.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SigningError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("a certificate for the group {MASTERS_GROUP} is never signed")]
    Masters,
    #[error("a certificate for a name in --requestheader-allowed-names is never signed")]
    FrontProxy,
    #[error("the CA cannot sign: {0}")]
    Authority(#[from] rcgen::Error),
}

impl Authority {
    /// Issues a client certificate for the subject and key of a PEM signing request, ignoring its
    /// extensions. Refuses a request whose common name is in `proxies`, the names of front proxies.
    pub(crate) fn sign_request(
        &self,
        request: &[u8],
        valid: Range<i64>,
        proxies: &[String],
    ) -> Result<String, SigningError> {
        let der = Request::der_of_pem(request)?;
        let request = Request::parse(&der).map_err(RequestError::from)?;
        request.verify().map_err(RequestError::from)?;

        // Admission checks this too, but can be disabled. Whitespace around the group is ignored,
        // because an HTTP header would lose it.
        if request.subject.organizations().any(|group| group.trim() == MASTERS_GROUP) {
            return Err(SigningError::Masters);
        }
        if proxies.iter().any(|name| name == request.subject.common_name()) {
            return Err(SigningError::FrontProxy);
        }

        let key = self.issuer.key();
        if key.algorithm() != &PKCS_ECDSA_P256_SHA256 {
            return Err(rcgen::Error::UnsupportedSignatureAlgorithm.into());
        }
        let read = |ca: &Certificate<'_>| (ca.subject.der.to_vec(), extensions(ca));
        let (issuer, extensions) = inspect::with_first_certificate(&self.certificate, read)
            .ok_or(rcgen::Error::UnsupportedSignatureAlgorithm)?;

        let algorithm = der_sequence(&[&der_oid(ECDSA_WITH_SHA256)]);
        let content = der_sequence(&[
            &construct_der(|out| out.write_tagged(Tag::context(0), |version| version.write_u8(2))),
            &construct_der(|out| out.write_bigint_bytes(uuid::Uuid::new_v4().as_bytes(), true)),
            &algorithm,
            &issuer,
            &der_sequence(&[&der_time(valid.start), &der_time(valid.end)]),
            request.subject.der,
            request.key_info.der,
            &construct_der(|out| {
                out.write_tagged(Tag::context(3), |out| out.write_der(&extensions));
            }),
        ]);

        let signature = key.sign(&content)?;
        let signature =
            construct_der(|out| out.write_bitvec_bytes(&signature, signature.len() * 8));
        Ok(auth::pem::encode("CERTIFICATE", &der_sequence(&[&content, &algorithm, &signature])))
    }
}

/// The X.509 extensions of a client certificate: digital signatures, client authentication, and not
/// a CA.
fn extensions(ca: &Certificate<'_>) -> Vec<u8> {
    let critical = construct_der(|out| out.write_bool(true));
    let extension = |id, critical: &[u8], value: &[u8]| {
        der_sequence(&[&der_oid(id), critical, &construct_der(|out| out.write_bytes(value))])
    };
    // Strict verifiers, such as Python's, reject a certificate without an authority key identifier.
    let authority = ca.extensions.key_id.map(|id| {
        let id = construct_der(|out| {
            out.write_tagged_implicit(Tag::context(0), |out| out.write_bytes(id));
        });
        extension(AUTHORITY_KEY_ID, &[], &der_sequence(&[&id]))
    });
    der_sequence(&[
        &extension(KEY_USAGE, &critical, &construct_der(|out| out.write_bitvec_bytes(&[0x80], 1))),
        &extension(EXTENDED_KEY_USAGE, &[], &der_sequence(&[&der_oid(CLIENT_AUTH)])),
        &extension(BASIC_CONSTRAINTS, &critical, &der_sequence(&[])),
        &authority.unwrap_or_default(),
    ])
}

fn der_sequence(items: &[&[u8]]) -> Vec<u8> {
    construct_der(|out| out.write_sequence(|out| out.next().write_der(&items.concat())))
}

fn der_oid(arcs: &[u64]) -> Vec<u8> {
    construct_der(|out| out.write_oid(&ObjectIdentifier::from_slice(arcs)))
}

fn der_time(unix_seconds: i64) -> Vec<u8> {
    let since_epoch = Duration::from_secs(unix_seconds.max(0).unsigned_abs());
    let time = rcgen::date_time_ymd(1970, 1, 1) + since_epoch;
    construct_der(|out| match time.year() {
        ..2050 => out.write_utctime(&UTCTime::from_datetime(time)),
        _ => out.write_generalized_time(&GeneralizedTime::from_datetime(time)),
    })
}
