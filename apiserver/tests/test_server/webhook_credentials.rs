//! The `kubeConfigFile` of the admission webhook plugins.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use https::webhook::testing::Answering;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::CONFIG_MAPS;
use crate::client::Client;
use crate::delegation::file;
use crate::settings::{flag, start};

/// A server whose mutating and validating plugin each have a kubeconfig.
async fn start_with(kubeconfigs: [&NamedTempFile; 2]) -> (apiserver::TestServer, Client) {
    const VERSION: &str = "apiserver.config.k8s.io/v1";
    let plugins = ["Mutating", "Validating"].into_iter().zip(kubeconfigs).map(|(kind, file)| {
        json!({"name": format!("{kind}AdmissionWebhook"), "configuration": {"apiVersion": VERSION,
            "kind": "WebhookAdmissionConfiguration", "kubeConfigFile": file.path()}})
    });
    let plugins = Vec::from_iter(plugins);
    let admission =
        file(&json!({"apiVersion": VERSION, "kind": "AdmissionConfiguration", "plugins": plugins}));
    start(&[&flag("admission-control-config-file", &admission)]).await
}

async fn register(admin: &mut Client, kind: &str, client_config: &Value) {
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]});
    let webhook = json!({"name": "a.example.com", "clientConfig": client_config, "rules": [rule],
        "sideEffects": "None", "admissionReviewVersions": ["v1"]});
    let path = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
    let configuration = json!({"metadata": {"name": "a"}, "webhooks": [webhook]});
    assert_eq!(admin.call("POST", &path, &configuration).await.0, 201);
}

async fn create(admin: &mut Client) -> (u16, Value) {
    admin.call("POST", CONFIG_MAPS, &json!({"metadata": {"generateName": "a"}})).await
}

#[tokio::test]
async fn each_plugin_sends_the_token_for_the_webhooks_host() {
    let allow = |review: Value| {
        json!({"apiVersion": review["apiVersion"], "kind": "AdmissionReview",
            "response": {"uid": review["request"]["uid"], "allowed": true}})
    };
    let webhooks = [Answering::start(allow).await, Answering::start(allow).await];
    let token = NamedTempFile::new().unwrap();
    std::fs::write(&token, "first\n").unwrap();
    let mutating = file(&json!({"users": [
        {"name": format!("127.0.0.1:{}", webhooks[0].0.port), "user": {"tokenFile": token.path()}},
        {"name": "*", "user": {"token": "other"}},
    ]}));
    let validating = file(&json!({"current-context": "a",
        "contexts": [{"name": "a", "context": {"user": "b"}}],
        "users": [{"name": "b", "user": {"username": "b", "password": "c"}}]}));
    let (_server, mut admin) = start_with([&mutating, &validating]).await;
    register(&mut admin, "mutating", &webhooks[0].client_config()).await;
    register(&mut admin, "validating", &webhooks[1].client_config()).await;
    let last_header = |webhook: &Answering| {
        Some(webhook.0.seen.lock().last()?.header("Authorization").unwrap().to_owned())
    };
    let headers = async || {
        assert_eq!(create(&mut admin).await.0, 201);
        webhooks.each_ref().map(last_header)
    };
    wait_for("a call of each webhook")
        .until_async(headers, |headers| headers.iter().all(Option::is_some))
        .await;
    assert_eq!(last_header(&webhooks[1]).unwrap(), "Basic Yjpj");
    for (content, header) in
        [("first\n", "Bearer first"), ("second", "Bearer second"), ("", "Bearer second")]
    {
        std::fs::write(&token, content).unwrap();
        assert_eq!(create(&mut admin).await.0, 201);
        assert_eq!(last_header(&webhooks[0]).unwrap(), header);
    }
}

/// A second server stands in for the webhook, because its 403 names the certificate's user.
#[tokio::test]
async fn a_webhook_is_shown_the_client_certificate() {
    let made = rcgen::generate_simple_self_signed([]).unwrap();
    let certificate = NamedTempFile::new().unwrap();
    std::fs::write(&certificate, made.cert.pem()).unwrap();
    let (webhook, _) = start(&[&flag("client-ca-file", &certificate)]).await;
    let user = json!({"client-certificate": certificate.path(),
        "client-key-data": STANDARD.encode(made.signing_key.serialize_pem())});
    let kubeconfig = file(&json!({"users": [{"name": "*", "user": user}]}));
    let (_server, mut admin) = start_with([&kubeconfig; 2]).await;
    let access = codec::yaml::parse(webhook.kubeconfig().as_bytes()).unwrap().into_value();
    let ca = &access["clusters"][0]["cluster"]["certificate-authority-data"];
    register(&mut admin, "validating", &json!({"url": webhook.url(), "caBundle": ca})).await;
    let (_, status) = wait_for("the webhook to be called")
        .until_async(async || create(&mut admin).await, |(code, _)| *code != 201)
        .await;
    assert!(status["message"].as_str().unwrap().contains("rcgen self signed cert"), "{status}");
}
