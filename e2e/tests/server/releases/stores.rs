//! Restarts on one store with different emulated versions, feature gates and enabled APIs.

use e2e::server::{Backend, Launch};
use serde_json::{Value, json};

use super::get;
use crate::support::{PODS, SERVICES, WEBHOOKS, launch, send, webhook_entry};

const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
const SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";
const RULES: &str = "/apis/resource.k8s.io/v1/devicetaintrules";

#[test]
fn a_change_of_release_rewrites_nothing_and_leaves_objects_writable() {
    let folder = tempfile::tempdir().unwrap();
    let start = |release: &str| {
        let launch = launch(folder.path(), Backend::Sled);
        launch
            .flag("--disable-admission-plugins=ServiceAccount")
            .flag(format!("--emulated-version={release}"))
            .start()
            .unwrap()
    };
    let label = |value: &str| json!({"metadata": {"labels": {"a": value}}});
    let named = |spec| json!({"metadata": {"name": "a"}, "spec": spec});
    let pod = format!("{PODS}/a");
    let containers = json!([{"name": "c", "image": "i"}]);

    let server = start("1.37");
    let spec = json!({"containers": containers, "hostnameOverride": "h"});
    let (_, stored) = send(server.target(), "POST", PODS, &named(spec));
    let (_, rule) = send(
        server.target(),
        "POST",
        RULES,
        &named(json!({"taint": {"key": "a", "effect": "None"}})),
    );
    drop(server);

    // In 1.34 the feature gate of `hostnameOverride` is off, but the stored pod keeps the field.
    let server = start("1.34");
    assert!(server.log_tail().contains("the store was used as Kubernetes 1.37"));
    assert_eq!(get(server.target(), &pod), stored);
    assert_eq!(get(server.target(), RULES)["code"], 404);
    assert_eq!(send(server.target(), "PATCH", &pod, &label("b")).1["spec"], stored["spec"]);
    drop(server);

    // 1.33 does not know `hostnameOverride`. Dropping it does not count as a change of the pod's
    // immutable spec.
    let server = start("1.33");
    let (code, patched) = send(server.target(), "PATCH", &pod, &label("c"));
    assert_eq!((code, patched["spec"].get("hostnameOverride")), (200, None), "{patched}");
    let spec = json!({"containers": containers, "restartPolicy": "Never", "hostAliases": [{"ip": "010.0.0.1"}]});
    assert_eq!(
        send(server.target(), "POST", JOBS, &named(json!({"template": {"spec": spec}}))).0,
        201
    );
    drop(server);

    // The stored Job has an IP address with a leading zero, which 1.37 rejects in a new Job.
    let server = start("1.37");
    assert_eq!(get(server.target(), &format!("{RULES}/a")), rule);
    let (_, job) = send(server.target(), "PATCH", &format!("{JOBS}/a"), &label("d"));
    assert_eq!(job["metadata"]["generation"], 1, "{job}");
}

#[test]
fn data_of_the_default_release_opens_as_the_next_and_back() {
    let folder = tempfile::tempdir().unwrap();
    let start = |release: &str| {
        launch(folder.path(), Backend::Sled)
            .flag("--disable-admission-plugins=ServiceAccount")
            .flag("--feature-gates=CSIVolumeHealth=true")
            .flag(format!("--emulated-version={release}"))
            .start()
            .unwrap()
    };

    let pod = json!({"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c", "image": "i"}],
        "volumes": [{"name": "v"}]}});
    let (_, mut stored) = send(start("1.37").target(), "POST", PODS, &pod);
    let path = format!("{PODS}/a/status");
    let fields = ["volumeHealth", "volumeStatuses"];

    // Each release knows only one of the two fields, and drops the other when it writes.
    for (release, own) in [("1.37", fields[0]), ("1.38", fields[1]), ("1.37", fields[0])] {
        let server = start(release);
        assert_eq!(get(server.target(), &path), stored);
        (_, stored) =
            send(server.target(), "PATCH", &path, &json!({"status": {own: [{"name": "v"}]}}));
        let present = fields.into_iter().filter(|field| stored["status"][field].is_array());
        assert_eq!(Vec::from_iter(present), [own], "{stored}");
        assert_eq!(stored["metadata"]["generation"], 1);
    }
}

/// Creates an object on a server with `flags[0]`, restarts it with `flags[1]`, and returns the
/// responses to `requests`.
fn after_restart<const N: usize>(
    flags: [&str; 2],
    (collection, mut object): (&str, Value),
    requests: [(&str, &str, Value); N],
) -> [(u16, Value); N] {
    let folder = tempfile::tempdir().unwrap();
    let start = |flags: &str| {
        let launch = launch(folder.path(), Backend::Sled);
        flags.split_whitespace().fold(launch, Launch::flag).start().unwrap()
    };
    object["metadata"] = json!({"name": "a"});
    let (code, stored) = send(start(flags[0]).target(), "POST", collection, &object);
    assert_eq!(code, 201, "{stored}");
    let server = start(flags[1]);
    requests.map(|(method, path, body)| send(server.target(), method, path, &body))
}

#[test]
fn a_change_of_gates_is_no_change_of_a_stored_spec() {
    let rule =
        json!({"action": "RestartAllContainers", "exitCodes": {"operator": "In", "values": [1]}});
    let needs_two_gates =
        json!({"name": "c", "image": "i", "restartPolicy": "Never", "restartPolicyRules": [rule]});
    let new_default = "--emulated-version=1.34 --feature-gates=MaxUnavailableStatefulSet=true";
    for (flags, container) in [
        (["", "--feature-gates=AllBeta=false"], needs_two_gates),
        (["--emulated-version=1.34", new_default], json!({"name": "c", "image": "i"})),
    ] {
        let metadata = json!({"labels": {"a": "b"}});
        let template = json!({"metadata": metadata, "spec": {"containers": [container]}});
        let set = json!({"spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}});
        let [(_, patched)] = after_restart(
            flags,
            (SETS, set),
            [("PATCH", &format!("{SETS}/a"), json!({"metadata": metadata}))],
        );
        assert_eq!(patched["metadata"]["generation"], 1, "{patched}");
    }
}

#[test]
fn an_ip_with_a_leading_zero_is_accepted_only_if_it_is_already_stored() {
    let with =
        |addresses: &[&str]| json!({"spec": {"ports": [{"port": 80}], "externalIPs": addresses}});
    let path = format!("{SERVICES}/a");
    let patches = [["192.0.2.1", "010.0.0.1"], ["192.0.2.1", "011.0.0.2"]]
        .map(|it| ("PATCH", &*path, with(&it)));
    let responses =
        after_restart(["--emulated-version=1.34", ""], (SERVICES, with(&["010.0.0.1"])), patches);
    assert_eq!(responses.map(|(code, _)| code), [200, 422]);
}

#[test]
fn webhooks_and_addresses_stay_in_force_when_their_resources_are_disabled() {
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]});
    let webhook = webhook_entry(json!({"rules": [rule],
        "clientConfig": {"service": {"namespace": "default", "name": "absent"}}}));
    let service = |name| json!({"metadata": {"name": name}, "spec": {"clusterIP": "10.0.0.9", "ports": [{"port": 80}]}});
    let requests = [
        ("GET", WEBHOOKS, Value::Null),
        ("POST", "/api/v1/namespaces/default/secrets", json!({"metadata": {"name": "a"}})),
        ("POST", SERVICES, service("a")),
        ("POST", SERVICES, service("b")),
    ];
    let disabled =
        "--runtime-config=admissionregistration.k8s.io/v1=false,networking.k8s.io/v1=false";
    let responses =
        after_restart(["", disabled], (WEBHOOKS, json!({"webhooks": [webhook]})), requests);
    assert_eq!(responses.map(|(code, _)| code), [404, 500, 201, 422]);
}

#[test]
fn a_write_to_scale_does_not_count_the_defaults_of_another_release_as_a_change() {
    let labels = json!({"a": "b"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let set = json!({"spec": {"selector": {"matchLabels": labels}, "template": template}});
    let [(code, scale), (_, set)] = after_restart(
        ["--emulated-version=1.33", "--emulated-version=1.37"],
        (SETS, set),
        [
            ("PATCH", &format!("{SETS}/a/scale"), json!({"spec": {"replicas": 1}})),
            ("PATCH", &format!("{SETS}/a"), json!({})),
        ],
    );
    assert_eq!(code, 200, "{scale}");
    assert_eq!(set["metadata"]["generation"], 1, "{set}");
}
