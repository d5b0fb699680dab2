//! Tests of flags, most of which set a delay or a default. Flags that need a client connection are
//! tested in `tests/test_server/flags.rs`.

use std::net::TcpListener;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::{CONFIG_MAPS, PODS, PausedServer, file, flag, pod, sample, text};

#[tokio::test(start_paused = true)]
async fn a_request_lasts_as_long_as_its_flag_says() {
    let silent_kubelet = TcpListener::bind("127.0.0.1:0").unwrap();
    let client = rcgen::generate_simple_self_signed(["client".to_owned()]).unwrap();
    let certificate = file(&client.cert.pem());
    let key = file(&client.signing_key.serialize_pem());
    let server = PausedServer::start(&[
        "--min-request-timeout=70",
        "--pod-deletion-pause=4s",
        "--kubelet-timeout=7s",
        &format!("--kubelet-port={}", silent_kubelet.local_addr().unwrap().port()),
        "--kubelet-preferred-address-types=ExternalIP",
        &flag("kubelet-client-certificate", &certificate),
        &flag("kubelet-client-key", &key),
        "--disable-admission-plugins=ServiceAccount",
    ])
    .await;
    for (node, kind) in [("external", "ExternalIP"), ("internal", "InternalIP")] {
        let status = json!({"addresses": [{"type": kind, "address": "127.0.0.1"}]});
        server
            .create("/api/v1/nodes", &json!({"metadata": {"name": node}, "status": status}))
            .await;
        server.create(PODS, &pod(node, node)).await;
    }
    server.create(PODS, &pod("unscheduled", "")).await;

    for (method, path, seconds, part) in [
        ("GET", format!("{CONFIG_MAPS}?watch=1&allowWatchBookmarks=1"), 70..=140, "BOOKMARK"),
        ("DELETE", format!("{PODS}/unscheduled"), 4..=4, "deletionTimestamp"),
        ("GET", format!("{PODS}/external/log"), 7..=7, "timeout"),
        ("GET", format!("{PODS}/internal/log"), 0..=0, "no preferred addresses found"),
    ] {
        let start = Instant::now();
        let response = text(server.send("admin", method, &path, &Value::Null).await).await;
        let took = start.elapsed().as_secs();
        assert!(seconds.contains(&took) && response.contains(part), "{path}, {took}s: {response}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_listed_plugin_runs_and_it_adds_the_tolerations_of_its_flags() {
    let server = PausedServer::start(&[
        "--admission-control=DefaultTolerationSeconds",
        "--default-not-ready-toleration-seconds=11",
        "--default-unreachable-toleration-seconds=22",
    ])
    .await;

    // NamespaceLifecycle would refuse this namespace.
    let created = server.create("/api/v1/namespaces/missing/pods", &pod("a", "")).await;
    let tolerations = created["spec"]["tolerations"].as_array().unwrap().iter();
    assert_eq!(
        Value::from_iter(tolerations.map(|it| json!([it["key"], it["tolerationSeconds"]]))),
        json!([["node.kubernetes.io/not-ready", 11], ["node.kubernetes.io/unreachable", 22]])
    );
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_waits_for_its_delay_and_then_ends_watches_one_after_the_other() {
    let flags = ["--shutdown-delay-duration=9s", "--shutdown-watch-termination-grace-period=5s"];
    let server = PausedServer::start(&flags).await;
    let start = Instant::now();
    let watches = join_all((0..3).map(|_| async {
        let path = format!("{CONFIG_MAPS}?watch=1");
        text(server.send("admin", "GET", &path, &Value::Null).await).await;
        start.elapsed().as_millis()
    }));

    server.shutdown.initiated.cancel();
    let (mut ends, ()) = tokio::join!(watches, server.ready.server.draining.lead());

    // The server ends at least 200 watches per second, so these three end 5 ms apart.
    ends.sort_unstable();
    assert_eq!(ends, [9000, 9005, 9010]);
}

#[tokio::test(start_paused = true)]
async fn the_compatibility_version_turns_on_a_gate_that_needs_it() {
    let flags = ["--emulated-version=1.37", "--min-compatibility-version=1.37"];
    let metrics = PausedServer::start(&flags).await.metrics().await;
    let gate = "\"DRAFractionalCapacityRange\"";
    assert_eq!(sample(&metrics, "kubernetes_feature_enabled", &[gate]), Some(1.0));
}

/// Runs only on Linux, because other systems have only one IPv4 loopback address.
#[cfg(target_os = "linux")]
#[tokio::test(start_paused = true)]
async fn the_server_listens_on_its_bind_address() {
    let server = PausedServer::start(&["--bind-address=127.0.0.2"]).await;
    let port = server.url.rsplit(':').next().unwrap();
    let taken = TcpListener::bind(format!("127.0.0.2:{port}")).unwrap_err();
    assert_eq!(taken.kind(), std::io::ErrorKind::AddrInUse);
    assert_eq!(server.url, format!("https://127.0.0.2:{port}"));
}
