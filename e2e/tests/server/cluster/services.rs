//! ClusterIP and NodePort allocation, and the cluster's bootstrap objects.

use serde_json::{Value, json};

use crate::support::{Requests as _, Running, SERVICES};

const ADDRESSES: &str = "/apis/networking.k8s.io/v1/ipaddresses";

fn service(name: &str, kind: &str) -> Value {
    json!({ "metadata": { "name": name }, "spec": { "type": kind, "ports": [{ "port": 80 }] } })
}

#[test]
fn an_address_is_claimed_with_a_service_and_released_with_it() {
    let server = Running::new();
    let created = server.create(SERVICES, service("a", "ClusterIP"));
    let address = created["spec"]["clusterIP"].as_str().unwrap();
    assert!(address.starts_with("10.0.0."), "{address}");
    assert_eq!(created["spec"]["clusterIPs"], json!([address]));
    let claim = server.find(&format!("{ADDRESSES}/{address}")).unwrap();
    let parent = json!({ "resource": "services", "namespace": "default", "name": "a" });
    assert_eq!(claim["spec"]["parentRef"], parent);

    let mut same = service("b", "ClusterIP");
    same["spec"]["clusterIP"] = json!(address);
    assert_eq!(
        server.rejection(SERVICES, same.clone()),
        format!(
            "Service \"b\" is invalid: spec.clusterIPs: Invalid value: [\"{address}\"]: failed to \
             allocate IP {address}: provided IP is already allocated"
        )
    );
    server.delete_with(&format!("{SERVICES}/a"), "Background");
    assert!(server.find(&format!("{ADDRESSES}/{address}")).is_none());
    assert_eq!(server.create(SERVICES, same)["spec"]["clusterIP"], json!(address));
}

#[test]
fn an_update_may_repeat_a_node_port_only_with_another_protocol() {
    let server = Running::new();
    server.create(SERVICES, service("a", "NodePort"));
    let repeat_with = |protocol: &str| {
        let ports = json!([{ "name": "a", "port": 80, "nodePort": 30001 },
            { "name": "b", "port": 81, "nodePort": 30001, "protocol": protocol }]);
        server.patch(&format!("{SERVICES}/a"), json!({ "spec": { "ports": ports } }))
    };
    let (status, response) = repeat_with("TCP");
    assert_eq!(status, 500, "{response}");
    assert_eq!(response["message"], "duplicate nodePort: {TCP 30001}");
    assert_eq!(repeat_with("UDP").0, 200);
}

#[test]
fn node_ports_are_allocated_and_released() {
    let server = Running::with(&["--service-node-port-range=30000-30001"]);
    let first = server.create(SERVICES, service("a", "NodePort"));
    let second = server.create(SERVICES, service("b", "NodePort"));
    let port = |service: &Value| service["spec"]["ports"][0]["nodePort"].as_i64().unwrap();
    assert_ne!(port(&first), port(&second));
    assert_eq!(
        server.rejection(SERVICES, service("c", "NodePort")),
        "Internal error occurred: failed to allocate a nodePort: range is full"
    );

    let (status, plain) =
        server.patch(&format!("{SERVICES}/a"), json!({ "spec": { "type": "ClusterIP" } }));
    assert_eq!(status, 200, "{plain}");
    assert_eq!(plain["spec"]["clusterIP"], first["spec"]["clusterIP"]);
    let third = server.create(SERVICES, service("c", "NodePort"));
    assert_eq!(port(&third), port(&first));
}

#[test]
fn rejected_creates_and_dry_runs_allocate_nothing() {
    // Six usable addresses, one of which the `kubernetes` Service has.
    let server = Running::with(&["--service-cluster-ip-range=10.0.0.0/29"]);
    server.create(SERVICES, service("a", "ClusterIP"));
    let mut wrong = service("b", "NodePort");
    wrong["spec"]["ports"][0]["nodePort"] = json!(1);
    for _ in 0..6 {
        server.create(&format!("{SERVICES}?dryRun=All"), service("b", "ClusterIP"));
        server.rejection(SERVICES, wrong.clone());
        let taken = server.rejection(SERVICES, service("a", "ClusterIP"));
        assert_eq!(taken, "services \"a\" already exists");
    }

    for name in ["b", "c", "d", "e"] {
        server.create(SERVICES, service(name, "ClusterIP"));
    }
    assert_eq!(
        server.rejection(SERVICES, service("f", "ClusterIP")),
        "Internal error occurred: failed to allocate a serviceIP: range is full"
    );
}

#[test]
fn a_dry_run_gets_placeholders_if_the_ranges_are_full() {
    let server = Running::with(&[
        "--service-cluster-ip-range=10.0.0.0/29",
        "--service-node-port-range=30000-30000",
    ]);
    server.create(SERVICES, service("a", "NodePort"));
    for name in ["b", "c", "d", "e"] {
        server.create(SERVICES, service(name, "ClusterIP"));
    }
    let dry_run = format!("{SERVICES}?dryRun=All");

    let mut balanced = service("f", "LoadBalancer");
    balanced["spec"]["externalTrafficPolicy"] = json!("Local");
    let spec = server.create(&dry_run, balanced)["spec"].take();
    assert_eq!(spec["clusterIPs"], json!(["10.0.0.0"]));
    assert_eq!(spec["ports"][0]["nodePort"], 32_769);
    assert_eq!(spec["healthCheckNodePort"], 32_770);

    let mut taken = service("f", "NodePort");
    taken["spec"]["ports"][0]["nodePort"] = json!(30_000);
    assert!(server.rejection(&dry_run, taken).ends_with("provided port is already allocated"));
}

#[test]
fn the_bootstrap_objects_exist_at_startup() {
    let server = Running::with(&["--advertise-address=192.0.2.7"]);
    let get = |path: &str| server.find(path).unwrap_or_else(|| panic!("no {path}"));
    let service = get(&format!("{SERVICES}/kubernetes"));
    assert_eq!(service["spec"]["clusterIP"], "10.0.0.1");
    let port = &service["spec"]["ports"][0]["targetPort"];

    let endpoints = get("/api/v1/namespaces/default/endpoints/kubernetes");
    let subset = json!([{ "addresses": [{ "ip": "192.0.2.7" }],
        "ports": [{ "name": "https", "port": port, "protocol": "TCP" }] }]);
    assert_eq!(endpoints["subsets"], subset);
    let slice = get("/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes");
    assert_eq!(slice["endpoints"][0]["addresses"], json!(["192.0.2.7"]));
    server.wait_until_found(&format!("{ADDRESSES}/10.0.0.1"));

    let range = get("/apis/networking.k8s.io/v1/servicecidrs/kubernetes");
    assert_eq!(range["status"]["conditions"][0]["status"], "True");

    for path in [
        "/apis/scheduling.k8s.io/v1/priorityclasses/system-node-critical",
        "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication",
        "/apis/apiregistration.k8s.io/v1/apiservices/v1.apps",
    ] {
        get(path);
    }
}

#[test]
fn a_dual_stack_service_gets_two_ips_and_releases_one_on_downgrade() {
    let server = Running::with(&["--service-cluster-ip-range=10.0.0.0/24,fd00:10::/108"]);
    let mut dual = service("a", "ClusterIP");
    dual["spec"]["ipFamilyPolicy"] = json!("RequireDualStack");
    let created = server.create(SERVICES, dual);
    assert_eq!(created["spec"]["ipFamilies"], json!(["IPv4", "IPv6"]));
    let address = created["spec"]["clusterIPs"][1].as_str().unwrap().to_owned();
    assert!(address.starts_with("fd00:10::"), "{address}");
    let claim = server.find(&format!("{ADDRESSES}/{address}")).unwrap();
    assert_eq!(claim["metadata"]["labels"]["ipaddress.kubernetes.io/ip-family"], "IPv6");

    let single = json!({ "spec": { "ipFamilyPolicy": "SingleStack" } });
    let (status, single) = server.patch(&format!("{SERVICES}/a"), single);
    assert_eq!(status, 200, "{single}");
    assert_eq!(single["spec"]["clusterIPs"], json!([created["spec"]["clusterIP"]]));
    assert_eq!(single["spec"]["ipFamilies"], json!(["IPv4"]));
    assert!(server.find(&format!("{ADDRESSES}/{address}")).is_none());

    let mut other = service("b", "ClusterIP");
    other["spec"]["ipFamilies"] = json!(["IPv6"]);
    let created = server.create(SERVICES, other);
    assert!(created["spec"]["clusterIP"].as_str().unwrap().starts_with("fd00:10::"));
}
