//! Built-in admission plugins, and `--disable-admission-plugins`.

use serde_json::{Value, json};

use crate::support::{CONFIG_MAPS, PODS, Requests as _, Running, named};

const QUOTAS: &str = "/api/v1/namespaces/default/resourcequotas";

fn pod(name: &str, spec: &Value) -> Value {
    let mut pod = json!({ "metadata": { "name": name }, "spec": spec });
    if pod["spec"]["containers"].is_null() {
        pod["spec"]["containers"] = json!([{ "name": "c", "image": "i" }]);
    }
    pod
}

#[test]
fn a_pod_gets_the_default_service_account_and_a_token_volume() {
    let server = Running::new();
    let created = server.create(PODS, pod("p", &json!({})));
    assert_eq!(created["spec"]["serviceAccountName"], "default");
    let volume = created["spec"]["volumes"][0]["name"].as_str().unwrap();
    assert!(volume.starts_with("kube-api-access-") && volume.len() == 21, "{volume}");
    assert_eq!(
        server.rejection(PODS, pod("q", &json!({ "serviceAccountName": "x" }))),
        "pods \"q\" is forbidden: error looking up service account default/x: serviceaccount \
         \"x\" not found"
    );
}

#[test]
fn priority_and_runtime_classes_must_exist_and_set_the_priority() {
    let server = Running::with(&["--disable-admission-plugins=ServiceAccount"]);
    server.create(
        "/apis/scheduling.k8s.io/v1/priorityclasses",
        json!({ "metadata": { "name": "mine" }, "value": 7 }),
    );
    let created = server.create(PODS, pod("p", &json!({ "priorityClassName": "mine" })));
    assert_eq!(created["spec"]["priority"], 7);
    assert!(created["spec"]["serviceAccountName"].is_null());
    for (spec, why) in [
        (json!({ "priorityClassName": "x" }), "no PriorityClass with name x was found"),
        (json!({ "runtimeClassName": "x" }), "pod rejected: RuntimeClass \"x\" not found"),
    ] {
        let rejection = server.rejection(PODS, pod("q", &spec));
        assert_eq!(rejection, format!("pods \"q\" is forbidden: {why}"));
    }
}

#[test]
fn disabled_plugins_do_nothing() {
    let off = "Priority,DefaultTolerationSeconds,ServiceAccount,TaintNodesByCondition,RuntimeClass,\
               StorageObjectInUseProtection";
    let server = Running::with(&[&format!("--disable-admission-plugins={off}")]);
    let created = server.create(PODS, pod("p", &json!({ "runtimeClassName": "x" })));
    for field in ["priority", "tolerations", "serviceAccountName", "volumes"] {
        assert!(created["spec"][field].is_null(), "{field}");
    }
    let node = server.create("/api/v1/nodes", named("n"));
    assert!(node["spec"]["taints"].is_null());
}

#[test]
fn a_limit_range_sets_defaults_and_rejects_excess() {
    let server = Running::with(&["--disable-admission-plugins=ServiceAccount"]);
    let limits = json!([{ "type": "Container", "max": { "cpu": "1" },
        "default": { "cpu": "500m" }, "defaultRequest": { "cpu": "100m" } }]);
    let range = json!({ "metadata": { "name": "l" }, "spec": { "limits": limits } });
    server.create("/api/v1/namespaces/default/limitranges", range);
    let created = server.create(PODS, pod("p", &json!({})));
    let resources = &created["spec"]["containers"][0]["resources"];
    assert_eq!(*resources, json!({ "limits": { "cpu": "500m" }, "requests": { "cpu": "100m" } }));
    assert_eq!(created["status"]["qosClass"], "Burstable");
    let greedy = json!([{ "name": "c", "image": "i", "resources": { "limits": { "cpu": "2" } } }]);
    assert_eq!(
        server.rejection(PODS, pod("q", &json!({ "containers": greedy }))),
        "pods \"q\" is forbidden: maximum cpu usage per Container is 1, but limit is 2"
    );
}

#[test]
fn quota_usage_is_counted_charged_and_released() {
    let server = Running::with(&["--controllers=resourcequota"]);
    let hard = json!({ "configmaps": "2" });
    let quota = json!({ "metadata": { "name": "q" }, "spec": { "hard": hard } });
    server.create(CONFIG_MAPS, named("before"));
    server.create(QUOTAS, quota);

    let used = |wanted: &str| {
        server.wait_for_object(&format!("{QUOTAS}/q"), |quota| {
            quota["status"]["used"]["configmaps"] == wanted
        });
    };
    used("1");
    server.create(CONFIG_MAPS, named("a"));
    used("2");

    assert_eq!(
        server.rejection(CONFIG_MAPS, named("b")),
        "configmaps \"b\" is forbidden: exceeded quota: q, requested: configmaps=1, used: \
         configmaps=2, limited: configmaps=2"
    );

    server.delete_with(&format!("{CONFIG_MAPS}/a"), "Background");
    used("1");
    server.create(CONFIG_MAPS, named("c"));
    server.delete_with(&format!("{CONFIG_MAPS}/before"), "Background");
    used("1");

    // A create that fails with AlreadyExists is not charged to the quota.
    let taken = server.rejection(CONFIG_MAPS, named("c"));
    assert_eq!(taken, "configmaps \"c\" already exists");
    used("1");
}

#[test]
fn pod_security_enforces_the_namespace_label() {
    const LABEL: &str = "pod-security.kubernetes.io/enforce";
    let server = Running::with(&["--disable-admission-plugins=ServiceAccount"]);
    let namespace = |level: &str| json!({ "metadata": { "labels": { LABEL: level } } });
    server.create(PODS, pod("before", &json!({ "hostPID": true })));

    let default = "/api/v1/namespaces/default";
    let (status, wrong) = server.patch(default, namespace("some"));
    assert_eq!(status, 422);
    assert_eq!(
        wrong["message"],
        "Namespace \"default\" is invalid: metadata.labels[pod-security.kubernetes.io/enforce]: \
         Invalid value: \"some\": must be one of privileged, baseline, restricted"
    );

    assert_eq!(server.patch(default, namespace("baseline")).0, 200);
    server.create(PODS, pod("p", &json!({})));
    assert_eq!(
        server.rejection(PODS, pod("q", &json!({ "hostPID": true, "hostIPC": true }))),
        "pods \"q\" is forbidden: violates PodSecurity \"baseline:latest\": host namespaces \
         (hostPID=true, hostIPC=true)"
    );

    // An existing pod stays, and can be updated in fields that the checks ignore.
    let labels = json!({ "metadata": { "labels": { "a": "b" } } });
    assert_eq!(server.patch(&format!("{PODS}/before"), labels).0, 200);
}
