//! The `kubeConfigFile` of the admission webhook plugins, and rotated client certificates.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use https::webhook::testing::Answering;
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::support::{
    Client, SECRETS, admission_review, crd_in, crd_version, file, flag, start, webhook_entry,
};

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
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]});
    let webhook = webhook_entry(json!({"clientConfig": client_config, "rules": [rule]}));
    let path = format!("/apis/admissionregistration.k8s.io/v1/{kind}webhookconfigurations");
    let configuration = json!({"metadata": {"name": "a"}, "webhooks": [webhook]});
    assert_eq!(admin.call("POST", &path, &configuration).await.0, 201);
}

async fn create(admin: &mut Client) -> (u16, Value) {
    admin.call("POST", SECRETS, &json!({"metadata": {"generateName": "a"}})).await
}

#[tokio::test]
async fn each_plugin_sends_the_token_for_the_webhooks_host() {
    let allow = |review: Value| {
        admission_review(&json!({"uid": review["request"]["uid"], "allowed": true}))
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

/// The files of a client certificate, which is first that of the user `old`.
struct RotatedCertificate {
    certificate: NamedTempFile,
    key: NamedTempFile,
    /// The certificate and key of the user `new`.
    next: [String; 2],
    /// The called server, which trusts both certificates. Its 403 names the certificate's user.
    peer: apiserver::TestServer,
    _authorities: NamedTempFile,
}

impl RotatedCertificate {
    async fn new() -> Self {
        let [first, next] = ["old", "new"].map(|name| {
            let key = rcgen::KeyPair::generate().unwrap();
            let mut params = rcgen::CertificateParams::default();
            params.distinguished_name.push(rcgen::DnType::CommonName, name);
            [params.self_signed(&key).unwrap().pem(), key.serialize_pem()]
        });
        let both = first[0].clone() + &next[0];
        let [certificate, key, authorities] = [&first[0], &first[1], &both].map(|text| {
            let file = NamedTempFile::new().unwrap();
            std::fs::write(&file, text).unwrap();
            file
        });
        let crd = crd_in(
            "a.example.com",
            "Cluster",
            "as",
            "A",
            &[crd_version("v1", &json!({"type": "object"}))],
        );
        let builder = apiserver::TestServer::builder().flag(flag("client-ca-file", &authorities));
        let peer = builder.manifest_text(crd.to_string()).start().await.unwrap();
        Self { certificate, key, next, peer, _authorities: authorities }
    }

    /// Rotates the files, while `call` keeps a connection to the peer busy.
    async fn assert_is_followed(&self, mut call: impl AsyncFnMut() -> (u16, Value)) {
        let mut wait_for_user = async |name: &str| {
            let user = format!("User {name:?}");
            wait_for(&user)
                .until_async(&mut call, |(_, status)| {
                    status["message"].as_str().is_some_and(|message| message.contains(&user))
                })
                .await;
        };
        wait_for_user("old").await;
        std::fs::write(&self.certificate, &self.next[0]).unwrap();
        std::fs::write(&self.key, &self.next[1]).unwrap();
        wait_for_user("new").await;
    }
}

#[tokio::test]
async fn a_webhook_is_shown_a_rotated_certificate() {
    let files = RotatedCertificate::new().await;
    let user =
        json!({"client-certificate": files.certificate.path(), "client-key": files.key.path()});
    let kubeconfig = file(&json!({"users": [{"name": "*", "user": user}]}));
    let (_server, mut admin) = start_with([&kubeconfig; 2]).await;
    let access = codec::yaml::parse(files.peer.kubeconfig().as_bytes()).unwrap().into_value();
    let ca = &access["clusters"][0]["cluster"]["certificate-authority-data"];
    register(&mut admin, "validating", &json!({"url": files.peer.url(), "caBundle": ca})).await;
    files.assert_is_followed(async || create(&mut admin).await).await;
}

#[tokio::test]
async fn an_aggregated_server_is_shown_a_rotated_certificate() {
    let files = RotatedCertificate::new().await;
    let (_server, mut admin) = start(&[
        &flag("proxy-client-cert-file", &files.certificate),
        &flag("proxy-client-key-file", &files.key),
    ])
    .await;
    let service = json!({"metadata": {"name": "peer"}, "spec": {"type": "ExternalName", "externalName": "localhost"}});
    assert_eq!(admin.call("POST", "/api/v1/namespaces/default/services", &service).await.0, 201);
    let port: u16 = files.peer.url().rsplit(':').next().unwrap().parse().unwrap();
    let api_service = json!({"metadata": {"name": "v1.a.example.com"},
        "spec": {"group": "a.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": "peer", "port": port}}});
    assert_eq!(
        admin.call("POST", "/apis/apiregistration.k8s.io/v1/apiservices", &api_service).await.0,
        201
    );
    files.assert_is_followed(async || admin.get("/apis/a.example.com/v1/as").await).await;
}
