//! An object that a controller cannot write blocks no other object, and no start.

use eventually::wait_for;
use serde_json::{Value, json};
use storage::sled::tools;

use crate::support::{
    CONFIG_MAPS, CRDS, Client, DEFAULT, SERVICES, crd_version, named, on_disk, start_from,
    wait_for_code, wait_until_gone,
};

const CLUSTER_ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/clusterroles";

/// Makes the value of a key unreadable in the data directory of a stopped server.
pub(crate) fn damage(directory: &tempfile::TempDir, end_of_key: &str) {
    replace_value(directory, end_of_key, |_| "damaged".to_owned());
}

/// Changes an object in the data directory of a stopped server. It may exceed the size limit of a
/// request, as an object that was imported or stored by an earlier version may.
fn edit_stored(directory: &tempfile::TempDir, end_of_key: &str, edit: impl FnOnce(&mut Value)) {
    replace_value(directory, end_of_key, |stored| {
        let mut object = serde_json::from_slice(stored).unwrap();
        edit(&mut object);
        String::from_utf8(codec::json::to_vec(&object)).unwrap()
    });
}

fn replace_value(
    directory: &tempfile::TempDir,
    end_of_key: &str,
    replace: impl FnOnce(&[u8]) -> String,
) {
    let objects = directory.path().join("objects");
    let mut contents = tools::read(&objects).unwrap();
    let entry = contents.entries.iter_mut().find(|entry| entry.key.as_str().ends_with(end_of_key));
    let entry = entry.unwrap();
    entry.value = replace(&entry.value).into();
    std::fs::remove_dir_all(&objects).unwrap();
    tools::import(&objects, &contents).unwrap();
}

fn crd(plural: &str, categories: usize, description: &str) -> Value {
    let categories: Vec<_> = (0..categories).map(|number| format!("c{number:062}")).collect();
    let schema = json!({"type": "object", "description": description});
    json!({"metadata": {"name": format!("{plural}.example.com")}, "spec": {
        "group": "example.com", "scope": "Cluster",
        "names": {"plural": plural, "kind": format!("K{plural}"), "categories": categories},
        "versions": [crd_version("v1", &schema)]}})
}

#[tokio::test]
#[ignore = "slow: writes CRDs at the size limit"]
async fn a_crd_whose_status_is_too_large_blocks_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    assert_eq!(admin.call("POST", CRDS, &crd("larges", 1, "")).await.0, 201);
    drop(server);
    // Each `<` is stored as six bytes. Copying the names to `status.acceptedNames` then takes the
    // CRD beyond the size limit.
    let large = crd("larges", 10_000, &"<".repeat(1_200_000));
    edit_stored(&directory, "/larges.example.com", |stored| {
        stored["spec"]["versions"] = large["spec"]["versions"].clone();
        stored["spec"]["names"]["categories"] = large["spec"]["names"]["categories"].clone();
        stored["status"]["conditions"] = Value::Null;
    });

    let (server, mut admin) = start_from(on_disk(&directory)).await;
    assert_eq!(admin.call("POST", CRDS, &crd("smalls", 1, "")).await.0, 201);
    wait_for_code(&mut admin, "/apis/example.com/v1/smalls", 200).await;
    assert_eq!(admin.get("/apis/example.com/v1/larges").await.0, 404);
    drop(server);

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    assert_eq!(admin.get("/apis/example.com/v1/smalls").await.0, 200);
    let large = format!("{CRDS}/larges.example.com");
    assert_eq!(admin.call("DELETE", &large, &Value::Null).await.0, 200);
    wait_until_gone(&mut admin, &large).await;
}

#[tokio::test]
async fn a_cluster_role_that_aggregates_too_much_blocks_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    let part = |name: &str, of: &str, verb: String| {
        json!({"metadata": {"name": name, "labels": {"of": of}},
            "rules": [{"verbs": [verb], "nonResourceURLs": [format!("/{name}")]}]})
    };
    let whole = |name: &str| {
        json!({"metadata": {"name": name},
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": {"of": name}}]}})
    };
    let long = || "<".repeat(800_000);
    for role in [part("one", "a-large", long()), part("two", "a-large", long()), whole("a-large")] {
        assert_eq!(admin.call("POST", CLUSTER_ROLES, &role).await.0, 201);
    }
    drop(server);

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    for role in [part("three", "small", "get".to_owned()), whole("small")] {
        assert_eq!(admin.call("POST", CLUSTER_ROLES, &role).await.0, 201);
    }
    let role = async || admin.get(&format!("{CLUSTER_ROLES}/small")).await.1;
    wait_for("the aggregated rule").until_async(role, |role| !role["rules"][0].is_null()).await;
}

#[tokio::test]
async fn a_service_at_the_address_of_the_service_kubernetes_does_not_end_the_start() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    let own = format!("{SERVICES}/kubernetes");
    let address = admin.get(&own).await.1["spec"]["clusterIP"].take();
    admin.call("DELETE", &own, &Value::Null).await;
    let other = json!({"metadata": {"name": "other"}, "spec": {"clusterIP": address, "ports": [{"port": 1}]}});
    assert_eq!(admin.call("POST", SERVICES, &other).await.0, 201);
    drop(server);

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    assert_eq!(admin.get(&format!("{SERVICES}/other")).await.0, 200);
}

/// Creates a quota, and waits for its status.
async fn enforce_quota(admin: &mut Client, hard: Value) {
    let quotas = format!("{DEFAULT}/resourcequotas");
    let quota = json!({"metadata": {"name": "b"}, "spec": {"hard": hard}});
    assert_eq!(admin.call("POST", &quotas, &quota).await.0, 201);
    let quota = async || admin.get(&format!("{quotas}/b")).await.1;
    wait_for("the quota's usage")
        .until_async(quota, |quota| !quota["status"]["used"].is_null())
        .await;
}

#[tokio::test]
async fn a_quota_whose_status_is_too_large_blocks_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    assert_eq!(admin.call("POST", &format!("{DEFAULT}/resourcequotas"), &named("a")).await.0, 201);
    drop(server);
    let domain = vec!["a".repeat(60); 3].join(".");
    let hard: Value =
        (0..12_000).map(|number| (format!("requests.{domain}/r{number:062}"), "1")).collect();
    edit_stored(&directory, "/resourcequotas/default/a", |quota| quota["spec"]["hard"] = hard);

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    enforce_quota(&mut admin, json!({"secrets": "0"})).await;
    assert_eq!(admin.get(&format!("{DEFAULT}/resourcequotas/a")).await.1["status"], json!({}));
    let secret = named("a");
    assert_eq!(admin.call("POST", &format!("{DEFAULT}/secrets"), &secret).await.0, 403);
}

#[tokio::test]
async fn writes_that_time_out_leak_no_quota_and_share_no_node_port() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    enforce_quota(&mut admin, json!({"services.nodeports": "1000"})).await;
    let services = format!("{DEFAULT}/services");
    for round in 0..60 {
        let service = json!({"metadata": {"generateName": "s"},
            "spec": {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30_000 + round}]}});
        let hasty = format!("{services}?timeout={}us", 500 * (round + 1));
        drop(Client::connect(server.kubeconfig()).await.try_send("POST", &hasty, &service).await);
        admin.call("POST", &services, &service).await;
    }
    // This waits for the locks of the abandoned writes.
    let last =
        json!({"metadata": {"name": "s"}, "spec": {"type": "NodePort", "ports": [{"port": 80}]}});
    assert_eq!(admin.call("POST", &services, &last).await.0, 201);
    let (_, stored) = admin.get(&format!("{services}?fieldSelector=spec.type=NodePort")).await;
    assert_eq!(stored["items"].as_array().unwrap().len(), 61);
    let (_, quota) = admin.get(&format!("{DEFAULT}/resourcequotas/b")).await;
    assert_eq!(quota["status"]["used"]["services.nodeports"], "61");
}

#[tokio::test]
async fn an_owner_that_cannot_be_read_keeps_its_dependents() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    let owned = |name: &str, owner: &str, uid: &Value| {
        let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": uid});
        json!({"metadata": {"name": name, "ownerReferences": [owner]}})
    };
    let (_, owner) = admin.call("POST", CONFIG_MAPS, &named("owner")).await;
    let dependent = owned("dependent", "owner", &owner["metadata"]["uid"]);
    assert_eq!(admin.call("POST", CONFIG_MAPS, &dependent).await.0, 201);
    drop(server);
    damage(&directory, "/default/owner");

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    // Each round lets the collector finish what it began before.
    for _ in 0..3 {
        let garbage = owned("garbage", "missing", &json!("1"));
        assert_eq!(admin.call("POST", CONFIG_MAPS, &garbage).await.0, 201);
        wait_until_gone(&mut admin, &format!("{CONFIG_MAPS}/garbage")).await;
    }
    assert_eq!(admin.get(&format!("{CONFIG_MAPS}/dependent")).await.0, 200);
}

#[tokio::test]
async fn a_damaged_object_fails_its_get_and_update_but_can_be_listed_and_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let (server, mut admin) = start_from(on_disk(&directory)).await;
    assert_eq!(admin.call("POST", CONFIG_MAPS, &named("a")).await.0, 201);
    drop(server);
    damage(&directory, "/configmaps/default/a");

    let (_server, mut admin) = start_from(on_disk(&directory)).await;
    let path = format!("{CONFIG_MAPS}/a");
    for query in ["", "?resourceVersion=0"] {
        let (code, status) = admin.get(&format!("{path}{query}")).await;
        assert_eq!(code, 500, "{status}");
        assert!(status["message"].as_str().unwrap().ends_with("/default/a is damaged"), "{status}");
    }
    assert_eq!(admin.call("PUT", &path, &named("a")).await.0, 500);
    assert_eq!(admin.get(CONFIG_MAPS).await.0, 200);
    assert_eq!(admin.call("DELETE", &path, &json!({})).await.0, 200);
    assert_eq!(admin.get(&path).await.0, 404);
}
