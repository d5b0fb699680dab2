//! Webhooks and aggregated API servers whose Service has several ready endpoints, one of them dead.

use apiserver::TestServer;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use eventually::wait_for;
use https::testing::{Mock, Seen, response};
use serde_json::{Value, json};
use tokio::net::TcpSocket;

use crate::support::{Client, SECRETS, admission_review, start, wait_for_code, webhook_entry};

const CALLS: usize = 12;

/// The Service `hook`, with a first endpoint that refuses connections and two that respond.
struct ReplicatedService {
    admin: Client,
    live: [Mock; 2],
    _dead: TcpSocket,
    _server: TestServer,
}

impl ReplicatedService {
    async fn start(respond: fn(&Seen) -> String) -> Self {
        let (server, mut admin) = start(&[]).await;
        let dead = TcpSocket::new_v4().unwrap();
        dead.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let live = [Mock::start(respond).await, Mock::start(respond).await];

        let service = json!({"metadata": {"name": "hook"}, "spec": {"ports": [{"port": 443}]}});
        admin.create("/api/v1/namespaces/default/services", &service).await;
        for (number, port) in
            [dead.local_addr().unwrap().port(), live[0].port, live[1].port].into_iter().enumerate()
        {
            // Only an EndpointSlice of type FQDN can hold a loopback address.
            let slice = json!({
                "metadata": {"name": format!("hook-{number}"), "labels": {"kubernetes.io/service-name": "hook"}},
                "addressType": "FQDN", "ports": [{"name": "", "port": port}],
                "endpoints": [{"addresses": ["127.0.0.1"], "conditions": {"ready": true}}],
            });
            let slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices";
            admin.create(slices, &slice).await;
        }
        Self { admin, live, _dead: dead, _server: server }
    }

    /// How many requests with the prefix `path` each live replica has received.
    fn received(&self, path: &str) -> [usize; 2] {
        let count = |mock: &Mock| {
            mock.seen.lock().iter().filter(|seen| seen.target().starts_with(path)).count()
        };
        self.live.each_ref().map(count)
    }
}

#[tokio::test]
async fn calls_to_a_webhook_are_spread_over_its_live_replicas() {
    let mut hook = ReplicatedService::start(|seen| {
        let review: Value = serde_json::from_str(&seen.body).unwrap();
        let review = admission_review(&json!({"uid": review["request"]["uid"], "allowed": true}));
        response("200 OK", &review.to_string())
    })
    .await;
    let certificates = hook.live.each_ref().map(|mock| mock.certificate.as_str()).concat();
    let client_config = json!({"service": {"namespace": "default", "name": "hook"}, "caBundle": STANDARD.encode(certificates)});
    let rule = json!({"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"]});
    let webhook = webhook_entry(json!({"clientConfig": client_config, "rules": [rule]}));
    let path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    hook.admin.create(path, &json!({"metadata": {"name": "a"}, "webhooks": [webhook]})).await;

    let secret = json!({"metadata": {"generateName": "a"}});
    let calls = async || {
        hook.admin.create(SECRETS, &secret).await;
        hook.received("/")
    };
    wait_for("the first call of the webhook").until_async(calls, |calls| *calls != [0, 0]).await;
    for _ in 1..CALLS {
        hook.admin.create(SECRETS, &secret).await;
    }
    let [first, second] = hook.received("/");
    assert!(first > 0 && second > 0 && first + second == CALLS, "{first} and {second}");
}

#[tokio::test]
async fn an_aggregated_server_is_available_and_called_while_one_replica_is_dead() {
    let mut hook =
        ReplicatedService::start(|_| response("200 OK\r\nAccess-Control-Allow-Origin: *", "{}"))
            .await;
    let spec = json!({"group": "a.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
        "insecureSkipTLSVerify": true, "service": {"namespace": "default", "name": "hook"}});
    let api_service = json!({"metadata": {"name": "v1.a.example.com"}, "spec": spec});
    hook.admin.create("/apis/apiregistration.k8s.io/v1/apiservices", &api_service).await;
    wait_for_code(&mut hook.admin, "/apis/a.example.com/v1", 200).await;

    let path = "/apis/a.example.com/v1/things/a";
    for _ in 0..CALLS {
        assert_eq!(hook.admin.get(path).await.0, 200);
    }
    let [first, second] = hook.received(path);
    assert!(first > 0 && second > 0 && first + second == CALLS, "{first} and {second}");
    let response = hook.admin.send("GET", path, &Value::Null).await;
    assert!(!response.headers().contains_key("access-control-allow-origin"));
}
