//! Verification of certificate chains, as a client or a webhook sends them.
//!
//! An input is a selector byte, then certificates with two-byte length prefixes, the root last.
//!
//! What must hold: verification takes at most half a second of CPU time, even with up to 128 copies
//! of each intermediate; the order and copies of intermediates change the result only by exceeding
//! a limit; a root with a different key verifies nothing.

use std::time::Duration;

use auth::pkix::{Certificate, Request};
use https::x509::{CaBundle, ChainError, Usage};
use ring::digest::{SHA256, digest};
use ring::signature::Ed25519KeyPair;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

/// The current time for verification: 2030-01-01, when the seed certificates are valid.
const NOW: u64 = 1_893_456_000;
/// The size of the signature algorithm and signature at the end of an Ed25519-signed certificate.
const TRAILER_BYTES: usize = 74;
const SIGNATURE_BYTES: usize = 64;

pub(super) fn run(data: &[u8]) {
    let Some((&choice, mut rest)) = data.split_first() else { return };
    let mut chain: Vec<CertificateDer<'static>> = Vec::new();
    while let Some((length, after)) = rest.split_first_chunk() {
        let der;
        (der, rest) = after.split_at(after.len().min(u16::from_be_bytes(*length).into()));
        let _verified = Request::parse(der).map(|request| request.verify());
        chain.push(signed_again(der).unwrap_or_else(|| der.to_vec()).into());
    }
    let [leaf, intermediates @ .., root] = chain.as_slice() else { return };

    let host = ServerName::try_from("a.example").expect("it is a host name");
    let usage = if choice & 1 == 0 { Usage::ClientAuth } else { Usage::ServerAuth(&host) };
    let verify = |root: &CertificateDer<'static>, intermediates: &[CertificateDer<'_>]| {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(NOW));
        let roots = CaBundle::of_parsable([root.clone()]);
        crate::tightly_bounded(|| roots.verify(leaf, intermediates, usage, now))
    };
    let verdict = verify(root, intermediates);
    assert!(verdict.as_ref().map_or(true, |end| *end >= NOW.cast_signed()));

    // Reverse and repeat the intermediates. That may change the result only by exceeding a limit.
    let count = intermediates.len() * (1 + usize::from(choice >> 1));
    let copies: Vec<_> = intermediates.iter().rev().cycle().take(count).cloned().collect();
    let verdicts = [verdict, verify(root, &copies)];
    let is_limited = |verdict: &Result<i64, ChainError>| {
        matches!(verdict, Err(ChainError::TooManySignatureChecks | ChainError::Malformed(_)))
    };
    assert!(verdicts[0].is_ok() == verdicts[1].is_ok() || verdicts.iter().any(is_limited));

    if let Some(impostor) = with_another_key(root).filter(|impostor| impostor != leaf) {
        assert!(verify(&impostor, intermediates).is_err(), "a root that signed nothing vouches");
    }
}

/// Re-signs a mutated certificate, which would otherwise fail the signature check and never reach
/// the later checks. The keys of the generated seeds are derived from their common names.
fn signed_again(der: &[u8]) -> Option<Vec<u8>> {
    let issuer = Certificate::parse(der).ok()?.issuer;
    let seed = digest(&SHA256, issuer.common_name().as_bytes());
    let key = Ed25519KeyPair::from_seed_unchecked(seed.as_ref()).ok()?;
    let header = 2 + usize::from(der[1].saturating_sub(0x80));
    let (message, trailer) = der[header..].split_last_chunk::<TRAILER_BYTES>()?;
    let unsigned = &der[..der.len() - SIGNATURE_BYTES];
    trailer
        .starts_with(b"\x30\x05\x06\x03\x2b\x65\x70")
        .then(|| [unsigned, key.sign(message).as_ref()].concat())
}

/// Copies a certificate, and replaces its Ed25519 key with a key that has signed nothing.
fn with_another_key(der: &[u8]) -> Option<CertificateDer<'static>> {
    let auth::pkix::Key::Ed25519(key) = Certificate::parse(der).ok()?.key_info.key else {
        return None;
    };
    let other = Ed25519KeyPair::from_seed_unchecked(&[0; 32]).ok()?;
    let start = key.as_ptr().addr() - der.as_ptr().addr();
    let mut changed = der.to_vec();
    changed[start..start + key.len()]
        .copy_from_slice(ring::signature::KeyPair::public_key(&other).as_ref());
    Some(changed.into())
}
