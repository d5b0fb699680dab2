//! A failed start says what kind of thing was wrong.

use apiserver::{Error, StartError, TestServer, TestServerBuilder};

/// The error of `try_start_blocking`. `start_blocking` must return the same message in an
/// `Error::Start`.
#[track_caller]
fn refusal(flags: &[&str]) -> StartError {
    let builder = TestServer::builder().flags(flags);
    let typed = builder.clone().try_start_blocking().unwrap_err();
    let general = builder.start_blocking().unwrap_err();
    assert!(matches!(&general, Error::Start(why) if *why == typed.to_string()), "{general:?}");
    typed
}

#[tokio::test]
async fn a_bad_flag_and_a_bad_manifest() {
    let error = async |builder: TestServerBuilder| builder.try_start().await.unwrap_err();
    let misspelt = error(TestServer::builder().flag("--secure-prot=1")).await;
    assert!(matches!(&misspelt, StartError::Flags(all) if all[0].contains("prot")), "{misspelt:?}");
    for flags in [
        ["--audit-log-path=-", "--audit-log-version=v2"],
        ["--audit-webhook-config-file=a", "--audit-webhook-version=v2"],
    ] {
        let refused = error(TestServer::builder().flags(flags)).await.to_string();
        assert!(refused.contains("invalid group version"), "{flags:?}: {refused}");
    }

    let manifest = error(TestServer::builder().manifest_text("{apiVersion: v1, kind: Pud}")).await;
    assert!(matches!(manifest, StartError::Manifest(_)), "{manifest:?}");
}

#[test]
fn flags_that_are_refused_after_parsing() {
    for (flags, cause) in [
        (&["--authorization-policy-file=policy.json"][..], "ABAC is not supported"),
        (&["--runtime-config=rbac.authorization.k8s.io/v1=false"], "--runtime-config disables"),
        (&["--enable-admission-plugins=ImagePolicyWebhook"], "is not supported"),
        (&["--oidc-issuer-url=http://127.0.0.1:1", "--oidc-client-id=a"], "must be https"),
    ] {
        let error = refusal(flags);
        assert!(matches!(&error, StartError::Flags(all) if all[0].contains(cause)), "{error:?}");
    }
}

#[test]
fn a_store_that_cannot_be_created() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("objects"), "a file where the store's directory belongs")
        .unwrap();
    let data_dir = format!("--data-dir={}", folder.path().display());
    let error = refusal(&["--storage-backend=sled", &data_dir]);
    assert!(matches!(error, StartError::Store(_)), "{error:?}");
    assert!(error.to_string().contains("objects cannot be used"), "{error}");
}

#[test]
fn a_wrong_file_and_a_wrong_certificate() {
    let garbage = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&garbage, "[not what is expected").unwrap();
    let path = garbage.path().display().to_string();

    let error = refusal(&["--encryption-provider-config", &path]);
    assert!(matches!(error, StartError::File(_)), "{error:?}");
    assert!(error.to_string().contains(&path), "{error}");

    let error = refusal(&["--tls-cert-file", &path, "--tls-private-key-file", &path]);
    assert!(matches!(error, StartError::Certificate(_)), "{error:?}");
    assert!(error.to_string().contains(&path), "{error}");
}

#[test]
fn a_taken_port() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap();
    let error = refusal(&[&format!("--secure-port={}", taken.port())]);
    assert!(error.to_string().contains("another port with --secure-port"), "{error}");
    let StartError::Listen { address, cause, .. } = error else { panic!("{error:?}") };
    assert_eq!(address, taken);
    assert_eq!(cause.kind(), std::io::ErrorKind::AddrInUse);
}
