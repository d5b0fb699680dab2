use std::sync::LazyLock;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, date_time_ymd,
};

use super::*;

/// 2030-01-01
const NOW: u64 = 1_893_456_000;

static HOST: LazyLock<ServerName<'_>> = LazyLock::new(|| "hook.example".try_into().unwrap());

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
    let mut params = CertificateParams::new([HOST.to_str().into_owned()]).unwrap();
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
fn verify(roots: &[&Signed], chain: &[&Signed], usage: Usage<'_>) -> Result<i64, ChainError> {
    let bundle = CaBundle::of_parsable(roots.iter().map(|root| root.der.clone()));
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

fn outside(bound: &str) -> ChainError {
    ChainError::Expired(format!("current time 2030-01-01T00:00:00Z is {bound}-01-01T00:00:00Z"))
}

fn expired() -> ChainError {
    outside("after 2021")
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
        ("expired", expire, expired()),
        ("not yet valid", |it| it.not_before = date_time_ymd(2040, 1, 1), outside("before 2040")),
        (
            "for code signing",
            |it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            ChainError::IncompatibleUsage,
        ),
        ("critical extension", add_critical_extension, ChainError::UnhandledCriticalExtension),
    ];
    for (name, change, expected) in cases {
        for usage in [Usage::ClientAuth, Usage::ServerAuth(&HOST)] {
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
    assert_eq!(verify(&[&old], &[&leaf], Usage::ClientAuth), Err(expired()));
    assert!(verify(&[&old, &new], &[&leaf], Usage::ClientAuth).is_ok());
    assert!(verify(&[&new, &old], &[&leaf], Usage::ClientAuth).is_ok());
}

#[test]
fn a_listed_leaf_authenticates_itself_while_it_is_valid() {
    let own = leaf(None, |it| it.is_ca = IsCa::ExplicitNoCa);
    assert!(verify(&[&own], &[&own], Usage::ClientAuth).is_ok());
    let old = leaf(None, expire);
    assert_eq!(verify(&[&old], &[&old], Usage::ClientAuth), Err(expired()));
}

#[test]
fn the_extended_key_usage_of_a_leaf_decides_its_role() {
    let root = ca("root", None, |_| ());
    let allowed = |change: Change| {
        let leaf = leaf(Some(&root), change);
        [Usage::ClientAuth, Usage::ServerAuth(&HOST)]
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

/// Certificates that OpenSSL 3.0 made, and what `Verify` of Go 1.26 returned for them at [`NOW`].
#[derive(serde::Deserialize)]
struct Recorded {
    name: String,
    /// Of a server; none for a client.
    host: Option<String>,
    error: Option<String>,
    chain: Vec<String>,
    roots: Vec<String>,
}

#[test]
fn what_go_takes_is_taken_and_what_go_rejects_is_rejected_for_the_same_cause() {
    let der = |text: &String| CertificateDer::from(STANDARD.decode(text).unwrap());
    for line in include_str!("recorded.jsonl").lines() {
        let Recorded { name, host, error, chain, roots } = serde_json::from_str(line).unwrap();
        let host = host.map(|host| ServerName::try_from(host).unwrap());
        let chain: Vec<_> = chain.iter().map(der).collect();
        let verified = CaBundle::of_parsable(roots.iter().map(der)).verify(
            &chain[0],
            &chain[1..],
            host.as_ref().map_or(Usage::ClientAuth, Usage::ServerAuth),
            UnixTime::since_unix_epoch(Duration::from_secs(NOW)),
        );
        match (verified.map_err(|error| error.to_string()), error) {
            (Ok(_), None) => {}
            // Go sometimes wraps the cause in a guess.
            (Err(ours), Some(go)) => assert!(go.contains(&ours), "{name}: {ours}, not {go}"),
            (ours, go) => panic!("{name}: {ours:?}, not {go:?}"),
        }
    }
}

#[test]
fn the_search_for_a_chain_is_limited() {
    let key = KeyPair::generate().unwrap().serialize_pem();
    let twin = |name: usize| {
        signed("ca", KeyPair::from_pem(&key).unwrap(), None, |params| {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params.subject_alt_names =
                vec![rcgen::SanType::DnsName(format!("a{name}").try_into().unwrap())];
        })
    };
    // Each of them signs all others, so there are 20! chains, and none has a root.
    let twins: Vec<_> = (0..20).map(twin).collect();
    let leaf = leaf(twins.first(), |_| ());
    let chain: Vec<_> = [&leaf].into_iter().chain(&twins).collect();
    let verified = verify(&[&ca("root", None, |_| ())], &chain, Usage::ClientAuth);
    assert_eq!(verified, Err(ChainError::TooManySignatureChecks));
}
