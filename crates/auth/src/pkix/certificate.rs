//! Parses X.509 certificates.

use super::elements::{CONSTRUCTED, Element, Fields, INTEGER, PRIMITIVE, SEQUENCE};
use super::{Extensions, KeyInfo, Malformed, Name, Signed, time};

/// A parsed certificate. Parsing does not verify it.
#[derive(Debug, Clone)]
pub struct Certificate<'a> {
    /// The X.509 version: 1, 2 or 3. Only version 3 has extensions.
    pub version: u64,
    /// The issuer's name.
    pub issuer: Name<'a>,
    /// The first second at which the certificate is valid, in Unix time.
    pub not_before: i64,
    /// The last second at which the certificate is valid, in Unix time.
    pub not_after: i64,
    /// The subject's name.
    pub subject: Name<'a>,
    /// The subject's key.
    pub key_info: KeyInfo<'a>,
    /// The parsed extensions.
    pub extensions: Extensions<'a>,
    /// The signed part of the certificate, and the issuer's signature.
    pub signed: Signed<'a>,
}

impl<'a> Certificate<'a> {
    /// Parses a DER-encoded certificate, in time proportional to its length.
    ///
    /// # Errors
    /// [`Malformed`]
    pub fn parse(der: &'a [u8]) -> Result<Self, Malformed> {
        let signed = Signed::parse(der, "malformed certificate")?;
        signed.message.try_fields(|fields| {
            let version = version(fields)?;
            check_serial_number(fields)?;
            if fields.any().is_none_or(|inner| inner.der != signed.identifier) {
                return Err(Malformed::Forbidden(
                    "inner and outer signature algorithm identifiers don't match",
                ));
            }

            let issuer = Name::read(fields.any())?;
            let (not_before, not_after) =
                validity(fields).ok_or(Malformed::Unreadable("malformed validity"))?;
            let subject = Name::read(fields.any())?;
            let key_info = KeyInfo::read(fields.next(SEQUENCE))?;

            if version > 1 {
                let _unique_ids = (fields.next(PRIMITIVE + 1), fields.next(PRIMITIVE + 2));
            }
            let extensions = match fields.next(CONSTRUCTED + 3) {
                None => Extensions::default(),
                Some(list) if version == 3 => {
                    Extensions::read(Element::only(list.value, SEQUENCE))?
                }
                // Go ignores extensions before version 3. They may restrict the certificate, so
                // it is rejected here instead.
                Some(_) => return Err(Malformed::Unreadable("extensions require version 3")),
            };

            Ok(Self {
                version,
                issuer,
                not_before,
                not_after,
                subject,
                key_info,
                extensions,
                signed,
            })
        })
    }
}

fn version(fields: &mut Fields<'_>) -> Result<u64, Malformed> {
    match fields.optional(CONSTRUCTED, |it| Element::only(it.value, INTEGER)?.number()) {
        Some(None) => Ok(1),
        Some(Some(number @ 0..=2)) => Ok(number + 1),
        Some(Some(_)) => Err(Malformed::Forbidden("invalid version")),
        None => Err(Malformed::Unreadable("malformed version")),
    }
}

fn check_serial_number(fields: &mut Fields<'_>) -> Result<(), Malformed> {
    match fields.next(INTEGER) {
        Some(Element { value: [0x80..=0xff, ..], .. }) => {
            Err(Malformed::Forbidden("negative serial number"))
        }
        Some(serial) if !serial.value.is_empty() && serial.magnitude().is_some() => Ok(()),
        _ => Err(Malformed::Unreadable("malformed serial number")),
    }
}

fn validity(fields: &mut Fields<'_>) -> Option<(i64, i64)> {
    let both = fields.next(SEQUENCE)?;
    both.fields(|both| Some((time::seconds(both.any()?)?, time::seconds(both.any()?)?)))
}
