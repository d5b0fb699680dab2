//! The output of the `kind` commands, which scripts parse, and the objects in a new cluster.

use e2e::case::Call;
use e2e::http::Address;
use e2e::target::{TOKENS, Target};
use eventually::wait_for;
use serde_json::{Value, json};

use super::Home;

pub(super) const HEAD: &str = "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\n";
const THREE_NODES: &str = "\
name: dev
runtimeConfig: {autoscaling/v1: false}
networking: {serviceSubnet: 10.7.0.0/16}
featureGates:
nodes:
- role: control-plane
  image: localhost:5000/node:v1.34.3@sha256:0a
  extraPortMappings: [{containerPort: 80}]
  kubeadmConfigPatches:
  - '{kind: InitConfiguration, nodeRegistration: {kubeletExtraArgs: {node-labels: edge=yes}}}'
- role: worker
- {role: worker, labels: {fast: true, size: 1.5, spot: null}}
";

/// Runs `kind create cluster`. Returns its output, and a function that GETs an API path as JSON.
pub(super) fn create(
    home: &Home,
    flags: &str,
    arguments: &str,
) -> (String, impl Fn(&str) -> Value + use<>) {
    std::fs::copy(e2e::binary::home().join("data/tokens.csv"), home.path("tokens")).unwrap();
    let printed = home.ok(&format!(
        "APISERVER_FLAGS='--token-auth-file=tokens {flags}' kind create cluster {arguments} 2>&1"
    ));
    let target = Target::new(Address::parse(&home.listed("SERVER")).unwrap(), TOKENS);
    (printed, move |path: &str| {
        serde_json::from_slice(&target.call(&Call::of("GET", path)).unwrap().body).unwrap()
    })
}

#[test]
fn a_configured_cluster_has_its_nodes_and_system_pods_when_create_returns() {
    let home = Home::new();
    home.write("config", &format!("{HEAD}{THREE_NODES}"));
    let (printed, get) = create(&home, "", "--config - --wait 1m --retain -v 3 <config");
    assert!(printed.contains("WARNING: extraPortMappings has no effect"), "{printed}");
    let pods = get("/api/v1/namespaces/kube-system/pods?fieldSelector=status.phase=Running");
    let owner = |pod: &Value| pod["metadata"]["ownerReferences"][0].clone();
    let owners: Vec<_> = pods["items"].as_array().unwrap().iter().map(owner).collect();
    let nodes = &get("/api/v1/nodes")["items"];
    let owned = |key, value: Value| owners.iter().filter(|owner| owner[key] == value).count();
    assert_eq!(owned("uid", nodes[0]["metadata"]["uid"].clone()), 4);
    assert_eq!(["DaemonSet", "ReplicaSet"].map(|kind| owned("kind", kind.into())), [6, 2]);

    let taint = json!({ "key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule" });
    assert_eq!(nodes[0]["spec"]["taints"], json!([taint]));
    assert_eq!(nodes[0]["metadata"]["labels"]["edge"], "yes");
    let label = |key: &str| nodes[2]["metadata"]["labels"][key].clone();
    assert_eq!(["fast", "size", "spot"].map(label), ["true", "1.5", ""]);
    let version = get("/version")["gitVersion"].take();
    assert!(version.as_str().unwrap().starts_with("v1.34."), "{version}");
    assert_eq!(nodes[1]["status"]["nodeInfo"]["kubeletVersion"], version);
    let dns = get("/api/v1/namespaces/kube-system/services/kube-dns");
    assert_eq!(dns["spec"]["clusterIP"], "10.7.0.10");
    assert!(!get("/apis/autoscaling").to_string().contains("autoscaling/v1"));

    assert_eq!(home.ok("kind get clusters 2>&1"), "dev\n");
    let names = home.ok("KIND_CLUSTER_NAME=dev kind get nodes");
    assert_eq!(names, "dev-control-plane\ndev-worker\ndev-worker2\n");
    assert!(home.ok("kind get kubeconfig --name dev").contains("current-context: kind-dev\n"));
    assert!(home.ok("kind load docker-image --name dev a:1 2>&1").contains("is not loaded"));
    assert_eq!(home.ok("kind export logs out --name dev"), "out\n");
    assert_eq!(home.ok("ls out/dev-control-plane"), "apiserver.log\ncontainers\npods\n");
    assert_eq!(
        home.ok("kind delete clusters -A 2>&1; kind get clusters 2>&1"),
        "Deleted nodes: [\"dev-control-plane\" \"dev-worker\" \"dev-worker2\"]\n\
         Deleted clusters: [\"dev\"]\nNo kind clusters found.\n"
    );
}

#[test]
fn exported_logs_have_the_containers_of_each_node_and_the_failures_of_the_server() {
    let home = Home::new();
    let container =
        |name: &str| json!({ "name": name, "image": "i", "command": ["echo", "é", name] });
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "p" }, "spec": {
        "nodeName": "kind-worker", "restartPolicy": "Never",
        "initContainers": [container("first")], "containers": [container("main")] } });
    std::fs::write(home.path("pod.json"), pod.to_string()).unwrap();
    let config = format!("{HEAD}nodes: [{{role: control-plane}}, {{role: worker}}]");
    std::fs::write(home.path("config"), config).unwrap();
    let (_, get) = create(&home, "--load=pod.json", "--config=config");
    let pod = wait_for("the pod's end").until(
        || get("/api/v1/namespaces/default/pods/p"),
        |pod| pod["status"]["phase"] == "Succeeded",
    );
    assert_eq!(get("/api/v1/gadgets")["code"], 404);

    assert_eq!(home.ok("kind export logs -q out 2>&1"), "out\n");
    let uid = pod["metadata"]["uid"].as_str().unwrap();
    for name in ["first", "main"] {
        let log = home.ok(&format!("cat out/kind-worker/pods/default_p_{uid}/{name}/0.log"));
        assert!(log.ends_with(&format!("Z stdout F é {name}\n")), "{log}");
        assert_eq!(home.ok(&format!("cat out/kind-worker/containers/p_default_{name}-*.log")), log);
    }
    let refusals = home.ok("grep refused out/kind-control-plane/apiserver.log");
    assert!(refusals.lines().count() == 1 && refusals.contains("gadgets"), "{refusals}");
}

#[test]
fn a_single_node_takes_pods_and_the_variable_overrides_the_image() {
    let home = Home::new();
    let image = "--image kindest/node:v1.21.1";
    home.fails(&format!("kind create cluster {image}"), "APISERVER_FLAGS=--emulated-version=");
    let (printed, get) = create(&home, "--emulated-version=1.35", &format!("-q {image}"));
    assert_eq!(printed, "This cluster is a simulation by apiserver. It runs no containers.\n");
    let node = get("/api/v1/nodes/kind-control-plane");
    let id = "kind://docker/kind/kind-control-plane";
    let range = "10.244.0.0/24";
    assert_eq!(node["spec"], json!({ "providerID": id, "podCIDR": range, "podCIDRs": [range] }));
    assert_eq!(node["metadata"]["annotations"]["node.alpha.kubernetes.io/ttl"], "0");
    assert_eq!(node["status"]["conditions"][3]["message"], "kubelet is posting ready status");
    assert!(node["status"]["nodeInfo"]["kubeletVersion"].as_str().unwrap().starts_with("v1.35."));
    let class = get("/apis/storage.k8s.io/v1/storageclasses/standard");
    assert_eq!(class["provisioner"], "rancher.io/local-path");
    assert_eq!(class["volumeBindingMode"], "WaitForFirstConsumer");
    if let Some(kubectl) = crate::support::kubectl_or_skip() {
        let auth = |question| home.ok(&format!("'{}' auth {question}", kubectl.path.display()));
        assert_eq!(auth("whoami -o jsonpath={.status.userInfo.username}"), "kubernetes-admin");
        assert_eq!(auth("can-i '*' '*'"), "yes\n");
    }
    home.ok("kind delete cluster; kind delete cluster");
    home.fails("kind export kubeconfig", "ERROR: unknown cluster \"kind\"");
}

#[test]
fn a_pod_waits_for_a_missing_config_map_or_key_unless_kubeadm_would_have_added_it() {
    const AUTHENTICATION: &str = "extension-apiserver-authentication";
    const PODS: &str = "/api/v1/namespaces/kube-system/pods";
    let home = Home::new();
    let (_, get) = create(&home, "", "");
    let target = Target::new(Address::parse(&home.listed("SERVER")).unwrap(), TOKENS);
    for (name, config_map, key, phase) in [
        ("kubeadm", "kubeadm-config", "ClusterConfiguration", "Running"),
        ("wrong-name", "kubeadm-typo", "ClusterConfiguration", "Pending"),
        ("proxy-ca", AUTHENTICATION, "requestheader-client-ca-file", "Running"),
        ("proxy-names", AUTHENTICATION, "requestheader-allowed-names", "Running"),
        ("wrong-key", AUTHENTICATION, "requestheader-typo", "Pending"),
    ] {
        let source = json!({ "configMapKeyRef": { "name": config_map, "key": key } });
        let env = json!([{ "name": "A", "valueFrom": source }]);
        let containers = json!([{ "name": "main", "image": "app", "env": env }]);
        let spec = json!({ "serviceAccountName": "coredns", "containers": containers });
        let pod = json!({ "metadata": { "name": name }, "spec": spec });
        assert_eq!(crate::support::send(&target, "POST", PODS, &pod).0, 201);
        let pod = wait_for("the kubelet's status")
            .until(|| get(&format!("{PODS}/{name}")), |pod| pod["status"]["startTime"].is_string());
        assert_eq!(pod["status"]["phase"], phase, "{name}");
    }
}

#[test]
fn names_and_flags_are_read_as_by_kind() {
    let home = Home::new();
    home.write("config", &format!("{HEAD}name: 135\nnodes: [{{role: ''}}]"));
    home.ok("KIND_CLUSTER_NAME=other kind create cluster --name '' --config config");
    assert_eq!(home.ok("kind get nodes --all-clusters=true"), "135-control-plane\n");
    assert_eq!(
        home.ok(
            "exec 2>&1; kind get nodes -n A_; kind delete cluster -n A_; kind delete clusters A_ b"
        ),
        "No kind nodes found for cluster \"A_\".\nDeleting cluster \"A_\" ...\n\
         Deleted clusters: [\"A_\" \"b\"]\n"
    );
    home.fails("kind delete clusters", "required");
    assert_eq!(home.ok("kind delete clusters --all=false -q; kind get clusters"), "135\n");
    assert_eq!(home.ok("exec 2>&1; kind delete clusters -Aq; kind --quiet=true get clusters"), "");
}

#[test]
fn the_assets_come_first_on_the_path_and_replace_no_real_kind() {
    let home = Home::new();
    let printed =
        home.ok(r#"eval "$(apiserver kind-assets 'a b')"; command -v kind; kind version"#);
    assert!(printed.contains("/a b/kind\nkind v0."), "{printed}");
    home.write("kind", "the real one");
    home.fails("apiserver kind-assets .", "is another program and is not replaced");
    assert_eq!(home.read("kind"), "the real one");
}

#[test]
#[ignore = "slow: waits for a lease's renewal"]
fn the_identity_lease_is_renewed_only_with_heartbeats() {
    let homes = [Home::new(), Home::new()];
    let [idle, beating] = [(&homes[0], ""), (&homes[1], "--simulate-heartbeats")].map(|(home, flags)| {
        let (_, get) = create(home, flags, "");
        let path = "/apis/coordination.k8s.io/v1/leases?labelSelector=apiserver.kubernetes.io/identity";
        let renewed = move || get(path)["items"][0]["spec"]["renewTime"].clone();
        let first = wait_for("the identity Lease").until(&renewed, Value::is_string);
        (first, renewed)
    });
    // The idle cluster started first, so it would have renewed its Lease before the other one did.
    let (first, renewed) = beating;
    wait_for("a renewal").until(renewed, |time| *time != first);
    let (first, renewed) = idle;
    assert_eq!(renewed(), first);
}
