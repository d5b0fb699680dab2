//! Which target the server asks the proxy in `HTTPS_PROXY` to connect to, when it cannot reach a
//! Service directly.

use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use e2e::server::{Backend, Server};
use serde_json::{Value, json};

use crate::support::{Requests as _, json_call, launch, webhook_entry};

/// Starts a proxy that only records the target of each request and then closes the connection.
/// Returns its URL and a receiver of the targets.
fn proxy() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (sender, targets) = sync_channel(16);
    std::thread::spawn(move || {
        listener.incoming().flatten().try_for_each(|client| {
            let line = BufReader::new(&client).lines().next()?.ok()?;
            sender.send(line.split(' ').nth(1)?.to_owned()).ok()
        })
    });
    (url, targets)
}

fn post(server: &Server, path: &str, object: Value, code: u16) -> String {
    let (status, body) = server.text(&json_call("POST", path, object));
    assert_eq!(status, code, "{body}");
    body
}

#[test]
fn the_proxy_is_asked_for_the_same_target_as_by_kube_apiserver() {
    // The local port of a client connection refuses connections, and no other test can take it.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let port = taken.local_addr().unwrap().port();
    let endpoint = format!("0.0.0.0:{port}");
    let name = "a.default.svc:443";
    let ip = "10.0.0.7:443";
    let endpoint = endpoint.as_str();
    for (flag, missing, webhook, aggregated) in [
        ("--enable-aggregator-routing=false", None, ip, ip),
        ("--enable-aggregator-routing=true", None, endpoint, endpoint),
        ("--feature-gates=WebhookRoundTripLoadBalancing=false", Some(name), name, ip),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (url, asked) = proxy();
        let launch = launch(folder.path(), Backend::Memory)
            .flag(flag)
            .variable("HTTPS_PROXY", url)
            .variable("NO_PROXY", "localhost");
        let server = launch.start().unwrap();

        let create = |path: &str, object: Value| post(&server, path, object, 201);
        let metadata = json!({"name": "a", "labels": {"kubernetes.io/service-name": "a"}});
        let review = |error: &str, target: Option<&str>| {
            let body = post(
                &server,
                "/api/v1/namespaces/default/secrets",
                json!({"metadata": metadata}),
                500,
            );
            assert!(body.contains(error), "{flag}: {body}");
            assert_eq!(asked.try_recv().ok().as_deref(), target, "{flag}");
        };

        let service = json!({"namespace": "default", "name": "a"});
        create(
            "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
            json!({"metadata": metadata, "webhooks": [webhook_entry(json!({"name": "a.b.c",
                "clientConfig": {"service": service},
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"],
                    "resources": ["secrets"]}]}))]}),
        );
        review("not found", missing);

        // Only an EndpointSlice of type FQDN accepts 0.0.0.0. That address is local, but unlike a
        // loopback address it is not exempt from the proxy.
        create(
            "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices",
            json!({"metadata": metadata, "addressType": "FQDN", "ports": [{"port": port}],
                "endpoints": [{"addresses": ["0.0.0.0"]}]}),
        );
        let spec = json!({"clusterIP": "10.0.0.7", "ports": [{"port": 443}]});
        create("/api/v1/namespaces/default/services", json!({"metadata": metadata, "spec": spec}));
        review("dial tcp 0.0.0.0:", Some(webhook));

        create(
            "/apis/apiregistration.k8s.io/v1/apiservices",
            json!({"metadata": {"name": "v1.b.c"}, "spec": {"group": "b.c", "version": "v1",
                "service": service, "groupPriorityMinimum": 1, "versionPriority": 1}}),
        );
        assert_eq!(asked.recv_timeout(Duration::from_secs(30)).unwrap(), aggregated, "{flag}");
    }
}
