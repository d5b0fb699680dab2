//! A deletion that takes several writes is never left half done, and protected objects stay.

use apiserver::TestServer;
use eventually::wait_for;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{Client, PODS, SERVICES, start, start_from};

/// Each round ends its request a little later, so that some end between two writes.
const ROUNDS: u32 = 40;

/// Starts a server that stores on disk, so that writes take time. It runs no controllers, which
/// could finish a half-done deletion.
async fn start_on_disk() -> (TestServer, Client, TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let flags =
        ["--disable-admission-plugins=ServiceAccount", "--storage-backend=sled", "--data-dir"];
    let builder = TestServer::builder().controllers([""; 0]).flags(flags).flag(directory.path());
    let (server, admin) = start_from(builder).await;
    (server, admin, directory)
}

async fn create_pod(admin: &mut Client, name: &str, round: u32) {
    let pod = json!({"metadata": {"name": name, "labels": {"round": round.to_string()}},
        "spec": {"containers": [{"name": "c", "image": "i"}]}});
    assert_eq!(admin.call("POST", PODS, &pod).await.0, 201);
}

/// Sends a request that times out early. `path` ends in `?` or `&`.
async fn abandon(server: &TestServer, round: u32, method: &str, path: &str, body: &Value) {
    let hasty = format!("{path}timeout={}us", 400 * (round + 1));
    drop(Client::connect(server.kubeconfig()).await.try_send(method, &hasty, body).await);
}

async fn items(admin: &mut Client, path: &str) -> Vec<Value> {
    serde_json::from_value(admin.get(path).await.1["items"].take()).unwrap()
}

/// Waits until `unfinished` finds nothing.
async fn settle(unfinished: impl AsyncFnMut() -> Vec<Value>) {
    wait_for("nothing to be left half done").until_async(unfinished, Vec::is_empty).await;
}

fn names(objects: &[Value], is_wanted: impl Fn(&Value) -> bool) -> Vec<Value> {
    objects
        .iter()
        .filter(|object| is_wanted(object))
        .map(|object| object["metadata"]["name"].clone())
        .collect()
}

fn is_marked(pod: &Value) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
        || pod["status"]["conditions"].to_string().contains("DisruptionTarget")
}

#[tokio::test]
async fn an_abandoned_deletecollection_leaves_no_pod_marked() {
    let (server, mut admin, _directory) = start_on_disk().await;
    for round in 0..ROUNDS {
        for number in 0..3 {
            create_pod(&mut admin, &format!("p{round}-{number}"), round).await;
        }
        let selected = format!("{PODS}?labelSelector=round={round}&");
        abandon(&server, round, "DELETE", &selected, &Value::Null).await;
    }
    settle(async || names(&items(&mut admin, PODS).await, is_marked)).await;
}

#[tokio::test]
async fn an_abandoned_eviction_removes_each_pod_that_it_marked_or_charged_for() {
    const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
    let (server, mut admin, _directory) = start_on_disk().await;
    let budget = json!({"metadata": {"name": "a"}, "spec": {"minAvailable": 0, "selector": {}}});
    let (_, mut budget) = admin.call("POST", BUDGETS, &budget).await;
    budget["status"] = json!({"observedGeneration": 1, "disruptionsAllowed": ROUNDS});
    assert_eq!(admin.call("PUT", &format!("{BUDGETS}/a/status"), &budget).await.0, 200);

    for round in 0..ROUNDS {
        let name = format!("p{round}");
        create_pod(&mut admin, &name, round).await;
        let (_, mut pod) = admin.get(&format!("{PODS}/{name}")).await;
        pod["status"] =
            json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        assert_eq!(admin.call("PUT", &format!("{PODS}/{name}/status"), &pod).await.0, 200);
        let eviction = json!({"metadata": {"name": name}});
        abandon(&server, round, "POST", &format!("{PODS}/{name}/eviction?"), &eviction).await;
    }

    settle(async || {
        let charged = admin.get(&format!("{BUDGETS}/a")).await.1["status"]["disruptedPods"].take();
        let is_charged =
            |pod: &Value| !charged[pod["metadata"]["name"].as_str().unwrap()].is_null();
        names(&items(&mut admin, PODS).await, |pod| is_marked(pod) || is_charged(pod))
    })
    .await;
}

#[tokio::test]
async fn an_abandoned_removal_of_the_last_finalizer_frees_the_address_of_a_service() {
    let (server, mut admin, _directory) = start_on_disk().await;
    for round in 0..ROUNDS {
        let service = json!({"metadata": {"name": format!("s{round}"), "finalizers": ["a.b/c"]},
            "spec": {"ports": [{"port": 80}]}});
        assert_eq!(admin.call("POST", SERVICES, &service).await.0, 201);
        let path = format!("{SERVICES}/s{round}");
        assert_eq!(admin.call("DELETE", &path, &Value::Null).await.0, 200);
        let (_, mut released) = admin.get(&path).await;
        released["metadata"]["finalizers"] = json!([]);
        abandon(&server, round, "PUT", &format!("{path}?"), &released).await;
    }
    settle(async || {
        let services = names(&items(&mut admin, SERVICES).await, |_| true);
        let addresses = items(&mut admin, "/apis/networking.k8s.io/v1/ipaddresses").await;
        names(&addresses, |address| !services.contains(&address["spec"]["parentRef"]["name"]))
    })
    .await;
}

#[tokio::test]
async fn without_plugins_the_system_priority_classes_stay_but_no_namespace_does() {
    const CLASSES: &str = "/apis/scheduling.k8s.io/v1/priorityclasses";
    let (_server, mut admin) =
        start(&["--disable-admission-plugins=NamespaceLifecycle,Priority"]).await;
    let (code, status) =
        admin.call("DELETE", &format!("{CLASSES}/system-node-critical"), &Value::Null).await;
    let message = "priorityclasses.scheduling.k8s.io \"system-node-critical\" is forbidden: \
        this is a system priority class and cannot be deleted";
    assert_eq!((code, &status["message"]), (403, &json!(message)));
    assert_eq!(admin.call("DELETE", CLASSES, &Value::Null).await.0, 200);
    assert_eq!(items(&mut admin, CLASSES).await.len(), 2);
    assert_eq!(admin.call("DELETE", "/api/v1/namespaces/kube-public", &Value::Null).await.0, 200);
}
