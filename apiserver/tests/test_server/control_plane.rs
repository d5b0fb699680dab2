//! Beside kube-controller-manager, which these tests play.

use apiserver::TestServer;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::{Value, json};

use crate::client::Client;
use crate::{NAMESPACES, wait_for_code};

#[tokio::test]
async fn the_controllers_wait_while_its_lease_is_live() {
    let now = format!(
        "{:.6}",
        jiff::Timestamp::try_from(api::time::Clock::now(&api::time::SystemClock)).unwrap()
    );
    let server = TestServer::start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
    let lease = json!({"metadata": {"name": "kube-controller-manager"}, "spec": {"holderIdentity": "a", "leaseDurationSeconds": 3600, "renewTime": now}});
    assert_eq!(admin.call("POST", leases, &lease).await.0, 201);
    // Until a namespace is left without its ServiceAccount.
    let mut account = String::new();
    for number in 0.. {
        assert!(number < 100, "the controllers go on");
        admin.call("POST", NAMESPACES, &json!({"metadata": {"name": format!("a{number}")}})).await;
        tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        account = format!("{NAMESPACES}/a{number}/serviceaccounts/default");
        if admin.get(&account).await.0 == 404 {
            break;
        }
    }
    admin.call("DELETE", &format!("{leases}/kube-controller-manager"), &Value::Null).await;
    wait_for_code(&mut admin, &account, 200).await;
}

#[tokio::test]
async fn the_token_of_a_secret_counts_while_the_secret_has_it() {
    let (key, file) =
        (rcgen::KeyPair::generate().unwrap(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&file, key.public_key_pem()).unwrap();
    let key =
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &key.serialize_der()).unwrap();
    let server = TestServer::builder()
        .flag("--service-account-key-file")
        .flag(file.path())
        .start()
        .await
        .unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let uid = admin.get(&format!("{NAMESPACES}/default/serviceaccounts/default")).await.1["metadata"]["uid"].take();
    let token = |secret: &str, uid: &Value| {
        let claims = json!({"iss": "kubernetes/serviceaccount", "sub": "system:serviceaccount:default:default",
            "kubernetes.io/serviceaccount/namespace": "default", "kubernetes.io/serviceaccount/secret.name": secret,
            "kubernetes.io/serviceaccount/service-account.name": "default", "kubernetes.io/serviceaccount/service-account.uid": uid});
        let signed = [json!({"alg": "ES256"}), claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = key.sign(&aws_lc_rs::rand::SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    };
    let (good, former) = (token("good", &uid), token("former", &json!("1")));
    for (name, token) in [("good", &good), ("former", &former)] {
        let secret = json!({"metadata": {"name": name}, "data": {"token": STANDARD.encode(token)}});
        assert_eq!(
            admin.call("POST", &format!("{NAMESPACES}/default/secrets"), &secret).await.0,
            201
        );
    }
    for (token, expected) in [
        (token("good", &uid), "Token does not match server's copy"),
        (token("missing", &uid), "Token has been invalidated"),
        (former, "does not match claim (1)"),
        (format!("{}.AAAA", good.rsplit_once('.').unwrap().0), "error in cryptographic primitive"),
        (good, "\"username\":\"system:serviceaccount:default:default\""),
    ] {
        let path = "/apis/authentication.k8s.io/v1/tokenreviews";
        let status = admin.call("POST", path, &json!({"spec": {"token": token}})).await.1["status"]
            .to_string();
        assert!(status.contains(expected), "{expected}: {status}");
    }
}
