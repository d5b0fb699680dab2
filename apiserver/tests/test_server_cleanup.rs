//! Twenty test servers leave nothing behind. The test has a process of its own, because it counts
//! the process's threads and file descriptors, and lowers the limit on open files.

#![cfg(target_os = "linux")]
#![expect(clippy::unwrap_used, reason = "all of this is tests")]

#[path = "test_server/support/client.rs"]
mod client;

use std::time::Duration;

use apiserver::TestServer;
use client::Client;
use eventually::wait_for;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use http_body_util::BodyExt as _;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};

const SERVERS: usize = 20;

fn threads_and_descriptors() -> [usize; 2] {
    ["/proc/self/task", "/proc/self/fd"].map(|path| std::fs::read_dir(path).unwrap().count())
}

/// Calls a webhook, which starts the threads for webhook calls. The call fails, because the server
/// does not trust the webhook's certificate.
async fn call_a_webhook(server: &TestServer) {
    let mut admin = Client::connect(server.kubeconfig()).await;
    let configuration = json!({ "metadata": { "name": "a" }, "webhooks": [{
        "name": "a.example.com", "clientConfig": { "url": server.url() },
        "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "rules": [{ "operations": ["*"], "apiGroups": [""], "apiVersions": ["*"], "resources": ["secrets"] }],
    }]});
    let path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    assert_eq!(admin.call("POST", path, &configuration).await.0, 201);
    let secret = json!({ "metadata": { "name": "a" } });
    let (_, status) = admin.call("POST", "/api/v1/namespaces/default/secrets", &secret).await;
    assert!(status["message"].as_str().unwrap().contains("x509"), "{status}");
}

#[tokio::test]
async fn twenty_servers_run_at_once_and_leave_no_thread_port_or_file() {
    let directory = tempfile::tempdir().unwrap();
    std::env::set_current_dir(&directory).unwrap();
    // This limit is too low for the servers, unless they raise it.
    let limit = Rlimit { current: Some(64), ..getrlimit(Resource::Nofile) };
    setrlimit(Resource::Nofile, limit).unwrap();
    let before = threads_and_descriptors();

    let servers = join_all((0..SERVERS).map(|_| TestServer::start())).await;
    let servers: Vec<_> = servers.into_iter().map(Result::unwrap).collect();
    let mut watches = Vec::new();
    for server in &servers {
        let mut admin = Client::connect(server.kubeconfig()).await;
        let namespace = json!({ "metadata": { "name": "same-everywhere" } });
        assert_eq!(admin.call("POST", "/api/v1/namespaces", &namespace).await.0, 201);
        assert_eq!(admin.get("/readyz").await.0, 200);
        watches.push(admin.send("GET", "/api/v1/namespaces?watch=true", &Value::Null).await);
    }
    call_a_webhook(&servers[0]).await;
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 0);
    let addresses: Vec<_> =
        servers.iter().map(|server| server.url().replace("https://", "")).collect();
    drop(servers);
    // A server whose start is abandoned stops too.
    drop(TestServer::start().now_or_never());

    for address in addresses {
        assert!(std::net::TcpStream::connect(&address).is_err(), "{address} is open");
    }
    for watch in watches {
        drop(watch.into_body().collect().await);
    }
    // The client's sockets close in tasks, and the kernel lists a joined thread a moment longer.
    wait_for(&format!("the threads and descriptors {before:?}"))
        .within(Duration::from_secs(30))
        .until_async(async || threads_and_descriptors(), |now| *now == before)
        .await;
}
