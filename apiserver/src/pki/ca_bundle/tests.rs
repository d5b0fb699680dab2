use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, date_time_ymd,
};

use super::*;

/// 2030-01-01
const NOW: u64 = 1_893_456_000;

type Change = fn(&mut CertificateParams);

/// A certificate with its key.
struct Signed {
    der: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

fn signed(
    name: &str,
    key: KeyPair,
    by: Option<&Signed>,
    change: impl Fn(&mut CertificateParams),
) -> Signed {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    change(&mut params);
    let certificate = match by {
        Some(by) => params.signed_by(&key, &by.issuer),
        None => params.self_signed(&key),
    };
    Signed { der: certificate.unwrap().der().clone(), issuer: Issuer::new(params, key) }
}

fn ca_with_key(name: &str, key: KeyPair, by: Option<&Signed>, change: Change) -> Signed {
    signed(name, key, by, |params| {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(params);
    })
}

fn ca(name: &str, by: Option<&Signed>, change: Change) -> Signed {
    ca_with_key(name, KeyPair::generate().unwrap(), by, change)
}

fn leaf(by: Option<&Signed>, change: Change) -> Signed {
    signed("leaf", KeyPair::generate().unwrap(), by, change)
}

/// Verifies `chain`, leaf first, against `roots`.
fn verify(roots: &[&Signed], chain: &[&Signed], usage: Usage) -> Result<i64, ChainError> {
    let bundle = CaBundle::try_new(roots.iter().map(|root| root.der.clone())).unwrap();
    let chain: Vec<_> = chain.iter().map(|signed| signed.der.clone()).collect();
    bundle.verify(
        &chain[0],
        &chain[1..],
        usage,
        UnixTime::since_unix_epoch(Duration::from_secs(NOW)),
    )
}

fn expire(params: &mut CertificateParams) {
    params.not_after = date_time_ymd(2021, 1, 1);
}

fn add_critical_extension(params: &mut CertificateParams) {
    let mut extension = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
    extension.set_criticality(true);
    params.custom_extensions.push(extension);
}

#[test]
fn a_root_or_intermediate_that_may_not_sign_is_rejected() {
    let root = ca("root", None, |_| ());
    let cases: [(&str, Change, ChainError); 7] = [
        ("CA:FALSE", |it| it.is_ca = IsCa::ExplicitNoCa, ChainError::UnknownAuthority),
        (
            "no basicConstraints",
            |it| {
                it.is_ca = IsCa::NoCa;
                it.use_authority_key_identifier_extension = true;
            },
            ChainError::UnknownAuthority,
        ),
        (
            "no keyCertSign",
            |it| it.key_usages = vec![KeyUsagePurpose::DigitalSignature],
            ChainError::UnknownAuthority,
        ),
        ("expired", expire, ChainError::Expired),
        ("not yet valid", |it| it.not_before = date_time_ymd(2040, 1, 1), ChainError::Expired),
        (
            "for code signing",
            |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            ChainError::IncompatibleUsage,
        ),
        ("critical extension", add_critical_extension, ChainError::UnhandledCriticalExtension),
    ];
    for (name, change, expected) in cases {
        for usage in [Usage::ClientAuth, Usage::ServerAuth] {
            let listed = ca("listed", None, change);
            let rejected = verify(&[&root, &listed], &[&leaf(Some(&listed), |_| ())], usage);
            assert_eq!(rejected.as_ref(), Err(&expected), "root: {name}");

            let sent = ca("sent", Some(&root), change);
            let rejected = verify(&[&root], &[&leaf(Some(&sent), |_| ()), &sent], usage);
            assert!(rejected.is_err(), "intermediate: {name}");
        }
    }
}

#[test]
fn the_path_length_of_a_root_is_enforced() {
    let root = ca("root", None, |it| it.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)));
    let below = ca("below", Some(&root), |_| ());
    assert!(verify(&[&root], &[&leaf(Some(&root), |_| ())], Usage::ClientAuth).is_ok());
    assert_eq!(
        verify(&[&root], &[&leaf(Some(&below), |_| ()), &below], Usage::ClientAuth),
        Err(ChainError::TooManyIntermediates)
    );
}

#[test]
fn a_chain_is_valid_until_its_first_certificate_expires() {
    let root = ca("root", None, |it| it.not_after = date_time_ymd(2031, 1, 1));
    let below = ca("below", Some(&root), |it| it.key_usages = vec![KeyUsagePurpose::KeyCertSign]);
    let end = verify(&[&root], &[&leaf(Some(&below), |_| ()), &below], Usage::ClientAuth);
    assert_eq!(end, Ok(date_time_ymd(2031, 1, 1).unix_timestamp()));
}

#[test]
fn a_renewed_ca_works_beside_its_expired_copy() {
    let key = KeyPair::generate().unwrap();
    let same_key = KeyPair::from_pem(&key.serialize_pem()).unwrap();
    let (old, new) =
        (ca_with_key("root", key, None, expire), ca_with_key("root", same_key, None, |_| ()));
    let leaf = leaf(Some(&old), |_| ());
    assert_eq!(verify(&[&old], &[&leaf], Usage::ClientAuth), Err(ChainError::Expired));
    assert!(verify(&[&old, &new], &[&leaf], Usage::ClientAuth).is_ok());
    assert!(verify(&[&new, &old], &[&leaf], Usage::ClientAuth).is_ok());
}

#[test]
fn a_listed_leaf_authenticates_itself_while_it_is_valid() {
    let own = leaf(None, |it| it.is_ca = IsCa::ExplicitNoCa);
    assert!(verify(&[&own], &[&own], Usage::ClientAuth).is_ok());
    let expired = leaf(None, expire);
    assert_eq!(verify(&[&expired], &[&expired], Usage::ClientAuth), Err(ChainError::Expired));
}

#[test]
fn the_extended_key_usage_of_a_leaf_decides_its_role() {
    let root = ca("root", None, |_| ());
    let allowed = |change: Change| {
        let leaf = leaf(Some(&root), change);
        [Usage::ClientAuth, Usage::ServerAuth]
            .map(|usage| verify(&[&root], &[&leaf], usage).is_ok())
    };
    assert_eq!(allowed(|_| ()), [true, true]);
    assert_eq!(
        allowed(|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any]),
        [true, true]
    );
    assert_eq!(
        allowed(|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]),
        [true, false]
    );
    assert_eq!(
        allowed(|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]),
        [false, true]
    );
}
