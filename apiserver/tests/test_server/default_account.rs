//! The service account `default` exists only where it is needed, and its kubeconfig context works
//! whether or not the server has created it.

use apiserver::TestServer;
use eventually::wait_for;
use https::webhook::testing::Answering;
use serde_json::{Value, json};

use crate::support::{Client, admission_review, flag, named, start, webhook_entry};

const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
const NO_ADMISSION: &str = "--disable-admission-plugins=ServiceAccount";

fn token_of(server: &TestServer) -> Value {
    let kubeconfig = codec::yaml::parse(server.kubeconfig().as_bytes()).unwrap().into_value();
    kubeconfig["users"][4]["user"]["token"].clone()
}

async fn user_of(admin: &mut Client, token: &Value) -> Value {
    let review = json!({ "spec": { "token": token } });
    let (_, review) =
        admin.call("POST", "/apis/authentication.k8s.io/v1/tokenreviews", &review).await;
    review["status"]["user"]["username"].clone()
}

#[tokio::test]
async fn a_test_can_create_the_account_unless_a_controller_or_admission_needs_it() {
    for (flags, code) in [
        (&["--controllers=", NO_ADMISSION][..], 201),
        (&["--controllers=*,-serviceaccount", NO_ADMISSION], 201),
        (&["--controllers=serviceaccount", NO_ADMISSION], 409),
        (&["--controllers="], 409),
    ] {
        let (server, mut admin) = start(flags).await;
        let token = &token_of(&server);
        let account = named("default");
        assert_eq!(admin.call("POST", ACCOUNTS, &account).await.0, code, "{flags:?}");
        assert_eq!(user_of(&mut admin, token).await, "system:serviceaccount:default:default");
    }
}

#[tokio::test]
async fn only_the_kubeconfigs_token_works_without_the_account() {
    let (server, mut admin) = start(&["--controllers=", NO_ADMISSION]).await;
    admin.call("POST", ACCOUNTS, &named("default")).await;
    let (_, issued) = admin.call("POST", &format!("{ACCOUNTS}/default/token"), &json!({})).await;
    assert!(issued["status"]["token"].is_string());
    admin.call("DELETE", &format!("{ACCOUNTS}/default"), &Value::Null).await;
    assert_eq!(user_of(&mut admin, &issued["status"]["token"]).await, Value::Null);
    let token = &token_of(&server);
    assert_eq!(user_of(&mut admin, token).await, "system:serviceaccount:default:default");
}

#[tokio::test]
async fn the_token_without_an_account_works_only_on_its_own_store() {
    let key = tempfile::NamedTempFile::new().unwrap();
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(&key, rcgen::KeyPair::generate().unwrap().serialize_pem()).unwrap();
    let key_flag = flag("service-account-signing-key-file", &key);
    let data_dir = format!("--data-dir={}", directory.path().display());
    let flags = ["--controllers=", &key_flag, &data_dir, NO_ADMISSION];
    let token = token_of(&start(&flags).await.0);
    for (flags, is_accepted) in [
        (&flags[..], true),
        (&["--controllers=", &key_flag, NO_ADMISSION][..], false),
        // Admission needs the account, so the server creates it.
        (&flags[..3], false),
    ] {
        let (_server, mut admin) = start(flags).await;
        assert_eq!(user_of(&mut admin, &token).await.is_string(), is_accepted, "{flags:?}");
    }
}

#[tokio::test]
async fn a_mutating_webhook_sees_the_default_lifetime_of_a_token() {
    let webhook = Answering::start(|review| {
        let lifetime = review["request"]["object"]["spec"]["expirationSeconds"].to_string();
        admission_review(&json!({
            "uid": review["request"]["uid"], "allowed": false, "status": {"message": lifetime}}))
    })
    .await;
    let (_server, mut admin) = start(&[]).await;
    assert_eq!(admin.call("POST", ACCOUNTS, &named("a")).await.0, 201);
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"],
        "resources": ["serviceaccounts/token"]});
    let configuration = json!({"metadata": {"name": "a"}, "webhooks": [webhook_entry(json!({"clientConfig": webhook.client_config(), "rules": [rule]}))]});
    let path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
    assert_eq!(admin.call("POST", path, &configuration).await.0, 201);

    let path = format!("{ACCOUNTS}/a/token");
    let request = json!({"spec": {}});
    let ask = async || admin.call("POST", &path, &request).await;
    let (_, status) = wait_for("the denial").until_async(ask, |(code, _)| *code != 201).await;
    assert!(status["message"].as_str().unwrap().ends_with("denied the request: 3600"), "{status}");
}
