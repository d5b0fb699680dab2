use std::ffi::OsString;
use std::path::Path;

use auth::pkix::AltName;
use rcgen::KeyPair;
use settings::flags::parse_temporary;

use super::*;

const NOW: i64 = 1_796_000_000;

impl Pki {
    /// The two steps of a start in one.
    pub(crate) fn prepare_and_save(
        settings: &Settings,
        hosts: &[&str],
        now: i64,
    ) -> Result<Self, Error> {
        let (pki, _, unsaved) = Self::prepare(settings, hosts, now, None, false)?;
        unsaved.save().map(|()| pki)
    }
}

fn settings(data: &Path, flags: &[String]) -> Settings {
    let data = format!("--data-dir={}", data.display());
    let arguments = [data].into_iter().chain(flags.iter().cloned());
    parse_temporary(arguments.map(OsString::from).collect()).unwrap()
}

fn prepare(data: &Path, flags: &[String]) -> Pki {
    Pki::prepare_and_save(&settings(data, flags), &["Machine"], NOW).unwrap()
}

fn names(pem: &str) -> Vec<String> {
    let text = |name: &AltName<'_>| match name {
        AltName::Dns(name) => (*name).to_owned(),
        AltName::Address(address) => address.to_string(),
        other => format!("{other:?}"),
    };
    inspect::with_first_certificate(pem, |certificate| {
        certificate.extensions.names.iter().flatten().map(text).collect()
    })
    .unwrap()
}

#[test]
fn a_second_start_reuses_the_generated_files() {
    let data = tempfile::tempdir().unwrap();
    let first = prepare(data.path(), &[]);
    assert_eq!(first, prepare(data.path(), &[]));
    let contexts: Vec<_> = first.clients.iter().map(|(context, _)| *context).collect();
    assert_eq!(contexts, ["admin", "developer", "reader", "node"]);
    assert!(first.token_keys.is_empty());
    assert_eq!(first.client_authorities.text, first.server_authority);
}

#[test]
fn the_serving_certificate_covers_every_name_of_the_server() {
    let data = tempfile::tempdir().unwrap();
    let flags = [
        "--advertise-address=192.0.2.7",
        "--bind-address=0.0.0.0",
        "--external-hostname=api.example.org",
        "--service-cluster-ip-range=10.96.0.0/12",
    ];
    let made = prepare(data.path(), &flags.map(str::to_owned));
    let names = names(&made.certificate.text);

    for name in [
        "localhost",
        "kubernetes",
        "kubernetes.default",
        "kubernetes.default.svc",
        "kubernetes.default.svc.cluster.local",
        "machine",
        "api.example.org",
        "127.0.0.1",
        "192.0.2.7",
        "10.96.0.1",
    ] {
        assert!(names.iter().any(|covered| covered == name), "{name} in {names:?}");
    }
    assert!(!names.contains(&"0.0.0.0".to_owned()));
}

#[test]
fn any_host_name_gives_a_serving_certificate_that_is_reused() {
    for (hostname, last_name) in [
        ("VM.example.com.", "vm.example.com"),
        ("büro", "kubernetes.default.svc.cluster.local"),
        (".", "kubernetes.default.svc.cluster.local"),
    ] {
        let data = tempfile::tempdir().unwrap();
        let prepare =
            || Pki::prepare_and_save(&settings(data.path(), &[]), &[hostname], NOW).unwrap();
        let first = prepare();
        let mut names = names(&first.certificate.text);
        names.retain(|name| name.parse::<std::net::IpAddr>().is_err());
        assert_eq!(names.last().unwrap(), last_name);
        assert_eq!(prepare().certificate, first.certificate, "{hostname}");
    }
}

#[test]
fn a_renewal_is_due_exactly_when_a_restart_would_renew() {
    const DAY: i64 = 86_400;
    for (days, expected) in [
        (-2, Some("is not valid until 2026-11-29T00:53:20Z, so the clock may be wrong")),
        (-1, None),
        (334, None),
        (335, Some("expires at 2027-11-30T00:53:20Z")),
        (366, Some("has expired at 2027-11-30T00:53:20Z")),
    ] {
        let data = tempfile::tempdir().unwrap();
        let settings = settings(data.path(), &[]);
        let now = NOW + days * DAY;
        let running = Pki::prepare_and_save(&settings, &[], NOW).unwrap();
        let due = running.renewal_due(&settings, now).map(|due| due.to_string());
        assert_eq!(due.as_deref(), expected, "{days}");

        let restarted = Pki::prepare_and_save(&settings, &[], now).unwrap();
        assert_eq!(restarted != running, expected.is_some(), "{days}");
        assert_eq!(restarted.renewal_due(&settings, now), None, "{days}");
    }
}

#[test]
fn with_the_operators_serving_certificate_only_the_client_certificates_become_due() {
    const YEAR: i64 = 365 * 86_400;
    let [theirs, ours] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let old = Pki::prepare_and_save(&settings(theirs.path(), &[]), &[], NOW - YEAR).unwrap();
    let flags = [
        format!("--tls-cert-file={}", old.certificate.path.display()),
        format!("--tls-private-key-file={}", old.key.path.display()),
    ];
    let pki = prepare(ours.path(), &flags);
    let settings = settings(ours.path(), &flags);
    assert_eq!(pki.renewal_due(&settings, NOW), None);
    assert!(pki.renewal_due(&settings, NOW + YEAR).is_some());
}

#[test]
fn user_provided_files_are_used_instead_of_generating_new_ones() {
    let theirs = tempfile::tempdir().unwrap();
    let ours = tempfile::tempdir().unwrap();
    let made = prepare(theirs.path(), &[]);
    let pki = theirs.path().join("pki");
    let flag = |name: &str, file: &str| format!("--{name}={}", pki.join(file).display());

    let given = prepare(
        ours.path(),
        &[
            flag("tls-cert-file", "apiserver.crt"),
            flag("tls-private-key-file", "apiserver.key"),
            flag("client-ca-file", "ca.crt"),
            flag("service-account-key-file", "ca.key"),
            flag("service-account-signing-key-file", "sa.key"),
        ],
    );

    assert_eq!((&given.certificate, &given.key), (&made.certificate, &made.key));
    let authorities = &given.client_authorities;
    assert_eq!(authorities.path, pki.join("ca.crt"));
    assert!(authorities.text.starts_with(&made.client_authorities.text), "theirs");
    assert_eq!(authorities.text.matches("BEGIN CERTIFICATE").count(), 2, "and ours");
    assert_eq!(given.server_authority, made.certificate.text);
    assert_eq!(given.signing_key, made.signing_key);
    assert_eq!(given.token_keys.len(), 1);
    assert_eq!(given.token_keys[0].path, pki.join("ca.key"));

    for made in ["sa.key", "apiserver.crt", "apiserver.key"] {
        assert!(!ours.path().join("pki").join(made).exists(), "{made}");
    }
}

#[test]
fn errors_name_the_invalid_file() {
    let data = tempfile::tempdir().unwrap();
    let empty = data.path().join("empty");
    std::fs::write(&empty, "").unwrap();
    for (path, why) in [
        ("/does/not/exist", "No such file or directory (os error 2)"),
        (empty.to_str().unwrap(), "holds no certificate"),
    ] {
        let settings = settings(data.path(), &[format!("--client-ca-file={path}")]);
        let error = Pki::prepare_and_save(&settings, &[], NOW).unwrap_err().to_string();
        assert_eq!(error, format!("{path}: {why}"));
    }
}

#[test]
fn the_kubeconfig_has_a_context_for_each_identity() {
    let data = tempfile::tempdir().unwrap();
    let tokens = vec![(crate::identity::pki::SERVICE_ACCOUNT_CONTEXT, "token".to_owned())];
    let kubeconfig =
        prepare(data.path(), &[]).kubeconfig("https://localhost:6443".to_owned(), tokens);
    let contexts: Vec<_> = kubeconfig.users.iter().map(|(context, _)| *context).collect();
    assert_eq!(contexts, ["admin", "developer", "reader", "node", "service-account"]);
}

#[test]
fn an_operators_serving_certificate_in_the_cert_dir_is_used() {
    let data = tempfile::tempdir().unwrap();
    let folder = data.path().join("pki");
    std::fs::create_dir(&folder).unwrap();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let signed = rcgen::CertificateParams::new(["localhost".to_owned()]).unwrap();
    let certificate = signed.self_signed(&key).unwrap().pem();
    std::fs::write(folder.join("apiserver.crt"), &certificate).unwrap();
    std::fs::write(folder.join("apiserver.key"), key.serialize_pem()).unwrap();
    for _start in ["the first", "a later one"] {
        let prepared = prepare(data.path(), &[]);
        assert_eq!(prepared.certificate.text, certificate);
        assert_eq!(prepared.server_authority, certificate);
    }
}

/// The names and contents of a directory's files.
fn contents(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> =
        paths.map(|path| (path.clone(), std::fs::read(path).unwrap())).collect();
    files.sort();
    files
}

#[test]
fn user_files_in_the_cert_dir_are_not_used_for_signing_or_overwritten() {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let certificate = made.cert.pem();
    let key = made.signing_key.serialize_pem();
    let lists: [&[&str]; 5] = [
        &["ca.crt"],
        &["ca.key"],
        &["ca.crt", "ca.key"],
        &["sa.key"],
        &["client-admin.crt", "client-admin.key"],
    ];

    for names in lists {
        let data = tempfile::tempdir().unwrap();
        let theirs = tempfile::tempdir().unwrap();
        for name in names.iter().chain(&["apiserver.crt", "apiserver.key"]) {
            let text = if name.ends_with("crt") { &certificate } else { &key };
            std::fs::write(theirs.path().join(name), text).unwrap();
        }

        let before = contents(theirs.path());
        let flags = [format!("--cert-dir={}", theirs.path().display())];
        let pki = prepare(data.path(), &flags);

        assert_eq!(contents(theirs.path()), before, "{names:?}");
        assert_eq!(pki.certificate.text, certificate);
        assert!(pki.made_authority != certificate && pki.signing_key.text != key, "{names:?}");
        assert_eq!(pki, prepare(data.path(), &flags), "the generated ones are kept elsewhere");
    }
}

#[test]
fn a_key_without_its_certificate_is_not_replaced() {
    let data = tempfile::tempdir().unwrap();
    let key = data.path().join("pki/apiserver.key");
    store::write(&key, b"an operator's", 0o600).unwrap();
    let pki = prepare(data.path(), &[]);
    assert_eq!(std::fs::read(&key).unwrap(), b"an operator's");
    assert_eq!(pki.reread(&settings(data.path(), &[])).unwrap(), pki);
}

#[test]
fn a_read_only_cert_dir_is_not_written() {
    use std::os::unix::fs::PermissionsExt as _;
    let (data, earlier, empty) = [(); 3].map(|()| tempfile::tempdir().unwrap()).into();
    let made = prepare(earlier.path(), &[]);
    for (folder, is_used) in [(earlier.path().join("pki"), true), (empty.path().to_owned(), false)]
    {
        let before = contents(&folder);
        let mode = |mode| {
            std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(mode)).unwrap();
        };
        mode(0o555);
        let flags = [
            format!("--cert-dir={}", folder.display()),
            "--external-hostname=new.example".to_owned(),
        ];
        let pki = prepare(data.path(), &flags);
        mode(0o755);
        assert_eq!(contents(&folder), before);
        assert_eq!(pki.made_authority == made.made_authority, is_used);
        assert!(names(&pki.certificate.text).contains(&"new.example".to_owned()));
    }
}

#[test]
fn a_key_in_the_file_of_the_serving_certificate_is_not_handed_to_clients() {
    let data = tempfile::tempdir().unwrap();
    let both = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/version-1.pem");
    let pki = prepare(
        data.path(),
        &[format!("--tls-cert-file={both}"), format!("--tls-private-key-file={both}")],
    );
    assert!(pki.server_authority.contains("CERTIFICATE") && !pki.server_authority.contains("KEY"));
}

#[test]
fn a_key_in_the_file_of_the_generated_ca_is_not_given_to_clients() {
    let data = tempfile::tempdir().unwrap();
    let first = prepare(data.path(), &[]);
    let files = PairFiles::new(&settings(data.path(), &[]).serving.cert_dir, "ca");
    let Pair { certificate, key } = files.load().unwrap().unwrap();
    std::fs::write(&files.certificate, key + &certificate).unwrap();
    assert_eq!(prepare(data.path(), &[]), first);
}

#[test]
fn overlapping_client_and_front_proxy_cas_require_allowed_names() {
    let data = tempfile::tempdir().unwrap();
    let params = |name: &str, serial: u64| {
        let mut params = rcgen::CertificateParams::default();
        params.distinguished_name.push(rcgen::DnType::CommonName, name);
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        params.serial_number = Some(serial.into());
        params
    };

    let [key, other_key] =
        [(); 2].map(|()| KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    let [root, renewed] =
        [1, 2].map(|serial| params("root", serial).self_signed(&key).unwrap().pem());
    let other = params("root", 1).self_signed(&other_key).unwrap().pem();
    let issuer = rcgen::Issuer::new(params("root", 1), &key);
    let below = params("below", 3).signed_by(&other_key, &issuer).unwrap().pem();
    let generated = prepare(data.path(), &[]).made_authority;

    let flags = |clients: &str, proxies: &str, names: &str| {
        let files = [("client-ca-file", clients), ("requestheader-client-ca-file", proxies)];
        let [clients, proxies] = files.map(|(flag, text)| {
            std::fs::write(data.path().join(flag), text).unwrap();
            format!("--{flag}={}", data.path().join(flag).display())
        });
        settings(data.path(), &[clients, proxies, format!("--requestheader-allowed-names={names}")])
    };

    let apart = Pki::prepare_and_save(&flags(&root, &other, ""), &[], NOW).unwrap();
    assert!(Pki::prepare_and_save(&flags(&root, &below, ""), &[], NOW).is_ok());
    for (clients, proxies) in
        [(&root, &root), (&root, &renewed), (&below, &root), (&root, &generated)]
    {
        assert!(Pki::prepare_and_save(&flags(clients, proxies, "proxy"), &[], NOW).is_ok());
        let settings = flags(clients, proxies, "");
        for rejected in [Pki::prepare_and_save(&settings, &[], NOW), apart.reread(&settings)] {
            let error = rejected.unwrap_err().to_string();
            assert!(error.contains("--requestheader-allowed-names must be specified"), "{error}");
        }
    }
}

#[test]
fn reloading_an_oversized_ca_file_drops_its_old_cas() {
    let data = tempfile::tempdir().unwrap();
    let path = data.path().join("both");
    std::fs::write(&path, rcgen::generate_simple_self_signed([]).unwrap().cert.pem()).unwrap();
    let flags = [
        format!("--client-ca-file={}", path.display()),
        format!("--requestheader-client-ca-file={}", path.display()),
        "--requestheader-allowed-names=proxy".to_owned(),
    ];
    let pki = prepare(data.path(), &flags);
    let settings = settings(data.path(), &flags);
    assert!(pki.refused_front_proxy_cas(&settings).unwrap().is_empty());
    std::fs::File::create(&path).unwrap().set_len(api::text::FILE_BYTES_MAX + 1).unwrap();
    let pki = pki.reload_skipping_unsupported_cas(PkiFileGroup::FrontProxyCas, &settings).unwrap();
    assert_eq!(pki.front_proxy_authorities, None);
    assert!(!pki.refused_front_proxy_cas(&settings).unwrap().is_empty());
    let pki = pki.reload_skipping_unsupported_cas(PkiFileGroup::ClientCas, &settings).unwrap();
    assert_eq!(pki.client_authorities.text, pki.made_authority);
}

#[test]
fn cluster_mode_trusts_only_the_files_of_its_flags() {
    let data = tempfile::tempdir().unwrap();
    let made = prepare(data.path(), &[]);
    let folder = data.path().join("pki");
    let flag = |name: &str, file: &str| format!("--{name}={}", folder.join(file).display());
    let read = |flags: &[String]| Pki::from_configured_files(&settings(data.path(), flags));
    let rejection = |flags: &[String]| read(flags).unwrap_err().to_string();

    // No signing key is generated, and the one in the data directory is not used.
    let mut flags =
        vec![flag("tls-cert-file", "apiserver.crt"), flag("tls-private-key-file", "apiserver.key")];
    assert_eq!(rejection(&flags), "--service-account-signing-key-file: is required");

    flags.push(flag("service-account-signing-key-file", "sa.key"));
    let pki = read(&flags).unwrap();
    assert_eq!(pki.signing_key, made.signing_key);
    assert_eq!(pki.client_authorities.text, "");
    assert!(pki.clients.is_empty());

    flags.push(flag("client-ca-file", "ca.crt"));
    flags.push(flag("requestheader-client-ca-file", "ca.crt"));
    let error = rejection(&flags);
    assert!(error.contains("--requestheader-allowed-names must be specified"), "{error}");
}

#[test]
fn a_replica_uses_the_keys_that_the_first_replica_had_before_it_moved_to_etcd() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let before = prepare(first.path(), &[]);
    let shared = ClusterKeys::load_or_generate(&settings(first.path(), &[])).unwrap();
    let own = prepare(second.path(), &[]);

    let replica = settings(second.path(), &[]);
    let (pki, _, unsaved) = Pki::prepare(&replica, &[], NOW, Some(shared), false).unwrap();
    assert_eq!(pki.client_authorities.text, before.client_authorities.text);
    assert_eq!(pki.signing_key.text, before.signing_key.text);

    unsaved.save().unwrap();
    assert_eq!(prepare(second.path(), &[]), own, "its own files are not replaced");
}
