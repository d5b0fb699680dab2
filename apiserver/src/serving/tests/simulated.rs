//! The flags of `--simulate-nodes`, and the credentials that its controllers issue.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use serde_json::{Value, json};

use super::{PausedServer, SECRETS, file, flag, pod, sleep_seconds};

const REQUESTS: &str = "/apis/certificates.k8s.io/v1/certificatesigningrequests";

/// Repeats a GET until the response is as expected.
async fn get_when(
    server: &PausedServer,
    path: &str,
    is_expected: impl Fn(&Value) -> bool,
) -> Value {
    wait_for(path).until_async(async || server.get(path).await, is_expected).await
}

/// Creates and approves a request for a client certificate, and returns its final status.
async fn request_certificate(server: &PausedServer, user: &str, group: &str) -> Value {
    let mut subject = CertificateParams::default();
    subject.distinguished_name = DistinguishedName::new();
    subject.distinguished_name.push(DnType::CommonName, user);
    subject.distinguished_name.push(DnType::OrganizationName, group);
    let pem = subject.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap();
    let spec = json!({"request": STANDARD.encode(pem), "usages": ["client auth"],
        "signerName": "kubernetes.io/kube-apiserver-client"});
    let path = format!("{REQUESTS}/{user}");

    let mut request =
        server.create(REQUESTS, &json!({"metadata": {"name": user}, "spec": spec})).await;
    request["status"] = json!({"conditions": [{"type": "Approved", "status": "True"}]});
    let approved = server.succeed("PUT", &format!("{path}/approval"), &request).await;
    get_when(server, &path, |request| request["status"] != approved["status"]).await["status"]
        .take()
}

#[tokio::test(start_paused = true)]
async fn no_certificate_is_signed_for_system_masters_or_a_front_proxy() {
    let proxy_ca = file(&rcgen::generate_simple_self_signed([]).unwrap().cert.pem());
    let server = PausedServer::start(&[
        "--controllers=*",
        "--simulate-nodes=1",
        "--disable-admission-plugins=CertificateSubjectRestriction",
        &flag("requestheader-client-ca-file", &proxy_ca),
        "--requestheader-allowed-names=proxy",
    ])
    .await;

    let masters = Some("a certificate for the group system:masters is never signed");
    let proxy = Some("a certificate for a name in --requestheader-allowed-names is never signed");
    for (user, group, refusal) in [
        ("alice", "developers", None),
        ("bob", "system:masters", masters),
        ("carol", " system:masters ", masters),
        ("proxy", "developers", proxy),
    ] {
        let status = request_certificate(&server, user, group).await;
        assert_eq!(status["conditions"][1]["message"].as_str(), refusal, "{user}: {status}");
        assert_eq!(status["certificate"].is_string(), refusal.is_none(), "{user}: {status}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_simulated_cluster_follows_its_flags() {
    let server = PausedServer::start(&[
        "--controllers=*",
        "--simulate-node-names=north",
        "--simulate-heartbeats",
        "--simulate-pod-events",
        "--service-account-lookup=false",
    ])
    .await;

    // The node gets its name from the flag, and renews its Lease.
    let lease = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/north";
    sleep_seconds(1).await;
    let first = server.get(lease).await;
    sleep_seconds(11).await;
    assert_ne!(server.get(lease).await["spec"]["renewTime"], first["spec"]["renewTime"]);

    // Without the lookup, a token outlives its Secret.
    let annotations = json!({"kubernetes.io/service-account.name": "default"});
    let secret = json!({"metadata": {"name": "a", "annotations": annotations},
        "type": "kubernetes.io/service-account-token"});
    server.create(SECRETS, &secret).await;
    let path = format!("{SECRETS}/a");
    let secret = get_when(&server, &path, |secret| secret["data"]["token"].is_string()).await;
    let token = STANDARD.decode(secret["data"]["token"].as_str().unwrap()).unwrap();
    server.delete(&path).await;
    let response = server.send(str::from_utf8(&token).unwrap(), "GET", "/api", &Value::Null).await;
    assert_eq!(response.status(), 200);

    // By default, only workloads of up to 100 pods get `Started` events.
    let labels = json!({"a": "b"});
    let template = json!({"metadata": {"labels": labels}, "spec": pod("", "north")["spec"]});
    let spec = json!({"replicas": 101, "selector": {"matchLabels": labels}, "template": template});
    let workload = json!({"metadata": {"name": "a"}, "spec": spec});
    server.create("/apis/apps/v1/namespaces/default/replicasets", &workload).await;
    sleep_seconds(30).await;
    let events = server.get("/api/v1/namespaces/default/events?fieldSelector=reason=Started").await;
    assert_eq!(events["items"].as_array().unwrap().len(), 101);
}
