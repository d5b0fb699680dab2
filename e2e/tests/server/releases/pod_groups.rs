//! Workloads and PodGroups. The expected results are derived from Kubernetes' source code.

use eventually::wait_for;
use serde_json::{Value, json};

use super::rules::{assert_causes, named, write};
use super::{get, start};
use crate::support::{PODS, send};

const GATE: &str = "--feature-gates=GenericWorkload=true";
const VERSION: &str = "--runtime-config=scheduling.k8s.io/v1beta1=true";
const GROUPS: &str = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups";
const WORKLOADS: &str = "/apis/scheduling.k8s.io/v1beta1/namespaces/default/workloads";

fn gang(count: i32) -> Value {
    named(&json!({"schedulingPolicy": {"gang": {"minCount": count}}}))
}

fn leaf(name: &str) -> Value {
    json!({"name": name, "schedulingPolicy": {"basic": {}}})
}

fn with(mut object: Value, field: &str, value: Value) -> Value {
    object[field] = value;
    object
}

#[test]
fn pod_groups_and_workloads_need_their_release_gate_and_api_version() {
    for (release, flags, code) in [
        ("1.37", &[GATE][..], 404),
        ("1.37", &[VERSION], 404),
        ("1.36", &[GATE, VERSION], 404),
        ("1.38", &[GATE, VERSION], 200),
    ] {
        let server = start(release, flags);
        for path in [GROUPS, WORKLOADS, "/openapi/v3/apis/scheduling.k8s.io/v1beta1"] {
            assert_eq!(
                send(server.target(), "GET", path, &Value::Null).0,
                code,
                "{flags:?} {path}"
            );
        }
        if code == 200 {
            let path = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.scheduling.k8s.io";
            wait_for("the APIService")
                .until(|| get(server.target(), path), |found| found["kind"] == "APIService");
            let (_, group) = send(server.target(), "POST", GROUPS, &gang(1));
            assert_eq!(group["spec"]["preemptionPolicy"], "PreemptLowerPriority", "{group}");
        }
    }
}

#[test]
fn a_pod_group_is_admitted_and_validated() {
    let server = start("1.37", &[GATE, VERSION]);
    let target = server.target();
    assert_causes(send(target, "POST", GROUPS, &gang(-1)), &["minCount"]);
    assert_causes(send(target, "POST", GROUPS, &named(&json!({}))), &["schedulingPolicy"]);
    for spec in [json!({"priorityClassName": "none"}), json!({"priority": 1})] {
        assert_eq!(send(target, "POST", GROUPS, &named(&spec)).0, 403, "{spec}");
    }

    let class = json!({"metadata": {"name": "usual"}, "value": 7, "globalDefault": true});
    write(target, "POST", "/apis/scheduling.k8s.io/v1/priorityclasses", &class);
    let spec = json!({"schedulingPolicy": {"gang": {"minCount": 2}}, "disruptionMode": {"single": {}},
        "priorityClassName": "usual", "priority": 7});
    assert_eq!(send(target, "POST", GROUPS, &gang(2)).1["spec"], spec);

    let path = format!("{GROUPS}/a");
    write(target, "PATCH", &path, &gang(3));
    assert_causes(send(target, "PATCH", &path, &named(&json!({"priority": 8}))), &["priority"]);
    assert_causes(send(target, "PUT", &path, &named(&spec)), &["resourceVersion"]);
    let status =
        json!({"status": {"conditions": [{"type": "A", "status": "True", "reason": "A"}]}});
    assert_causes(send(target, "PATCH", &format!("{path}/status"), &status), &["TransitionTime"]);

    let review = json!({"spec": {"user": "system:kube-scheduler",
        "resourceAttributes": {"verb": "watch", "group": "scheduling.k8s.io", "resource": "podgroups"}}});
    let reviews = "/apis/authorization.k8s.io/v1/subjectaccessreviews";
    assert_eq!(send(target, "POST", reviews, &review).1["status"]["allowed"], true);
}

#[test]
fn a_deleted_pod_group_stays_until_its_pods_have_ended() {
    let server = start("1.37", &[GATE, VERSION, "--controllers=podgroup-protection"]);
    let target = server.target();
    let wait_until_gone = |name| {
        wait_for("the PodGroup to go")
            .until(|| get(target, &format!("{GROUPS}/{name}")), |group| group["code"] == 404);
    };

    let spec = json!({"containers": [{"name": "c", "image": "i"}], "schedulingGroup": {"podGroupName": "a"}});
    write(target, "POST", PODS, &named(&spec));
    for name in ["a", "unused"] {
        write(target, "POST", GROUPS, &with(gang(1), "metadata", json!({"name": name})));
    }

    write(target, "DELETE", GROUPS, &json!({}));
    wait_until_gone("unused");
    let kept = get(target, &format!("{GROUPS}/a"));
    assert_eq!(kept["metadata"]["finalizers"], json!(["scheduling.k8s.io/podgroup-protection"]));
    write(target, "PATCH", &format!("{PODS}/a/status"), &json!({"status": {"phase": "Failed"}}));
    wait_until_gone("a");
}

#[test]
fn the_templates_of_a_workload_are_validated_as_a_tree() {
    const LEAVES: &str = "podGroupTemplates";
    const COMPOSITES: &str = "compositePodGroupTemplates";
    let server = start("1.37", &[&format!("{GATE},CompositePodGroup=true"), VERSION]);
    let create = |spec| send(server.target(), "POST", WORKLOADS, &named(&spec));
    let tree = |names: &[&str], bottom: Value| {
        let lowest = with(leaf("lowest"), LEAVES, json!([bottom]));
        let wrap = |child, name: &&str| with(leaf(name), COMPOSITES, json!([child]));
        json!({COMPOSITES: [names.iter().fold(lowest, wrap)]})
    };

    let urgent = with(leaf("z"), "priority", json!(1));
    for (spec, end) in [
        (json!({}), "spec"),
        (json!({LEAVES: [leaf("a"), leaf("a")]}), "Templates[1]"),
        (json!({LEAVES: [leaf("a"), urgent]}), "spec"),
        (json!({COMPOSITES: [leaf("a")]}), "Templates[0]"),
        (tree(&[], urgent), "spec"),
        (tree(&["a"], leaf("a")), "podGroupTemplates[0].name"),
        (tree(&["a", "b"], leaf("Z")), "podGroupTemplates[0].name"),
        (tree(&["a", "b", "c"], leaf("z")), "spec.compositePodGroupTemplates[0]"),
    ] {
        assert_causes(create(spec), &[end]);
    }

    let gated = with(leaf("z"), "schedulingConstraints", json!({"topology": [{"key": "a"}]}));
    let (_, created) = create(tree(&["a", "b"], gated));
    let dropped = with(leaf("z"), "schedulingConstraints", Value::Null);
    assert_eq!(created["spec"][COMPOSITES], tree(&["a", "b"], dropped)[COMPOSITES], "{created}");
}

#[test]
fn the_pod_group_protection_plugin_can_be_enabled_and_disabled() {
    for (flag, finalizers) in [
        (
            "--enable-admission-plugins=PodGroupProtection",
            json!(["scheduling.k8s.io/podgroup-protection"]),
        ),
        ("--disable-admission-plugins=PodGroupProtection", Value::Null),
    ] {
        let server = start("1.37", &[GATE, VERSION, flag]);
        let (code, group) = send(server.target(), "POST", GROUPS, &gang(1));
        assert_eq!((code, &group["metadata"]["finalizers"]), (201, &finalizers), "{flag}");
    }
}
