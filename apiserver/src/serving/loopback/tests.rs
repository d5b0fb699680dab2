//! These tests block something that ordinary requests need, and expect that a webhook behind the
//! Service `default/kubernetes` is still called.

use std::sync::mpsc;
use std::time::Duration;

use api::selector::Selector;
use bytes::Bytes;
use https::testing::{Mock, response};
use https::webhook::{CallError, Webhook};
use serde_json::{Value, json};
use system::shutdown::Shutdown;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use crate::serving::holds::HeldRequests;
use crate::serving::testing::{request, send, start, succeed};
use crate::start::Ready;

const API_SERVICES: &str = "/apis/apiregistration.k8s.io/v1/apiservices";
const API_SERVICE: &str = "v1.a.example.com";
const REVIEWS: &str = "/apis/a.example.com/v1/reviews";
const TIMEOUT: Duration = Duration::from_secs(20);

/// A server on one thread, and its aggregated server on another.
struct Servers {
    ready: Ready,
    runtime: Runtime,
    _aggregated: (Mock, Runtime),
}

impl Servers {
    fn start(flags: &str) -> Self {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).enable_all();
        let runtime = builder.build().unwrap();
        let theirs = builder.build().unwrap();
        let mock = theirs.block_on(Mock::start(|_| response("200 OK", "{}")));
        let ready = runtime.block_on(start(flags, Shutdown::default()));
        runtime.block_on(async { timeout(TIMEOUT, aggregate(&ready, mock.port)).await.unwrap() });
        Self { ready, runtime, _aggregated: (mock, theirs) }
    }

    fn code_for_client(&self, method: &str, path: &str, body: &Value) -> u16 {
        let sending = send(&self.ready, request("admin", method, path, body));
        self.runtime.block_on(sending).status().as_u16()
    }

    fn call_webhook(&self, path: &str) -> Result<Bytes, CallError> {
        let service = json!({"namespace": "default", "name": "kubernetes", "path": path});
        let webhook = Webhook::new(
            &json!({ "service": service }),
            TIMEOUT,
            &https::webhook::CredentialsByHost::default(),
        )
        .unwrap();
        let large_review = json!({"text": "a".repeat(200_000)}).to_string();
        let call = webhook.call(&*self.ready.server.registry.catalog, large_review.into());
        self.runtime.block_on(call)
    }

    fn assert_webhook_is_called(&self) {
        assert_eq!(self.call_webhook(REVIEWS).unwrap(), "{}");
        // This subresource makes the request long-running.
        assert_eq!(self.call_webhook(&format!("{REVIEWS}/a/proxy")).unwrap(), "{}");
        // `proxy` refuses loopback addresses, so it cannot reach the mock. It is enough that the
        // call gets as far as looking up the Service's endpoints.
        let proxied = self.call_webhook("/api/v1/namespaces/default/services/none/proxy");
        assert_eq!(proxied.unwrap_err().to_string(), "no endpoints available for service \"none\"");
    }

    /// Stops the controllers and the streams, as shutdown does while it waits for running writes.
    fn stop_controllers(&self) {
        self.ready.server.stop.cancel();
    }

    /// Blocks the server's thread during `check`.
    fn block_thread(&self, check: impl FnOnce()) {
        let (blocks, is_blocked) = mpsc::channel();
        let (release, released) = mpsc::channel();
        self.runtime.spawn(async move {
            blocks.send(()).unwrap();
            released.recv_timeout(2 * TIMEOUT)
        });
        is_blocked.recv().unwrap();
        check();
        assert!(release.send(()).is_ok(), "the check waited for the blocked thread");
    }
}

/// Registers the aggregated server, and sends it a client's request. That request leaves an idle
/// connection to the aggregated server.
async fn aggregate(ready: &Ready, port: u16) {
    let service = json!({"metadata": {"name": "hook"},
        "spec": {"type": "ExternalName", "externalName": "localhost"}});
    succeed(ready, request("admin", "POST", "/api/v1/namespaces/default/services", &service)).await;
    let api_service = json!({"metadata": {"name": API_SERVICE}, "spec": {
        "group": "a.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
        "insecureSkipTLSVerify": true,
        "service": {"namespace": "default", "name": "hook", "port": port}}});
    succeed(ready, request("admin", "POST", API_SERVICES, &api_service)).await;
    while stored_api_service(ready).await["status"]["conditions"][0]["status"] != "True" {
        sleep(Duration::from_millis(10)).await;
    }
    succeed(ready, request("admin", "GET", REVIEWS, &Value::Null)).await;
}

async fn stored_api_service(ready: &Ready) -> Value {
    let get = request("admin", "GET", &format!("{API_SERVICES}/{API_SERVICE}"), &Value::Null);
    serde_json::from_slice(&succeed(ready, get).await).unwrap()
}

#[test]
fn a_call_does_not_wait_for_a_busy_thread() {
    let servers = Servers::start("");
    servers.block_thread(|| servers.assert_webhook_is_called());
}

#[test]
fn the_availability_check_does_not_wait_for_a_busy_thread() {
    let servers = Servers::start("");
    let server = &servers.ready.server;
    let listing = server.aggregator.listing();
    let remote = listing.remote(API_SERVICE).unwrap();
    servers.block_thread(|| {
        remote.forget();
        assert_eq!(servers.runtime.block_on(remote.check(&*server.registry.catalog)), Ok(()));
    });
}

#[test]
fn a_call_does_not_wait_for_a_rule_change() {
    let servers = Servers::start("");
    servers.stop_controllers();
    let role = json!({"metadata": {"generateName": "role"}});
    let roles = "/apis/rbac.authorization.k8s.io/v1/clusterroles";
    assert!((0..100).any(|_| servers.code_for_client("POST", roles, &role) == 429));
    servers.assert_webhook_is_called();
}

#[test]
fn shutdown_does_not_end_a_call() {
    let servers = Servers::start("");
    servers.stop_controllers();
    servers.assert_webhook_is_called();
}

#[test]
fn a_call_does_not_wait_for_the_check_of_a_changed_api_service() {
    let servers = Servers::start("");
    servers.stop_controllers();
    let mut changed = servers.runtime.block_on(stored_api_service(&servers.ready));
    changed["spec"]["versionPriority"] = json!(2);
    let path = format!("{API_SERVICES}/{API_SERVICE}");
    assert_eq!(servers.code_for_client("PUT", &path, &changed), 200);
    servers.assert_webhook_is_called();

    servers.ready.server.aggregator.set(&[changed]);
    assert_eq!(servers.code_for_client("GET", REVIEWS, &Value::Null), 503);
    servers.assert_webhook_is_called();
}

#[test]
fn an_unchecked_server_that_is_stored_as_unavailable_is_not_called() {
    let servers = Servers::start("");
    let mut changed = servers.runtime.block_on(stored_api_service(&servers.ready));
    changed["spec"]["versionPriority"] = json!(2);
    for (status, is_called) in [("True", true), ("False", false), ("Unknown", false)] {
        changed["status"]["conditions"][0]["status"] = json!(status);
        let remote = servers.ready.server.aggregator.remote_for_webhook(&changed);
        assert_eq!(remote.is_some(), is_called, "{status}");
    }
}

#[test]
fn an_audited_call_does_not_wait_for_a_cpu_permit() {
    let directory = tempfile::tempdir().unwrap();
    let policy = json!({"apiVersion": "audit.k8s.io/v1", "kind": "Policy",
        "rules": [{"level": "RequestResponse"}]});
    std::fs::write(directory.path().join("policy"), policy.to_string()).unwrap();
    let path = directory.path().display();
    let servers =
        Servers::start(&format!("--audit-policy-file={path}/policy --audit-log-path={path}/log"));
    let _permits = servers.ready.server.cpu.take_all_permits();
    servers.assert_webhook_is_called();
}

#[test]
fn an_unapplied_manifest_rejects_a_client_but_not_a_call() {
    let servers = Servers::start("");
    let all_writes = HeldRequests::Writes {
        namespace: String::new(),
        rule: json!({"operations": ["*"], "apiGroups": ["*"], "resources": ["*/*"]}),
        name_selector: Selector::default(),
    };
    let kind = "ValidatingAdmissionPolicy".to_owned();
    servers.ready.server.rules.holds.replace(vec![(all_writes, kind)]);
    assert_eq!(servers.code_for_client("POST", REVIEWS, &json!({})), 429);
    servers.assert_webhook_is_called();
}
