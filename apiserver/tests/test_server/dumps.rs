//! Manifests that are the output of `kubectl get -o yaml`.

use std::collections::BTreeMap;

use apiserver::{TestServer, TestServerBuilder};
use serde_json::{Value, json};

use crate::support::{
    CONFIG_MAPS, Client, NAMESPACES, SECRETS, crd, crd_version, on_disk, start_from, wait_for_code,
    wait_for_field, wait_until_gone, webhook_entry,
};

const DUMP: &str = include_str!("dump.yaml");
const CLAIM: &str = "/api/v1/namespaces/shop/persistentvolumeclaims/data-db-0";
const VOLUME: &str = "/api/v1/persistentvolumes/disk";

/// Starts a server, and waits until the garbage collector has checked the loaded objects.
async fn start(builder: TestServerBuilder) -> (TestServer, Client) {
    let (server, mut admin) = start_from(builder).await;
    let garbage = json!({"metadata": {"name": "garbage", "ownerReferences": [owner("gone")]}});
    assert_eq!(admin.call("POST", CONFIG_MAPS, &garbage).await.0, 201);
    wait_until_gone(&mut admin, &format!("{CONFIG_MAPS}/garbage")).await;
    (server, admin)
}

fn owner(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": format!("old-{name}")})
}

fn dumped(kind: &str, name: &str, mut object: Value) -> String {
    object["apiVersion"] = json!("v1");
    object["kind"] = json!(kind);
    object["metadata"]["name"] = json!(name);
    object["metadata"]["uid"] = json!(format!("old-{name}"));
    object.to_string()
}

async fn uid(admin: &mut Client, path: &str) -> Value {
    let (code, object) = admin.get(path).await;
    assert_eq!(code, 200, "{path}");
    object["metadata"]["uid"].clone()
}

/// Checks the references among the dump's workloads, and returns their uids by resource and name.
async fn check_references(admin: &mut Client, namespace: &str) -> BTreeMap<String, Value> {
    let mut objects = BTreeMap::new();
    for (root, plurals) in [
        ("api/v1", "pods services"),
        ("apis/apps/v1", "deployments replicasets statefulsets controllerrevisions"),
        ("apis/batch/v1", "cronjobs jobs"),
        ("apis/discovery.k8s.io/v1", "endpointslices"),
    ] {
        for plural in plurals.split(' ') {
            let list = admin.get(&format!("/{root}/namespaces/{namespace}/{plural}")).await.1;
            for item in list["items"].as_array().unwrap() {
                let name = item["metadata"]["name"].as_str().unwrap();
                objects.insert(format!("{plural}/{name}"), item.clone());
            }
        }
    }

    let mut references = 0;
    for object in objects.values() {
        let fields = ["/metadata/ownerReferences/0", "/endpoints/0/targetRef"];
        for reference in fields.iter().filter_map(|field| object.pointer(field)) {
            let [kind, name] = ["kind", "name"].map(|field| reference[field].as_str().unwrap());
            let target = &objects[&format!("{}s/{name}", kind.to_lowercase())];
            assert_eq!(reference["uid"], target["metadata"]["uid"], "{object}");
            references += 1;
        }
    }
    assert_eq!((objects.len(), references), (11, 8), "{:?}", objects.keys());

    let job = &objects["jobs/report-1"];
    let pod = &objects["pods/report-1-f5zj5"];
    for labels in [
        &job["spec"]["selector"]["matchLabels"],
        &job["metadata"]["labels"],
        &pod["metadata"]["labels"],
    ] {
        assert_eq!(labels["batch.kubernetes.io/controller-uid"], job["metadata"]["uid"]);
    }
    objects.into_iter().map(|(key, object)| (key, object["metadata"]["uid"].clone())).collect()
}

#[tokio::test]
async fn references_hold_when_a_dump_is_loaded_again_and_beside_its_copy() {
    let directory = tempfile::tempdir().unwrap();
    let builder = on_disk(&directory).manifest_text(DUMP);
    let (server, mut admin) = start(builder.clone()).await;
    let uids = check_references(&mut admin, "shop").await;
    wait_for_code(&mut admin, &format!("{NAMESPACES}/shop/configmaps/kube-root-ca.crt"), 200).await;
    // This webhook is unreachable, so the next start fails if it writes an object in `shop` again.
    let hook = json!({"metadata": {"name": "a"}, "webhooks": [webhook_entry(json!({"clientConfig": {"service": {"namespace": "default", "name": "missing"}},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "shop"}},
        "rules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"], "scope": "Namespaced"}]}))]});
    let hooks = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";
    assert_eq!(admin.call("POST", hooks, &hook).await.0, 201);
    drop(server);

    let (_server, mut admin) = start(builder.manifest_text(DUMP.replace("shop", "copy"))).await;
    assert_eq!(check_references(&mut admin, "shop").await, uids);
    check_references(&mut admin, "copy").await;
    let claim = uid(&mut admin, CLAIM).await;
    assert_eq!(admin.get(VOLUME).await.1["spec"]["claimRef"]["uid"], claim);
}

#[tokio::test]
async fn the_simulation_runs_a_dump_and_a_restart_keeps_the_pod_that_it_has_replaced() {
    const POD: &str = "/api/v1/namespaces/shop/pods/db-0";
    let directory = tempfile::tempdir().unwrap();
    let builder = on_disk(&directory).simulate_nodes(1).manifest_text(DUMP);
    let (server, mut admin) = start(builder.clone()).await;
    wait_for_field(&mut admin, CLAIM, "/status/phase", &json!("Bound")).await;
    assert_eq!(admin.get(CLAIM).await.1["spec"]["volumeName"], "disk");
    for pod in [POD, "/api/v1/namespaces/shop/pods/web-79cdf5d55d-xk8zk"] {
        wait_for_field(&mut admin, pod, "/status/phase", &json!("Running")).await;
    }
    assert_eq!(admin.call("DELETE", POD, &json!({"gracePeriodSeconds": 0})).await.0, 200);
    wait_for_field(&mut admin, POD, "/status/phase", &json!("Running")).await;
    let replacement = uid(&mut admin, POD).await;
    drop(server);

    let (_server, mut admin) = start(builder).await;
    assert_eq!(uid(&mut admin, POD).await, replacement);
}

#[tokio::test]
async fn owners_may_come_later_form_a_cycle_have_no_uid_or_be_missing() {
    let cases = [
        ("Namespace", NAMESPACES, "unowned", "missing"),
        ("ServiceAccount", "/api/v1/namespaces/default/serviceaccounts", "early", "a"),
        ("ConfigMap", CONFIG_MAPS, "a", "b"),
        ("ConfigMap", CONFIG_MAPS, "b", "a"),
        ("Secret", SECRETS, "c", "plain"),
        ("Secret", SECRETS, "d", "missing"),
    ];
    let mut builder = TestServer::builder();
    for (kind, _, name, owned_by) in cases {
        let object = json!({"metadata": {"ownerReferences": [owner(owned_by)]}});
        builder = builder.manifest_text(dumped(kind, name, object));
    }
    let plain = "{apiVersion: v1, kind: ConfigMap, metadata: {name: plain}, data: {uid: old-a}}";
    let (_server, mut admin) = start(builder.manifest_text(plain)).await;
    for (_, path, name, owned_by) in cases {
        let (code, object) = admin.get(&format!("{path}/{name}")).await;
        let owner = admin.get(&format!("{CONFIG_MAPS}/{owned_by}")).await.1;
        let reference = &object["metadata"]["ownerReferences"][0];
        assert_eq!((code, &reference["uid"]), (200, &owner["metadata"]["uid"]), "{name}");
    }
    assert_eq!(admin.get(&format!("{CONFIG_MAPS}/plain")).await.1["data"]["uid"], "old-a");
}

#[tokio::test]
async fn a_claim_a_volume_and_a_token_are_usable_without_their_counterparts() {
    let claim = json!({"metadata": {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}, "spec": {"volumeName": "gone",
        "storageClassName": "standard", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
    let pod = json!({"spec": {"containers": [{"name": "a", "image": "a"}], "ephemeralContainers": [{"name": "b", "image": "b"}],
        "volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "claim"}}]}});
    let volume = json!({"spec": {"claimRef": {"namespace": "default", "name": "gone", "uid": "1"},
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/data"}}});
    let token = json!({"type": "kubernetes.io/service-account-token", "data": {"token": "b2xk"}, "metadata": {"annotations":
        {"kubernetes.io/service-account.name": "default", "kubernetes.io/service-account.uid": "1"}}});
    let builder = TestServer::builder()
        .simulate_nodes(1)
        .manifest_text(dumped("PersistentVolumeClaim", "claim", claim))
        .manifest_text(dumped("Pod", "pod", pod))
        .manifest_text(dumped("PersistentVolume", "disk", volume))
        .manifest_text(dumped("Secret", "token", token));
    let (_server, mut admin) = start(builder).await;
    let claim = format!("{NAMESPACES}/default/persistentvolumeclaims/claim");
    wait_for_field(&mut admin, &claim, "/status/phase", &json!("Bound")).await;
    wait_for_field(&mut admin, VOLUME, "/status/phase", &json!("Available")).await;
    let account = uid(&mut admin, &format!("{NAMESPACES}/default/serviceaccounts/default")).await;
    let annotation = "/metadata/annotations/kubernetes.io~1service-account.uid";
    wait_for_field(&mut admin, &format!("{SECRETS}/token"), annotation, &account).await;
    assert_ne!(admin.get(&format!("{SECRETS}/token")).await.1["data"]["token"], "b2xk");
}

#[tokio::test]
async fn a_custom_resource_of_the_kind_node_is_not_the_node_of_a_pod() {
    let version = crd_version("v1", &json!({"type": "object"}));
    let node =
        json!({"apiVersion": "example.com/v1", "kind": "Node", "metadata": {"name": "worker"}});
    let pod = json!({"spec": {"nodeName": "worker", "containers": [{"name": "a", "image": "a"}]}});
    let builder = TestServer::builder()
        .simulate_nodes(1)
        .manifest_text(crd("nodes", "Node", &[version]).to_string())
        .manifest_text(node.to_string())
        .manifest_text(dumped("Pod", "pod", pod));
    let (_server, mut admin) = start(builder).await;
    let pod = format!("{NAMESPACES}/default/pods/pod");
    wait_for_field(&mut admin, &pod, "/status/phase", &json!("Running")).await;
}

#[tokio::test]
async fn a_service_keeps_the_address_and_the_port_that_are_free() {
    let cases = [
        ("free", ("10.0.0.5", true), (30_005, true)),
        ("taken", ("10.0.0.5", false), (30_006, true)),
        ("foreign", ("10.96.0.5", false), (30_005, false)),
        ("low", ("10.0.0.6", true), (80, false)),
    ];
    let mut builder = TestServer::builder().flag("--service-cluster-ip-range=10.0.0.0/24");
    for (name, (address, _), (port, _)) in cases {
        let spec = json!({"type": "NodePort", "clusterIP": address, "clusterIPs": [address], "ports": [{"port": 80, "nodePort": port}]});
        builder = builder.manifest_text(dumped("Service", name, json!({"spec": spec})));
    }
    let (_server, mut admin) = start(builder).await;
    for (name, (address, keeps_address), (port, keeps_port)) in cases {
        let (code, service) = admin.get(&format!("{NAMESPACES}/default/services/{name}")).await;
        let spec = &service["spec"];
        let kept = (spec["clusterIP"] == address, spec["ports"][0]["nodePort"] == port);
        assert_eq!((code, kept), (200, (keeps_address, keeps_port)), "{name}");
    }
}

#[tokio::test]
async fn a_stored_volume_follows_its_claim_when_that_is_loaded_anew() {
    let directory = tempfile::tempdir().unwrap();
    let builder = on_disk(&directory).manifest_text(DUMP);
    let (server, mut admin) = start(builder.clone()).await;
    for path in ["/api/v1/namespaces/shop/pods/db-0", CLAIM] {
        assert_eq!(admin.call("DELETE", path, &json!({"gracePeriodSeconds": 0})).await.0, 200);
        wait_until_gone(&mut admin, path).await;
    }
    drop(server);

    let (_server, mut admin) = start(builder).await;
    let claim = uid(&mut admin, CLAIM).await;
    assert_eq!(admin.get(VOLUME).await.1["spec"]["claimRef"]["uid"], claim);
}

#[tokio::test]
async fn a_copy_in_another_namespace_than_its_owner_is_not_collected() {
    let copy = json!({"metadata": {"namespace": "kube-public", "ownerReferences": [owner("a")]}});
    let builder = TestServer::builder()
        .manifest_text(dumped("ConfigMap", "a", json!({"metadata": {"namespace": "default"}})))
        .manifest_text(dumped("Secret", "copy", copy));
    let (_server, mut admin) = start(builder).await;
    let (code, copy) = admin.get(&format!("{NAMESPACES}/kube-public/secrets/copy")).await;
    assert_eq!((code, &copy["metadata"]["ownerReferences"]), (200, &Value::Null));
}

#[tokio::test]
async fn a_binding_that_cannot_be_narrowed_ends_the_start() {
    let directory = tempfile::tempdir().unwrap();
    let bound_to = |role: &str| {
        let binding = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding",
            "metadata": {"name": "a", "uid": "old-a"}, "subjects": [{"kind": "User", "name": "alice"}],
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role}});
        on_disk(&directory).manifest_text(binding.to_string())
    };
    drop(bound_to("cluster-admin").start().await.unwrap());
    let error = bound_to("view").start().await.err().unwrap().to_string();
    assert!(error.contains("roleRef"), "{error}");
}
