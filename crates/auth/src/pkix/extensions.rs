//! Parses the certificate extensions that Go parses. Each must be well formed, even if this server
//! does not use its value.

use std::collections::BTreeSet;

use super::elements::{
    BIT_STRING, CONSTRUCTED, Element, INTEGER, OCTET_STRING, PRIMITIVE, SEQUENCE,
};
use super::{AltName, Malformed, Subtree};

/// The OID of `anyPolicy`, 2.5.29.32.0.
pub const ANY_POLICY: &[u8] = &[0x55, 0x1d, 32, 0];
pub(super) const ALT_NAMES: &[u8] = &[0x55, 0x1d, 17];
/// 1.3.6.1.5.5.7.1.1
const AUTHORITY_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];
const ANY_PURPOSE: &[u8] = &[0x55, 0x1d, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// A certificate's parsed extensions. OIDs are DER-encoded, without tag and length.
#[derive(Debug, Clone, Default)]
pub struct Extensions<'a> {
    /// Whether the basic constraints mark the certificate as a CA.
    pub is_ca: bool,
    /// The maximum number of intermediate CAs below this certificate.
    pub path_length: Option<u64>,
    /// Whether the certificate lists key usages, and `keyCertSign` is not among them.
    pub must_not_sign: bool,
    /// The extended key usages, if any are listed.
    pub purposes: Option<Purposes>,
    /// The subject alternative names.
    pub names: Option<Vec<AltName<'a>>>,
    /// The name constraints.
    pub name_constraints: Option<NameConstraints<'a>>,
    /// The certificate policies, policy mappings, policy constraints and `inhibitAnyPolicy`.
    pub policies: Policies<'a>,
    /// The subject key identifier.
    pub key_id: Option<&'a [u8]>,
    /// The authority key identifier, which identifies the issuer's key.
    pub authority_key_id: Option<&'a [u8]>,
    /// Whether there is a critical extension that is not supported.
    pub has_unhandled_critical: bool,
}

/// The purposes that the extended key usages allow.
#[derive(Debug, Clone, Copy)]
pub struct Purposes {
    /// Whether the certificate may authenticate a TLS client.
    pub client: bool,
    /// Whether the certificate may authenticate a TLS server.
    pub server: bool,
}

/// The names that may and may not occur below a CA.
#[derive(Debug, Clone)]
pub struct NameConstraints<'a> {
    /// If any of these subtrees has a name's type, the name must be in one of them.
    pub permitted: Vec<Subtree<'a>>,
    /// A name must not be in any of these subtrees.
    pub excluded: Vec<Subtree<'a>>,
}

/// A certificate's policies and policy constraints. The number in a constraint says how many
/// further certificates may follow in the chain before the constraint takes effect.
#[derive(Debug, Clone, Default)]
pub struct Policies<'a> {
    /// The policies under which the certificate was issued.
    pub own: BTreeSet<&'a [u8]>,
    /// Pairs of an issuer's policy and the subject's policy that it maps to.
    pub mappings: Vec<(&'a [u8], &'a [u8])>,
    /// `requireExplicitPolicy`
    pub require_explicit: Option<u64>,
    /// `inhibitPolicyMapping`
    pub inhibit_mapping: Option<u64>,
    /// `inhibitAnyPolicy`
    pub inhibit_any: Option<u64>,
}

/// An extension whose value has not been parsed yet.
#[derive(Clone, Copy)]
pub(super) struct Extension<'a> {
    pub(super) oid: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
}

impl<'a> Extension<'a> {
    pub(super) fn list(list: Option<Element<'a>>) -> Result<Vec<Self>, Malformed> {
        let read = |extension: Element<'a>| {
            extension.tagged(SEQUENCE)?.fields(|fields| {
                let oid = fields.oid()?;
                let is_critical = fields.flag()?;
                Some(Self { oid, is_critical, value: fields.next(OCTET_STRING)?.value })
            })
        };
        let all = list
            .and_then(|list| list.items(read))
            .ok_or(Malformed::Unreadable("malformed extension"))?;
        let mut seen = BTreeSet::new();
        match all.iter().all(|extension| seen.insert(extension.oid)) {
            true => Ok(all),
            false => Err(Malformed::Forbidden("certificate contains duplicate extension")),
        }
    }

    /// Parses the extension's value, which must be one element with this tag. `why` is the error
    /// message.
    fn read<T>(
        self,
        tag: u8,
        why: &'static str,
        read: impl FnOnce(Element<'a>) -> Option<T>,
    ) -> Result<T, Malformed> {
        Element::only(self.value, tag).and_then(read).ok_or(Malformed::Unreadable(why))
    }

    pub(super) fn alt_names(self) -> Result<Vec<AltName<'a>>, Malformed> {
        self.read(SEQUENCE, "invalid subject alternative names", |all| all.items(AltName::read))
    }
}

impl<'a> Extensions<'a> {
    pub(super) fn read(list: Option<Element<'a>>) -> Result<Self, Malformed> {
        let mut all = Self::default();
        for extension in Extension::list(list)? {
            let is_understood = all.add(extension)?;
            all.has_unhandled_critical |= extension.is_critical && !is_understood;
        }
        Ok(all)
    }

    /// Parses an extension, and returns whether it is supported.
    fn add(&mut self, it: Extension<'a>) -> Result<bool, Malformed> {
        match it.oid {
            [0x55, 0x1d, 14 | 35] | AUTHORITY_ACCESS if it.is_critical => {
                return Err(Malformed::Forbidden("extension incorrectly marked critical"));
            }
            [0x55, 0x1d, 14] => {
                let why = "invalid subject key identifier";
                self.key_id = Some(it.read(OCTET_STRING, why, |id| Some(id.value))?);
            }
            [0x55, 0x1d, 15] => {
                self.must_not_sign = it.read(BIT_STRING, "invalid key usage", must_not_sign)?;
            }
            ALT_NAMES => {
                let names = self.names.insert(it.alt_names()?);
                return Ok(names.iter().any(|name| *name != AltName::Other));
            }
            [0x55, 0x1d, 19] => {
                (self.is_ca, self.path_length) =
                    it.read(SEQUENCE, "invalid basic constraints", |all| {
                        all.fields(|it| Some((it.flag()?, it.optional(INTEGER, Element::number)?)))
                    })?;
            }
            [0x55, 0x1d, 30] => {
                let read = it.read(SEQUENCE, "invalid NameConstraints extension", constraints)?;
                let NameConstraints { permitted, excluded } = self.name_constraints.insert(read);
                return Ok(
                    !permitted.contains(&Subtree::Other) && !excluded.contains(&Subtree::Other)
                );
            }
            [0x55, 0x1d, 31] => {
                let why = "invalid CRL distribution points";
                it.read(SEQUENCE, why, |all| all.items(distribution_point))?;
            }
            [0x55, 0x1d, 32] => {
                self.policies.own = it.read(SEQUENCE, "invalid certificate policies", policies)?;
            }
            [0x55, 0x1d, 33] => {
                let why = "invalid policy mappings extension";
                self.policies.mappings = it.read(SEQUENCE, why, |all| all.items(mapping))?;
            }
            [0x55, 0x1d, 35] => {
                let why = "invalid authority key identifier";
                self.authority_key_id = it.read(SEQUENCE, why, authority_key_id)?;
            }
            [0x55, 0x1d, 36] => {
                (self.policies.require_explicit, self.policies.inhibit_mapping) =
                    it.read(SEQUENCE, "invalid policy constraints extension", policy_constraints)?;
            }
            [0x55, 0x1d, 37] => {
                let why = "invalid extended key usages";
                let listed = it.read(SEQUENCE, why, |all| all.items(Element::oid))?;
                let has = |purpose| listed.contains(&purpose) || listed.contains(&ANY_PURPOSE);
                self.purposes = (!listed.is_empty())
                    .then(|| Purposes { client: has(CLIENT_AUTH), server: has(SERVER_AUTH) });
            }
            [0x55, 0x1d, 54] => {
                let why = "invalid inhibit any policy extension";
                self.policies.inhibit_any = Some(it.read(INTEGER, why, Element::number)?);
            }
            AUTHORITY_ACCESS => {
                it.read(SEQUENCE, "invalid authority info access", |all| {
                    all.items(|one| one.tagged(SEQUENCE)?.fields(|it| it.oid().and(it.any())))
                })?;
            }
            _ => return Ok(false),
        }

        Ok(true)
    }
}

fn must_not_sign(usage: Element<'_>) -> Option<bool> {
    const CERTIFICATE_SIGN: u8 = 0x04;
    let (bytes, _) = usage.bits()?;
    let [first, second] = [0, 1].map(|index| bytes.get(index).copied().unwrap_or_default());
    // There are nine key usage bits, so only the top bit of the second byte counts.
    Some((first != 0 || second >= 0x80) && first & CERTIFICATE_SIGN == 0)
}

fn constraints(all: Element<'_>) -> Option<NameConstraints<'_>> {
    fn subtree(subtree: Element<'_>) -> Option<Subtree<'_>> {
        subtree.tagged(SEQUENCE)?.fields(|fields| {
            let base = Subtree::read(fields.any()?);
            let _minimum_and_maximum = (fields.next(PRIMITIVE), fields.next(PRIMITIVE + 1));
            base
        })
    }
    all.fields(|fields| {
        let mut list =
            |tag| Some(fields.optional(tag, |it| it.items(subtree))?.unwrap_or_default());
        let permitted = list(CONSTRUCTED)?;
        let excluded = list(CONSTRUCTED + 1)?;
        let is_empty = permitted.is_empty() && excluded.is_empty();
        (!is_empty).then_some(NameConstraints { permitted, excluded })
    })
}

fn distribution_point(point: Element<'_>) -> Option<()> {
    point.tagged(SEQUENCE)?.fields(|fields| {
        fields.optional(CONSTRUCTED, |name| Element::only(name.value, CONSTRUCTED)?.items(Some))?;
        let _reasons_and_issuer = (fields.next(PRIMITIVE + 1), fields.next(CONSTRUCTED + 2));
        Some(())
    })
}

fn policies(all: Element<'_>) -> Option<BTreeSet<&[u8]>> {
    let mut own = BTreeSet::new();
    all.items(|policy| {
        policy.tagged(SEQUENCE)?.fields(|fields| {
            let oid = fields.any()?.long_oid()?;
            let _qualifiers = fields.next(SEQUENCE);
            own.insert(oid).then_some(())
        })
    })?;
    Some(own)
}

fn mapping(pair: Element<'_>) -> Option<(&[u8], &[u8])> {
    pair.tagged(SEQUENCE)?.fields(|it| Some((it.any()?.long_oid()?, it.any()?.long_oid()?)))
}

fn policy_constraints(all: Element<'_>) -> Option<(Option<u64>, Option<u64>)> {
    all.fields(|fields| {
        let mut number = |tag| fields.optional(tag, Element::number);
        Some((number(PRIMITIVE)?, number(PRIMITIVE + 1)?))
    })
}

fn authority_key_id(all: Element<'_>) -> Option<Option<&[u8]>> {
    all.fields(|fields| {
        let id = fields.next(PRIMITIVE);
        let _issuer_and_serial = (fields.next(CONSTRUCTED + 1), fields.next(PRIMITIVE + 2));
        Some(id.map(|id| id.value))
    })
}
