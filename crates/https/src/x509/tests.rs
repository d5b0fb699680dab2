use std::sync::LazyLock;
use std::time::Duration;

use auth::pkix::Request;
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
    let old = ca_with_key("root", key, None, expire);
    let new = ca_with_key("root", same_key, None, |_| ());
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

/// A chain, with the result that Go 1.26's `Certificate.Verify` returned for it at [`NOW`].
#[derive(serde::Deserialize)]
struct RecordedChain {
    name: String,
    /// The server's name; `None` for a client certificate.
    host: Option<String>,
    error: Option<String>,
    chain: Vec<String>,
    roots: Vec<String>,
    /// The common name and the organizations of the leaf.
    subject: Option<Vec<String>>,
    /// Whether this server rejects the chain on purpose, even if Go accepts it.
    #[serde(default)]
    stricter: bool,
}

fn der(text: &String) -> CertificateDer<'static> {
    STANDARD.decode(text).unwrap().into()
}

impl RecordedChain {
    fn verify(&self) -> Result<i64, ChainError> {
        let host = self.host.as_deref().map(|host| ServerName::try_from(host).unwrap());
        let chain: Vec<_> = self.chain.iter().map(der).collect();
        CaBundle::of_parsable(self.roots.iter().map(der)).verify(
            &chain[0],
            &chain[1..],
            host.as_ref().map_or(Usage::ClientAuth, Usage::ServerAuth),
            UnixTime::since_unix_epoch(Duration::from_secs(NOW)),
        )
    }
}

/// OpenSSL 3.0 generated these certificates.
#[test]
fn chains_are_accepted_and_rejected_as_by_go() {
    for line in include_str!("recorded.jsonl").lines() {
        let case: RecordedChain = serde_json::from_str(line).unwrap();
        match (case.verify().map_err(|error| error.to_string()), case.error, case.name) {
            (Ok(_), None, _) => {}
            // Go sometimes adds a guess at the reason around the message.
            (Err(ours), Some(go), name) => assert!(go.contains(&ours), "{name}: {ours}, not {go}"),
            (ours, go, name) => panic!("{name}: {ours:?}, not {go:?}"),
        }
    }
}

#[test]
fn odd_chains_get_the_verdict_and_the_subject_that_go_gives_them() {
    let mut wrong = Vec::new();
    for line in include_str!("../../verdicts/chains.jsonl").lines() {
        let case: RecordedChain = serde_json::from_str(line).unwrap();
        let ours = case.verify().map(|_| {
            let leaf = der(&case.chain[0]);
            let subject = Certificate::parse(&leaf).unwrap().0.subject;
            let names = [subject.common_name()].into_iter().chain(subject.organizations());
            names.map(str::to_owned).collect::<Vec<_>>()
        });
        if ours.clone().ok() != case.subject.filter(|_| !case.stricter) {
            wrong.push(format!("{}: {ours:?}; Go: {:?}", case.name, case.error));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_chain_that_only_go_accepts_is_rejected_as_a_restriction() {
    for line in include_str!("../../verdicts/chains.jsonl").lines() {
        let case: RecordedChain = serde_json::from_str(line).unwrap();
        // Skip chains with an unreadable CA, which is reported as a restriction only for servers.
        let has_readable_roots =
            || case.roots.iter().all(|it| Certificate::parse(&der(it)).is_ok());
        if case.stricter && case.error.is_none() && has_readable_roots() {
            let cause = crate::client::Cause::Certificate(case.verify().unwrap_err());
            assert!(crate::restriction::is_restriction(&cause), "{}: {cause}", case.name);
        }
    }
}

#[test]
fn a_value_that_go_forbids_too_is_no_restriction() {
    let mut causes = BTreeSet::new();
    for line in include_str!("../../verdicts/chains.jsonl").lines() {
        let case: RecordedChain = serde_json::from_str(line).unwrap();
        if let Err(error @ ChainError::ForbiddenValue(why)) = case.verify() {
            assert!(case.error.is_some(), "Go accepts {}", case.name);
            assert!(!crate::restriction::is_restriction(&crate::client::Cause::Certificate(error)));
            assert!(!case.chain.iter().any(|it| is_unreadable(&der(it))), "{}", case.name);
            causes.insert(why);
        }
    }
    assert!(causes.contains("negative serial number") && causes.len() == 9, "{causes:?}");
}

/// `short_keys.pem` has two CAs of the same name with keys of 1,024 bits, and two leaves of the
/// first, signed with SHA-256 and SHA-384. All are for the host `a`, and the leaves expire in 2032.
#[test]
fn a_short_key_is_reported_only_if_nothing_else_is_wrong() {
    let all = certificates(include_str!("short_keys.pem"));
    let [ca, namesake, leaf, sha384_leaf] = &all[..] else { panic!("{all:?}") };
    let error_of = |root: &CertificateDer<'static>, leaf, host, now| {
        let host = ServerName::try_from(host).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
        let bundle = CaBundle::of_parsable([root.clone()]);
        bundle.verify(leaf, &[], Usage::ServerAuth(&host), now).unwrap_err()
    };

    for served in [ca, leaf, sha384_leaf] {
        assert_eq!(error_of(ca, served, "a", NOW), ChainError::ShortRsaKey(1024));
        assert!(matches!(error_of(ca, served, "b", NOW), ChainError::OtherHost { .. }));
        assert!(matches!(error_of(ca, served, "a", 2 * NOW), ChainError::Expired(_)));
    }
    for served in [ca, leaf] {
        assert_eq!(error_of(namesake, served, "a", NOW), ChainError::UnknownAuthority);
    }
}

#[test]
fn odd_requests_get_the_verdict_and_the_subject_that_go_gives_them() {
    let mut wrong = Vec::new();
    for line in include_str!("../../verdicts/requests.jsonl").lines() {
        let case: serde_json::Value = serde_json::from_str(line).unwrap();
        let text = case["request"].as_str().unwrap();
        let verified = Request::der_of_pem(text.as_bytes())
            .and_then(|der| Ok(Request::parse(&der)?.verify()?));
        let ours = verified.map(|()| {
            let user = auth::authenticate::requested_subject(&STANDARD.encode(text)).unwrap();
            serde_json::Value::from_iter([user.name].into_iter().chain(user.groups))
        });
        if ours.as_ref().ok() != case.get("subject").filter(|_| case["stricter"] != true) {
            wrong.push(format!("{}: {ours:?}; Go: {}", case["name"], case["error"]));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn names_are_compared_only_below_a_root_and_within_a_budget() {
    let root = ca("root", None, |_| ());
    let constrain: Change = |it| {
        let excluded_subtrees = vec![rcgen::GeneralSubtree::DnsName("x".to_owned()); 3000];
        it.name_constraints =
            Some(rcgen::NameConstraints { permitted_subtrees: Vec::new(), excluded_subtrees });
    };
    let many_names: Change =
        |it| it.subject_alt_names = vec![rcgen::SanType::DnsName("a".try_into().unwrap()); 6000];
    let impostor = ca("root", None, |_| ());
    for (by, expected) in [
        (&impostor, ChainError::UnknownAuthority),
        (&root, ChainError::Malformed("too many names, constraints or policies")),
    ] {
        let below = ca("below", Some(by), constrain);
        let chain = [&leaf(Some(&below), many_names), &below, &impostor];
        assert_eq!(verify(&[&root], &chain, Usage::ClientAuth), Err(expected));
    }
}

#[test]
fn the_number_and_size_of_certificates_are_limited() {
    let root = ca("root", None, |_| ());
    let leaf = leaf(Some(&root), |_| ());
    let other = ca("other", None, |_| ());
    let large = ca("large", None, |it| {
        it.custom_extensions = vec![CustomExtension::from_oid_content(&[1, 2, 3], vec![0; 40_000])];
    });
    for (extra, most) in [(&other, 100), (&large, 1)] {
        let with = |count| {
            verify(&[&root], &[vec![&leaf], vec![extra; count]].concat(), Usage::ClientAuth)
        };
        assert!(with(most).is_ok());
        assert!(matches!(with(most + 1), Err(ChainError::Malformed(_))));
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
    // Each twin signs all others, so there are over 20! chains. All fail, because the leaf does not
    // allow client authentication.
    let twins: Vec<_> = (0..20).map(twin).collect();
    let leaf = leaf(twins.first(), |it| {
        it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    });
    let chain: Vec<_> = [&leaf].into_iter().chain(&twins).collect();

    // Without a trusted root, the peer's keys are never used.
    let verified = verify(&[&ca("ca", None, |_| ())], &chain, Usage::ClientAuth);
    assert_eq!(verified, Err(ChainError::UnknownAuthority));

    // Twenty twins exceed the limit on signature checks. Eight stay below it, but exceed the limit
    // on search steps.
    for chain in [&chain[..], &chain[..9]] {
        let verified = verify(&[&twin(20)], chain, Usage::ClientAuth);
        assert_eq!(verified, Err(ChainError::TooManySignatureChecks));
    }
}
