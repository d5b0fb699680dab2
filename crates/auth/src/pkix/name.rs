//! Parses distinguished names, which identify a certificate's subject and issuer.

use std::borrow::Cow;

use super::Malformed;
use super::elements::{Element, SEQUENCE, SET, arcs};

const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ORGANIZATION: &[u8] = &[0x55, 4, 10];

const UTF8: u8 = 0x0c;
const NUMERIC: u8 = 0x12;
const PRINTABLE: u8 = 0x13;
const TELETEX: u8 = 0x14;
const IA5: u8 = 0x16;
const BMP: u8 = 0x1e;

/// A distinguished name.
#[derive(Debug, Clone)]
pub struct Name<'a> {
    /// The DER encoding. Names are compared by these bytes.
    pub der: &'a [u8],
    /// The attributes of all relative distinguished names, in their encoded order.
    pub attributes: Vec<Attribute<'a>>,
}

/// An attribute of a name: an OID and a string.
#[derive(Debug, Clone)]
pub struct Attribute<'a> {
    oid: &'a [u8],
    tag: u8,
    /// The value, decoded from its ASN.1 string type.
    pub text: Cow<'a, str>,
}

impl<'a> Name<'a> {
    pub(super) fn read(name: Option<Element<'a>>) -> Result<Self, Malformed> {
        let read = || {
            let name = name?.tagged(SEQUENCE)?;
            let parts = name.items(|part| part.tagged(SET)?.items(Attribute::read))?;
            Some(Self { der: name.der, attributes: parts.into_iter().flatten().collect() })
        };
        read().ok_or(Malformed::Unreadable("invalid RDNSequence"))
    }

    /// The values of the attributes whose OID is encoded as `oid`.
    pub fn values(&self, oid: &[u8]) -> impl Iterator<Item = &str> {
        self.attributes.iter().filter(move |it| it.oid == oid).map(|it| &*it.text)
    }

    /// The last common name; empty if there is none.
    #[must_use]
    pub fn common_name(&self) -> &str {
        self.values(COMMON_NAME).last().unwrap_or_default()
    }

    /// All organizations.
    pub fn organizations(&self) -> impl Iterator<Item = &str> {
        self.values(ORGANIZATION)
    }
}

impl<'a> Attribute<'a> {
    fn read(attribute: Element<'a>) -> Option<Self> {
        attribute.tagged(SEQUENCE)?.fields(|fields| {
            let oid = fields.oid()?;
            let value = fields.any()?;
            Some(Self { oid, tag: value.tag, text: text(value)? })
        })
    }

    /// The attribute's OID as a list of numbers.
    #[must_use]
    pub fn arcs(&self) -> Vec<u64> {
        let number = |arc: &[u8]| arc.iter().fold(0, |sum, byte| sum << 7 | u64::from(byte & 0x7f));
        let mut numbers = arcs(self.oid).map(number);
        // DER encodes the first two arcs as one number: 40 times the first, plus the second.
        let both = numbers.next().unwrap_or_default();
        let first = (both / 40).min(2);
        [first, both - 40 * first].into_iter().chain(numbers).collect()
    }

    /// The ASN.1 tag of the value's string type.
    #[must_use]
    pub fn tag(&self) -> u8 {
        self.tag
    }
}

fn text(string: Element<'_>) -> Option<Cow<'_, str>> {
    let bytes = string.value;
    let is_valid = match string.tag {
        UTF8 => true,
        IA5 => bytes.is_ascii(),
        NUMERIC => bytes.iter().all(|byte| byte.is_ascii_digit() || *byte == b' '),
        // `*` and `&` are not in the standard, but in many certificates.
        PRINTABLE => bytes
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(byte)),
        TELETEX => return Some(bytes.iter().copied().map(char::from).collect()),
        BMP => {
            let (units, []) = bytes.as_chunks() else { return None };
            let character = |unit: &[u8; 2]| match u16::from_be_bytes(*unit) {
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            return units.strip_suffix(&[[0, 0]]).unwrap_or(units).iter().map(character).collect();
        }
        _ => false,
    };
    str::from_utf8(bytes).ok().filter(|_| is_valid).map(Cow::Borrowed)
}
