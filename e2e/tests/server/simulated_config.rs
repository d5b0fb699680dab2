//! When a simulated pod waits for a missing Secret or ConfigMap or for a correct spec, and what ends
//! the wait.

use std::collections::BTreeSet;

use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{
    CONFIG_MAPS, NAMESPACES, PODS, RBAC, Requests as _, Running, SECRETS, Webhook, kubeconfig_for,
    launch, named, with_flags,
};

const FLAGS: [&str; 2] = ["--simulate-nodes=1", "--disable-admission-plugins=ServiceAccount"];

/// Creates a pod, and returns its path.
fn create_pod(server: &Running, namespace: &str, name: &str, spec: &Value) -> String {
    let pods = format!("{NAMESPACES}/{namespace}/pods");
    server.create(&pods, json!({ "metadata": { "name": name }, "spec": spec }));
    format!("{pods}/{name}")
}

/// Creates a pod that mounts the Secret of the same name.
fn mount_secret(server: &Running, namespace: &str, name: &str) -> String {
    let mounts = json!([{ "name": "v", "mountPath": "/v" }]);
    let spec = json!({
        "containers": [{ "name": "main", "image": "app", "volumeMounts": mounts }],
        "volumes": [{ "name": "v", "secret": { "secretName": name } }],
    });
    create_pod(server, namespace, name, &spec)
}

/// Runs a pod to its end, as the ServiceAccount `hook` of the namespace `default`.
fn run_hook(server: &Running) {
    let spec = json!({
        "serviceAccountName": "hook", "restartPolicy": "Never",
        "containers": [{ "name": "main", "image": "hook" }],
    });
    let pod = create_pod(server, "default", "hook", &spec);
    server.until(&pod, |_, pod| pod["status"]["phase"] == "Succeeded");
    assert_eq!(server.delete(&pod).0, 200);
    server.wait_for_status(&pod, 404);
}

/// Gives a subject a verb on the Secret `name`. Returns the binding's path.
fn grant(server: &Running, namespace: &str, subject: &Value, verb: &str, name: &str) -> String {
    let rule = json!({
        "apiGroups": [""], "resources": ["secrets"], "verbs": [verb], "resourceNames": [name],
    });
    let role = json!({ "metadata": { "name": name }, "rules": [rule] });
    server.create(&format!("{RBAC}/clusterroles"), role);

    let bindings = match namespace {
        "" => format!("{RBAC}/clusterrolebindings"),
        _ => format!("{RBAC}/namespaces/{namespace}/rolebindings"),
    };
    let role = json!({ "kind": "ClusterRole", "name": name });
    let binding = json!({ "metadata": { "name": name }, "roleRef": role, "subjects": [subject] });
    server.create(&bindings, binding);
    format!("{bindings}/{name}")
}

fn hook_account() -> Value {
    json!({ "kind": "ServiceAccount", "namespace": "default", "name": "hook" })
}

/// Whether the first status that the kubelet gives the pod is that of a running pod.
fn starts(server: &Running, pod: &str) -> bool {
    server.until(pod, |_, pod| pod["status"]["startTime"].is_string())["status"]["phase"]
        == "Running"
}

fn wait_until_running(server: &Running, pod: &str) {
    server.until(pod, |_, pod| pod["status"]["phase"] == "Running");
}

#[test]
fn a_pod_starts_when_its_secret_or_its_key_appears() {
    let server = Running::with(&FLAGS);
    let mounting = mount_secret(&server, "default", "tls");
    assert!(!starts(&server, &mounting));
    server.until(
        &format!("{NAMESPACES}/default/events?fieldSelector=reason%3DFailedMount"),
        |_, list| {
            list["items"][0]["message"]
                == r#"MountVolume.SetUp failed for volume "v" : secret "tls" not found"#
        },
    );
    server.create(SECRETS, named("tls"));
    wait_until_running(&server, &mounting);

    let settings = json!({ "metadata": { "name": "settings" }, "binaryData": { "level": "MQ==" } });
    server.create(CONFIG_MAPS, settings);
    let source = json!({ "configMapKeyRef": { "name": "settings", "key": "level" } });
    let env = json!([{ "name": "LEVEL", "valueFrom": source }]);
    let spec = json!({ "containers": [{ "name": "main", "image": "app", "env": env }] });
    let reading = create_pod(&server, "default", "reading", &spec);
    assert!(!starts(&server, &reading));
    let as_text = json!({ "binaryData": null, "data": { "level": "1" } });
    server.call_ok("PATCH", &format!("{CONFIG_MAPS}/settings"), as_text);
    wait_until_running(&server, &reading);
}

#[test]
fn the_rights_of_a_started_pod_are_remembered_until_their_namespace_is_deleted() {
    let server = Running::with(&FLAGS);
    server.create(NAMESPACES, named("shop"));
    let group = json!({ "kind": "Group", "name": "system:serviceaccounts:default" });
    let idle = json!({ "kind": "ServiceAccount", "namespace": "default", "name": "idle" });
    // The hook runs once for each row, with other rights each time.
    for (bound_in, subject, verb, namespace, name, is_supplied) in [
        ("default", hook_account(), "create", "default", "own", true),
        ("shop", hook_account(), "update", "shop", "foreign", true),
        ("", hook_account(), "patch", "shop", "everywhere", true),
        ("shop", group, "*", "shop", "by-group", true),
        ("default", hook_account(), "get", "default", "read-only", false),
        ("default", hook_account(), "create", "shop", "elsewhere", false),
        ("default", idle, "create", "default", "never-started", false),
    ] {
        let binding = grant(&server, bound_in, &subject, verb, name);
        run_hook(&server);
        if is_supplied {
            assert_eq!(server.delete(&binding).0, 200);
        }
        assert_eq!(starts(&server, &mount_secret(&server, namespace, name)), is_supplied, "{name}");
    }

    let shop = format!("{NAMESPACES}/shop");
    server.delete(&shop);
    server.wait_for_status(&shop, 404);
    server.create(NAMESPACES, named("shop"));
    assert!(!starts(&server, &mount_secret(&server, "shop", "foreign")));
}

#[test]
fn rights_in_all_namespaces_reach_a_later_namespace_only_while_they_are_granted() {
    let server = Running::with(&FLAGS);
    let names = ["kept", "unbound", "narrowed"];
    let bindings = names.map(|name| grant(&server, "", &hook_account(), "create", name));
    run_hook(&server);
    server.create(NAMESPACES, named("earlier"));
    assert!(!starts(&server, &mount_secret(&server, "earlier", "never-granted")));

    assert_eq!(server.delete(&bindings[1]).0, 200);
    server.create(NAMESPACES, named("between"));
    assert!(!starts(&server, &mount_secret(&server, "between", "never-granted")));

    server.call_ok("PATCH", &format!("{RBAC}/clusterroles/narrowed"), json!({ "rules": [] }));
    server.create(NAMESPACES, named("later"));
    for (namespace, expected) in
        [("later", [true, false, false]), ("between", [true, false, true]), ("earlier", [true; 3])]
    {
        let started = names.map(|name| starts(&server, &mount_secret(&server, namespace, name)));
        assert_eq!(started, expected, "{namespace}");
    }
}

#[test]
fn an_account_whose_namespace_is_gone_supplies_no_later_namespace() {
    let server = Running::with(&FLAGS);
    server.create(NAMESPACES, named("operator"));
    let account = json!({ "kind": "ServiceAccount", "namespace": "operator", "name": "default" });
    grant(&server, "", &account, "create", "tls");
    let spec = json!({ "containers": [{ "name": "main", "image": "operator" }] });
    wait_until_running(&server, &create_pod(&server, "operator", "a", &spec));
    assert!(starts(&server, &mount_secret(&server, "default", "tls")));

    let operator = format!("{NAMESPACES}/operator");
    server.delete(&operator);
    server.wait_for_status(&operator, 404);
    server.create(NAMESPACES, named("later"));
    assert!(!starts(&server, &mount_secret(&server, "later", "tls")));
}

#[test]
fn a_program_or_a_binding_that_comes_later_ends_the_wait() {
    let server = Running::with(&FLAGS);
    grant(&server, "default", &hook_account(), "create", "first");
    let pods = ["first", "second"].map(|name| mount_secret(&server, "default", name));
    assert!(!pods.iter().any(|pod| starts(&server, pod)));

    run_hook(&server);
    wait_until_running(&server, &pods[0]);
    assert!(!starts(&server, &pods[1]));
    grant(&server, "default", &hook_account(), "create", "second");
    wait_until_running(&server, &pods[1]);
}

#[test]
fn after_a_restart_pods_wait_only_in_namespaces_that_had_no_workload() {
    let server = Running::launched(|folder| with_flags(launch(folder, Backend::Sled), &FLAGS));
    server.create(NAMESPACES, named("empty"));
    assert!(!starts(&server, &mount_secret(&server, "default", "before")));

    let server = server.restarted();
    wait_until_running(&server, &format!("{PODS}/before"));
    assert!(starts(&server, &mount_secret(&server, "default", "after")));
    assert!(!starts(&server, &mount_secret(&server, "empty", "after")));
}

#[test]
fn a_pod_that_starts_only_because_of_an_accounts_rights_is_logged() {
    let flags = [&FLAGS[..], &["--log-failures"]].concat();
    let server = Running::launched(|folder| with_flags(launch(folder, Backend::Sled), &flags));
    server.create(NAMESPACES, named("old"));
    assert!(!starts(&server, &mount_secret(&server, "old", "before")));
    let server = server.restarted();
    for name in ["present", "absent"] {
        grant(&server, "", &hook_account(), "create", name);
    }
    run_hook(&server);
    server.create(SECRETS, named("present"));

    assert!(starts(&server, &mount_secret(&server, "old", "absent")));
    assert!(starts(&server, &mount_secret(&server, "default", "present")));
    assert!(!starts(&server, &mount_secret(&server, "default", "awaited")));
    assert!(starts(&server, &mount_secret(&server, "default", "absent")));
    let source = json!({ "secretKeyRef": { "name": "present", "key": "typo" } });
    let env = json!([{ "name": "A", "valueFrom": source }]);
    let spec = json!({ "containers": [{ "name": "main", "image": "app", "env": env }] });
    assert!(starts(&server, &create_pod(&server, "default", "reading", &spec)));

    let read = || {
        let log = std::fs::read_to_string(server.folder().join("stderr.log")).unwrap();
        let lines = log.lines().filter_map(|line| line.split_once("might have written it "));
        BTreeSet::from_iter(lines.map(|(_, fields)| fields.to_owned()))
    };
    let lines = wait_for("both lines").until(read, |lines| lines.len() >= 2);
    let expected = [
        r#"pod="default/absent" missing="Secret absent""#,
        r#"pod="default/reading" missing="Secret present, key typo""#,
    ];
    assert_eq!(Vec::from_iter(lines), expected);
}

#[test]
fn a_malformed_image_and_an_unknown_port_hold_up_a_pod_unless_the_flag_is_off() {
    let probe = json!({ "httpGet": { "port": "http" } });
    let spec = json!({ "containers": [
        { "name": "image", "image": "app:" },
        { "name": "probe", "image": "app", "readinessProbe": probe },
    ] });
    for (flags, is_ready) in [(&[][..], false), (&["--simulate-spec-errors=false"], true)] {
        let server = Running::with(&[&FLAGS[..], flags].concat());
        let path = create_pod(&server, "default", "a", &spec);
        assert_eq!(starts(&server, &path), is_ready);
        let pod = server.get(&path).1;
        let containers = &pod["status"]["containerStatuses"];
        assert_eq!(containers[0]["ready"], is_ready);
        assert_eq!(containers[1]["ready"], is_ready);
    }
}

#[test]
fn the_event_about_an_unknown_port_has_the_words_of_the_served_version() {
    let probe = json!({ "tcpSocket": { "port": "http" } });
    let spec = json!({ "containers": [{ "name": "c", "image": "app", "readinessProbe": probe }] });
    for (version, error) in [
        ("--emulated-version=1.36", r#"strconv.Atoi: parsing "http": invalid syntax"#),
        ("--emulated-version=1.37", r#"port "http" not found"#),
    ] {
        let server = Running::with(&[&FLAGS[..], &[version]].concat());
        create_pod(&server, "default", "a", &spec);
        let path = format!("{NAMESPACES}/default/events?fieldSelector=reason=Unhealthy");
        let events = server.until(&path, |_, events| events["items"][0].is_object());
        let expected = format!("Readiness probe errored and resulted in unknown state: {error}");
        assert_eq!(events["items"][0]["message"], expected);
    }
}

#[test]
fn no_pod_waits_with_the_flag_off_or_under_an_authorization_webhook() {
    let server = Running::with(&[&FLAGS[..], &["--simulate-missing-config=false"]].concat());
    assert!(starts(&server, &mount_secret(&server, "default", "tls")));

    let webhook = Webhook::start(server.folder(), |review| {
        let mut review = review.clone();
        review["status"] = json!({ "allowed": false });
        Some(review)
    });
    let server = Running::launched(|folder| {
        let client = webhook.client_config("/");
        let cluster =
            json!({ "server": client["url"], "certificate-authority-data": client["caBundle"] });
        let file = folder.join("webhook");
        std::fs::write(&file, kubeconfig_for(&cluster, &json!({})).to_string()).unwrap();
        with_flags(launch(folder, Backend::Memory), &FLAGS)
            .without_flag("--authorization-mode=RBAC")
            .flag("--authorization-mode=RBAC,Webhook")
            .flag(format!("--authorization-webhook-config-file={}", file.display()))
    });
    assert!(starts(&server, &mount_secret(&server, "default", "tls")));
}
