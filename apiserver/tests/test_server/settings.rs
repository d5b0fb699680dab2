//! Flags that restrict or record are honoured, or end the start.

use std::sync::Arc;

use apiserver::TestServer;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use https::client::{Roots, client_config};
use serde_json::{Value, json};
use storage::sled::tools;
use tempfile::NamedTempFile;

use crate::support::{
    CRDS, Client, PODS, crd, crd_version, file, flag, named, start, start_error, start_from,
    wait_for_code,
};

fn pod(container: &Value) -> Value {
    let mut container = container.clone();
    (container["name"], container["image"]) = (json!("a"), json!("a"));
    json!({"metadata": {"name": "a"}, "spec": {"containers": [container]}})
}

fn egress(protocol: &str) -> NamedTempFile {
    file(&json!({"apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
        "egressSelections": [{"name": "cluster", "connection": {"proxyProtocol": protocol}}]}))
}

#[tokio::test]
async fn an_unsupported_setting_ends_the_start_and_is_named() {
    let proxied = egress("GRPC");
    for flags in [
        "--authorization-policy-file=a",
        "--authorization-webhook-config-file=a",
        &flag("egress-selector-config-file", &proxied),
        "--etcd-servers-overrides=/events#a --storage-backend=etcd --etcd-servers=127.0.0.1:1",
        "--kubernetes-service-node-port=30000",
        "--service-account-jwks-uri=http://example.com",
        "--service-account-signing-endpoint=a",
        "--strict-transport-security-directives=always",
        "--tls-curve-preferences=23",
        "--tls-sni-cert-key=a,b",
        "--tracing-config-file=a",
    ] {
        let error = start_error(&Vec::from_iter(flags.split(' '))).await;
        assert!(error.contains(&flags[2..flags.find('=').unwrap()]), "{flags}: {error}");
    }
}

#[tokio::test]
async fn the_server_starts_with_no_op_flag_values_and_with_kubeadms_flags() {
    let direct = egress("Direct");
    let (_server, mut admin) = start(&[
        &flag("egress-selector-config-file", &direct),
        "--etcd-servers-overrides=/events#a",
        "--kubernetes-service-node-port=0",
        "--tracing-config-file=",
        "--allow-privileged=true",
        "--enable-admission-plugins=NodeRestriction",
        "--enable-aggregator-routing=true",
        "--etcd-servers=https://127.0.0.1:1",
        "--etcd-cafile=a",
        "--kubelet-client-certificate=a",
        "--kubelet-preferred-address-types=InternalIP",
    ])
    .await;
    assert_eq!(admin.get("/readyz").await.0, 200);
}

#[tokio::test]
async fn the_header_the_url_of_the_keys_and_the_protocol_follow_their_flags() {
    let (server, mut admin) = start(&[
        "--strict-transport-security-directives=max-age=60,preload",
        "--service-account-jwks-uri=https://example.com/keys",
        "--disable-http2-serving",
    ])
    .await;
    let response = admin.send("GET", "/missing", &Value::Null).await;
    assert_eq!(response.headers()["strict-transport-security"], "max-age=60; preload");
    drop(response);
    let mut admin = Client::connect(server.kubeconfig()).await;
    let (_, openid) = admin.get("/.well-known/openid-configuration").await;
    assert_eq!(openid["jwks_uri"], "https://example.com/keys");

    let mut tls = client_config(Roots::Unverified, None).unwrap();
    tls.alpn_protocols.insert(0, b"h2".to_vec());
    let socket = tokio::net::TcpStream::connect(&server.url()["https://".len()..]).await.unwrap();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(tls));
    let stream = connector.connect("127.0.0.1".try_into().unwrap(), socket).await.unwrap();
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
}

#[tokio::test]
async fn only_mounted_tokens_are_extended_and_only_if_the_flag_allows() {
    const YEAR: i64 = 365 * 86_400;
    for (extends, mounted_seconds) in [(true, YEAR), (false, 3607)] {
        let flag = format!("--service-account-extend-token-expiration={extends}");
        let (_server, mut admin) = start(&[&flag]).await;
        assert_eq!(admin.call("POST", PODS, &pod(&json!({}))).await.0, 201);

        let of_pod = json!({"kind": "Pod", "apiVersion": "v1", "name": "a"});
        for (spec, seconds) in [
            (json!({"expirationSeconds": 3607, "boundObjectRef": of_pod}), mounted_seconds),
            (
                json!({"expirationSeconds": 3607, "boundObjectRef": of_pod, "audiences": ["a"]}),
                3607,
            ),
            (json!({"expirationSeconds": 3608, "boundObjectRef": of_pod}), 3608),
            (json!({"expirationSeconds": 3607}), 3607),
        ] {
            let path = "/api/v1/namespaces/default/serviceaccounts/default/token";
            let (_, issued) = admin.call("POST", path, &json!({"spec": spec})).await;
            assert_eq!(issued["spec"]["expirationSeconds"], spec["expirationSeconds"]);
            let claims = issued["status"]["token"].as_str().unwrap().split('.').nth(1).unwrap();
            let claims: Value =
                serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).unwrap()).unwrap();
            assert_eq!(
                claims["exp"].as_i64().unwrap() - claims["iat"].as_i64().unwrap(),
                seconds,
                "{spec}"
            );
        }
    }
}

fn admission_file(plugin: &str, kind: &str, mut configuration: Value) -> NamedTempFile {
    const VERSION: &str = "apiserver.config.k8s.io/v1";
    (configuration["apiVersion"], configuration["kind"]) = (json!(VERSION), json!(kind));
    // The second plugin is not enabled.
    let plugins = json!([{"name": plugin, "configuration": configuration}, {"name": "EventRateLimit", "path": "missing"}]);
    file(&json!({"apiVersion": VERSION, "kind": "AdmissionConfiguration", "plugins": plugins}))
}

#[tokio::test]
async fn the_restrictions_of_flags_and_of_the_admission_file_hold() {
    let limited =
        json!({"limitedResources": [{"resource": "pods", "matchContains": ["requests.cpu"]}]});
    let file = admission_file("ResourceQuota", "ResourceQuotaConfiguration", limited);
    let (_server, mut admin) =
        start(&["--allow-privileged=false", &flag("admission-control-config-file", &file)]).await;
    for (container, code) in [
        (json!({"securityContext": {"privileged": true}}), 422),
        (json!({"resources": {"requests": {"cpu": "1"}}}), 403),
        (json!({}), 201),
    ] {
        assert_eq!(admin.call("POST", PODS, &pod(&container)).await.0, code, "{container}");
    }
}

#[tokio::test]
async fn admission_that_is_not_supported_ends_the_start() {
    for plugin in [
        "AlwaysDeny",
        "EventRateLimit",
        "ImagePolicyWebhook",
        "PodNodeSelector",
        "PodTolerationRestriction",
    ] {
        let error = start_error(&[&format!("--enable-admission-plugins={plugin}")]).await;
        assert_eq!(error, format!("the admission plugin {plugin} is not supported"));
    }

    let webhook = "WebhookAdmissionConfiguration";
    let quota = "ResourceQuotaConfiguration";
    let manifests = json!({"staticManifestsDir": "/a"});
    for (plugin, kind, configuration, cause) in [
        ("MutatingAdmissionWebhook", webhook, json!({"kubeConfigFile": "/a"}), "kubeConfigFile"),
        ("MutatingAdmissionWebhook", webhook, json!({"kubeConfigFile": "a"}), "absolute file path"),
        ("ValidatingAdmissionWebhook", webhook, manifests.clone(), "staticManifestsDir"),
        (
            "ValidatingAdmissionPolicy",
            "ValidatingAdmissionPolicyConfiguration",
            manifests,
            "staticManifestsDir",
        ),
        ("ResourceQuota", quota, json!({"limitedResources": [{}]}), "resource: Required value"),
        ("ResourceQuota", quota, json!({"limited": []}), "unknown field \"limited\""),
        ("PodSecurity", quota, json!({}), "no kind"),
    ] {
        let file = admission_file(plugin, kind, configuration);
        let error = start_error(&[&flag("admission-control-config-file", &file)]).await;
        assert!(error.contains(plugin) && error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn an_event_expires_from_the_start_that_found_it_unless_it_is_written_again() {
    const EVENTS: &str = "/api/v1/namespaces/default/events";
    let directory = tempfile::tempdir().unwrap();
    let [data, copy] = ["data", "copy"].map(|name| directory.path().join(name));
    let [data_dir, copy_dir] = [&data, &copy].map(|path| format!("--data-dir={}", path.display()));
    for (names, reason, code) in [(&["updated", "old"][..], "a", 201), (&["updated"][..], "b", 200)]
    {
        let (_server, mut admin) = start(&[&data_dir]).await;
        for name in names {
            let event = json!({"metadata": {"name": name}, "involvedObject": {"namespace": "default"}, "reason": reason});
            assert_eq!(admin.call("PUT", &format!("{EVENTS}/{name}"), &event).await.0, code);
        }
    }

    // Set the time at which the second start found the stored Events to the distant past.
    let mut contents = tools::read(&data.join("objects")).unwrap();
    let key = "/registry/apiserver/installation";
    let stored = contents.entries.iter_mut().find(|entry| entry.key.as_str() == key).unwrap();
    let mut note: Value = serde_json::from_slice(&stored.value).unwrap();
    note["eventsSeen"][1] = json!(0);
    stored.value = note.to_string().into();
    std::fs::create_dir(&copy).unwrap();
    tools::import(&copy.join("objects"), &contents).unwrap();

    let (_server, mut admin) = start(&[&copy_dir]).await;
    crate::wait_until_gone(&mut admin, &format!("{EVENTS}/old")).await;
    assert_eq!(admin.get(&format!("{EVENTS}/updated")).await.0, 200);
}

#[tokio::test]
async fn without_a_reconciler_the_server_writes_no_endpoints() {
    for (reconciler, code) in [("lease", 200), ("none", 404)] {
        let flag = format!("--endpoint-reconciler-type={reconciler}");
        let (_server, mut admin) = start(&[&flag, "--advertise-address=192.0.2.1"]).await;
        assert_eq!(admin.get("/api/v1/namespaces/default/endpoints/kubernetes").await.0, code);
    }
}

#[tokio::test]
async fn the_advertised_address_must_have_the_family_of_the_first_service_range() {
    for (range, address, other) in
        [("10.0.0.0/24", "2001:db8::1", "fd00::/112"), ("fd00::/112", "192.0.2.1", "10.0.0.0/24")]
    {
        let ranges = format!("--service-cluster-ip-range={range},{other}");
        let error = start_error(&[&ranges, &format!("--advertise-address={address}")]).await;
        let expected =
            format!("service IP family {range:?} must match public address family {address:?}");
        assert!(error.contains(&expected), "{error}");
    }
    start(&["--advertise-address=2001:db8::1", "--endpoint-reconciler-type=none"]).await;
    start(&["--advertise-address=::1"]).await;
}

#[tokio::test]
async fn a_start_replaces_an_endpoint_slice_of_another_family() {
    const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
    let folder = tempfile::tempdir().unwrap();
    let data_dir = format!("--data-dir={}", folder.path().display());
    let with = |flag| ["--storage-backend=sled", data_dir.as_str(), flag];
    let (server, mut admin) = start(&with("--endpoint-reconciler-type=none")).await;
    let stale = json!({"metadata": {"name": "kubernetes"}, "addressType": "IPv6",
        "endpoints": [{"addresses": ["2001:db8::1"]}]});
    assert_eq!(admin.call("POST", SLICES, &stale).await.0, 201);
    drop(server);

    let (_server, mut admin) = start(&with("--advertise-address=192.0.2.1")).await;
    let (_, slice) = admin.get(&format!("{SLICES}/kubernetes")).await;
    assert_eq!(slice["endpoints"][0]["addresses"], json!(["192.0.2.1"]), "{slice}");
}

#[tokio::test]
async fn a_write_is_visible_during_the_pause_before_its_response() {
    let flags = ["--write-response-pause=1h", "--request-timeout=2h"];
    let (server, mut writer) = start_from(TestServer::builder().flags(flags)).await;
    let mut reader = Client::connect(server.kubeconfig()).await;
    let object = named("a");
    tokio::select! {
        biased;
        response = writer.call("POST", "/api/v1/namespaces", &object) => panic!("{response:?}"),
        _ = wait_for_code(&mut reader, "/api/v1/namespaces/a", 200) => {}
    }
    assert_eq!(reader.call("POST", "/api/v1/namespaces", &object).await.0, 409);
}

#[tokio::test]
#[ignore = "slow: waits for a request's timeout"]
async fn a_delete_that_times_out_after_marking_a_pod_still_removes_it() {
    let flags = ["--pod-deletion-pause=4s", "--disable-admission-plugins=ServiceAccount"];
    let server = TestServer::builder().controllers([""; 0]).flags(flags).start().await.unwrap();
    let mut admin = Client::connect(server.kubeconfig()).await;
    let pods = "/api/v1/namespaces/default/pods";
    let pod = json!({ "metadata": { "name": "a" }, "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    assert_eq!(admin.call("POST", pods, &pod).await.0, 201);
    assert_eq!(admin.call("DELETE", &format!("{pods}/a?timeout=2s"), &json!({})).await.0, 504);
    let mut admin = Client::connect(server.kubeconfig()).await;
    crate::wait_until_gone(&mut admin, &format!("{pods}/a")).await;
}

#[tokio::test]
async fn a_deleted_crd_stays_terminating_during_the_deletion_pause() {
    let (_server, mut admin) = start(&["--pod-deletion-pause=1s"]).await;
    let versions = [crd_version("v1", &json!({ "type": "object" }))];
    admin.create(CRDS, &crd("kites", "Kite", &versions)).await;
    wait_for_code(&mut admin, "/apis/example.com/v1/kites", 200).await;

    let path = format!("{CRDS}/kites.example.com");
    let begin = tokio::time::Instant::now();
    admin.delete(&path).await;
    crate::wait_until_gone(&mut admin, &path).await;
    assert!(begin.elapsed().as_secs() >= 1);
}

#[tokio::test]
async fn a_write_to_the_status_creates_a_missing_service() {
    let (_server, mut admin) = start(&[]).await;
    let service = json!({ "metadata": { "name": "a" }, "spec": { "ports": [{ "port": 80 }] } });
    let status = "/api/v1/namespaces/default/services/a/status";
    assert_eq!(admin.call("PUT", status, &service).await.0, 201);
}
