//! The server's behaviour alongside kube-controller-manager, whose part these tests play.

mod rules;

use apiserver::TestServer;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{Client, NAMESPACES, SECRETS, connect_as, file, flag, start, start_from};

const UID: &str = "kubernetes.io/serviceaccount/service-account.uid";
const INVALID_SINCE: &str = "kubernetes.io/legacy-token-invalid-since";
const LAST_USED: &str = "kubernetes.io/legacy-token-last-used";

#[tokio::test]
async fn a_signing_key_verifies_no_token_unless_a_key_file_has_it() {
    let [signing, other] = [(); 2].map(|()| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
        file
    });
    for (key_files, is_trusted, published) in
        [(&[][..], true, 1), (&[&other], false, 1), (&[&other, &signing], true, 2)]
    {
        let mut flags = vec![flag("service-account-signing-key-file", &signing)];
        flags.extend(key_files.iter().map(|file| flag("service-account-key-file", file)));
        let (_server, mut admin) = start(&Vec::from_iter(flags.iter().map(String::as_str))).await;
        let request = format!("{NAMESPACES}/default/serviceaccounts/default/token");
        let (_, issued) = admin.call("POST", &request, &json!({"spec": {}})).await;
        let review = json!({"spec": {"token": issued["status"]["token"].as_str().unwrap()}});
        let reviews = "/apis/authentication.k8s.io/v1/tokenreviews";
        let (_, review) = admin.call("POST", reviews, &review).await;
        assert_eq!(review["status"]["authenticated"] == true, is_trusted, "{review}");
        let (_, keys) = admin.get("/openid/v1/jwks").await;
        assert_eq!(keys["keys"].as_array().unwrap().len(), published);
    }
}

/// A server, and the key with which tokens for Secrets are signed.
struct SigningServer {
    server: TestServer,
    admin: Client,
    key: EcdsaKeyPair,
    /// The UID of the service account `robot`, whose `secrets` field names the Secret `listed`.
    uid: Value,
}

impl SigningServer {
    async fn start(flags: &[&str]) -> Self {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, key.public_key_pem()).unwrap();
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key.serialize_der())
            .unwrap();
        let (server, mut admin) =
            start(&[&[&*flag("service-account-key-file", &file)], flags].concat()).await;
        let account = json!({"metadata": {"name": "robot"}, "secrets": [{"name": "listed"}]});
        let (_, account) =
            admin.call("POST", &format!("{NAMESPACES}/default/serviceaccounts"), &account).await;
        Self { server, admin, key, uid: account["metadata"]["uid"].clone() }
    }

    /// Signs a token for the Secret `secret`. The claims in `other` are added to the default
    /// claims, or replace them.
    fn token(&self, secret: &str, other: &Value) -> String {
        let mut claims = json!({"iss": "kubernetes/serviceaccount", "sub": "system:serviceaccount:default:robot",
            "kubernetes.io/serviceaccount/namespace": "default", "kubernetes.io/serviceaccount/secret.name": secret,
            "kubernetes.io/serviceaccount/service-account.name": "robot", UID: self.uid});
        claims.as_object_mut().unwrap().extend(other.as_object().cloned().unwrap_or_default());
        let signed = [json!({"alg": "ES256"}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature =
            self.key.sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    async fn stored_token(&mut self, name: &str, other: &Value, labels: &Value) -> String {
        let token = self.token(name, other);
        let secret = json!({"metadata": {"name": name, "labels": labels}, "data": {"token": STANDARD.encode(&token)}});
        assert_eq!(self.admin.call("POST", SECRETS, &secret).await.0, 201);
        token
    }
}

#[tokio::test]
async fn the_token_of_a_secret_counts_while_the_secret_has_it_and_for_its_audience() {
    const ROBOT: &str = "\"username\":\"system:serviceaccount:default:robot\"";
    let mut signer = SigningServer::start(&[]).await;
    let none = Value::Null;
    let good = signer.stored_token("good", &none, &none).await;
    let former = signer.stored_token("former", &json!({UID: "1"}), &none).await;
    let other = signer.stored_token("other", &json!({"aud": "other"}), &none).await;
    let marked = signer.stored_token("marked", &none, &json!({INVALID_SINCE: "2026-01-01"})).await;

    for (token, audience, expected) in [
        (signer.token("good", &none), None, "Token does not match server's copy"),
        (signer.token("missing", &none), None, "Token has been invalidated"),
        (former, None, "does not match claim (1)"),
        (
            format!("{}.AAAA", good.rsplit_once('.').unwrap().0),
            None,
            "error in cryptographic primitive",
        ),
        (marked, None, "has been marked invalid"),
        (other.clone(), None, "is invalid for the target audiences"),
        (other, Some("other"), ROBOT),
        (good.clone(), Some("other"), "is invalid for the target audiences"),
        (good, None, ROBOT),
    ] {
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let review = json!({"spec": {"token": token, "audiences": audience.as_slice()}});
        let status = signer.admin.call("POST", path, &review).await.1["status"].to_string();
        assert!(status.contains(expected), "{expected}: {status}");
    }
}

#[tokio::test]
async fn the_use_of_a_secrets_token_is_labelled_audited_and_warned_of() {
    let policy = file(
        &json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}),
    );
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut signer =
        SigningServer::start(&[&flag("audit-policy-file", &policy), &flag("audit-log-path", &log)])
            .await;

    for (name, labels, code, annotation) in [
        ("listed", json!({}), 200, r#"legacy-token-autogenerated-secret":"listed""#),
        (
            "manual",
            json!({LAST_USED: "2020-01-01"}),
            200,
            r#"legacy-token-manual-secret":"manual""#,
        ),
        (
            "marked",
            json!({INVALID_SINCE: "2020-01-01"}),
            401,
            r#"legacy-token-invalidated":"marked/default""#,
        ),
    ] {
        let mut client = connect_as(&signer.server, "a", &[]).await;
        client.token = Some(signer.stored_token(name, &Value::Null, &labels).await);
        let response = client.send("GET", "/version", &Value::Null).await;
        assert_eq!(response.status(), code);
        assert_eq!(response.headers().contains_key("warning"), name == "listed");
        assert!(std::fs::read_to_string(&log).unwrap().contains(annotation), "{annotation}");

        let metadata =
            async || signer.admin.get(&format!("{SECRETS}/{name}")).await.1["metadata"].take();
        let is_labelled = |metadata: &Value| {
            let day_of_creation = &metadata["creationTimestamp"].as_str().unwrap()[..10];
            metadata["labels"][LAST_USED].as_str() >= Some(day_of_creation)
        };
        wait_for("the label of the last use").until_async(metadata, is_labelled).await;
    }

    let log = std::fs::read_to_string(&log).unwrap();
    let legacy = r#""authentication.k8s.io/legacy-token":"system:serviceaccount:default:robot""#;
    let received = log.lines().filter(|line| line.contains(r#""stage":"RequestReceived""#));
    assert_eq!(received.filter(|line| line.contains(legacy)).count(), 2);

    for (name, count) in [
        ("legacy_tokens", 3.0),
        ("legacy_auto_token_uses", 1.0),
        ("legacy_manual_token_uses", 1.0),
        ("invalid_legacy_auto_token_uses", 1.0),
    ] {
        let name = format!("serviceaccount_{name}_total");
        assert_eq!(signer.admin.metric(&name, &[]).await, count, "{name}");
    }
}

#[tokio::test]
async fn an_extended_token_is_stale_after_its_intended_lifetime() {
    let policy = file(
        &json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}),
    );
    let log = tempfile::NamedTempFile::new().unwrap();
    let issuer = ["--service-account-issuer=https://a.example.com", "--api-audiences=a"];
    let flags = [flag("audit-policy-file", &policy), flag("audit-log-path", &log)];
    let mut signer = SigningServer::start(&[&flags[0], &flags[1], issuer[0], issuer[1]]).await;

    let stale = r#""authentication.k8s.io/stale-token":"subject: system:serviceaccount:default:robot, seconds after warning threshold: "#;
    for (warn_after, counter) in [(i64::MAX, "valid"), (1, "stale")] {
        let account = json!({"name": "robot", "uid": signer.uid});
        let claims = json!({"iss": "https://a.example.com", "aud": ["a"],
            "kubernetes.io": {"namespace": "default", "serviceaccount": account, "warnafter": warn_after}});
        let mut client = connect_as(&signer.server, "a", &[]).await;
        client.token = Some(signer.token("", &claims));
        assert_eq!(client.get("/version").await.0, 200);

        let log = std::fs::read_to_string(&log).unwrap();
        assert_eq!(
            (log.contains(stale), log.contains("legacy-token")),
            (counter == "stale", false)
        );
        let name = format!("serviceaccount_{counter}_tokens_total");
        assert_eq!(signer.admin.metric(&name, &[]).await, 1.0, "{name}");
    }
}

#[tokio::test]
#[ignore = "slow: waits for reloads of a CA"]
async fn a_reloaded_ca_is_published_without_the_key_beside_it() {
    let [old, new] = [(); 2].map(|()| rcgen::generate_simple_self_signed([]).unwrap());
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, old.cert.pem() + &old.signing_key.serialize_pem()).unwrap();
    let builder = TestServer::builder().flag("--requestheader-client-ca-file").flag(file.path());
    let (_server, mut admin) = start_from(builder).await;
    let path = format!("{NAMESPACES}/kube-system/configmaps/extension-apiserver-authentication");
    let mut published =
        async || admin.get(&path).await.1["data"]["requestheader-client-ca-file"].take();
    assert_eq!(published().await, old.cert.pem());
    std::fs::write(&file, new.signing_key.serialize_pem() + &new.cert.pem()).unwrap();
    let both = old.cert.pem() + &new.cert.pem();
    wait_for("the new certificate").until_async(published, |pem| *pem == both).await;
}
