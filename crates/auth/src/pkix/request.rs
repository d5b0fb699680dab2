//! Parses and verifies PKCS#10 certificate signing requests.

use super::elements::{CONSTRUCTED, Element, INTEGER, SEQUENCE, SET};
use super::extensions::{ALT_NAMES, Extension};
use super::{KeyInfo, Malformed, Name, SignatureError, Signed};
use crate::pem;

/// The attribute `extensionRequest`, 1.2.840.113549.1.9.14.
const EXTENSIONS: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 14];
const MALFORMED: &str = "malformed certificate request";

/// Why a certificate request is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The first PEM block is missing, broken or not a certificate request.
    #[error("PEM block type must be CERTIFICATE REQUEST")]
    NoBlock,
    /// The request cannot be read.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The request's signature does not verify with the key in the request.
    #[error(transparent)]
    Signature(#[from] SignatureError),
}

/// A well-formed request for a certificate.
#[derive(Debug, Clone)]
pub struct Request<'a> {
    /// The requested subject.
    pub subject: Name<'a>,
    /// The key to certify.
    pub key_info: KeyInfo<'a>,
    signed: Signed<'a>,
}

impl<'a> Request<'a> {
    /// Decodes a PEM-encoded request. It must be the first text that looks like a PEM block, and
    /// must have no headers. Signers differ in which blocks they skip, so one of them could
    /// otherwise sign a different request than the one that was checked.
    ///
    /// # Errors
    /// [`RequestError::NoBlock`]
    pub fn der_of_pem(bytes: &[u8]) -> Result<Vec<u8>, RequestError> {
        let block = pem::first_block(&String::from_utf8_lossy(bytes));
        let block = block.filter(|it| it.label == "CERTIFICATE REQUEST" && !it.has_headers);
        block.map(|block| block.der).ok_or(RequestError::NoBlock)
    }

    /// Parses a DER-encoded request, without verifying its signature.
    ///
    /// # Errors
    /// [`Malformed`]
    pub fn parse(der: &'a [u8]) -> Result<Self, Malformed> {
        let signed = Signed::parse(der, MALFORMED)?;
        signed.message.try_fields(|fields| {
            let _version = fields
                .next(INTEGER)
                .and_then(Element::number)
                .ok_or(Malformed::Unreadable(MALFORMED))?;
            let subject = Name::read(fields.any())?;
            let key_info = KeyInfo::read(fields.next(SEQUENCE))?;
            check_attributes(fields.next(CONSTRUCTED))?;
            Ok(Self { subject, key_info, signed })
        })
    }

    /// Verifies the request's signature, which proves that the requester has the private key.
    ///
    /// # Errors
    /// [`SignatureError`]
    pub fn verify(&self) -> Result<(), SignatureError> {
        match self.key_info.on_p224() {
            Some(key) => self.signed.verify_on_p224(&key),
            None => self.signed.verify_allowing_sha1(self.key_info.key),
        }
    }
}

fn check_attributes(attributes: Option<Element<'_>>) -> Result<(), Malformed> {
    let read = || {
        attributes?.items(|attribute| {
            attribute.tagged(SEQUENCE)?.fields(|it| Some((it.oid()?, it.next(SET)?)))
        })
    };
    let attributes = read().ok_or(Malformed::Unreadable(MALFORMED))?;
    let mut requested = attributes.iter().filter(|(oid, _)| *oid == EXTENSIONS);
    let Some((_, values)) = requested.next() else { return Ok(()) };
    if requested.next().is_some() {
        return Err(Malformed::Forbidden(
            "certificate request contains duplicate requested extensions",
        ));
    }
    let extensions = Extension::list(Element::only(values.value, SEQUENCE))?;
    let names = extensions.into_iter().find(|extension| extension.oid == ALT_NAMES);
    names.map_or(Ok(()), |names| names.alt_names().map(drop))
}
