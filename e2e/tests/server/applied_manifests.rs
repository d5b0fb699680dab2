//! The `apf` commands merge a manifest into its stored object as `kubectl apply` does.
//!
//! The expected values are those of kubectl and kube-apiserver 1.34.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use crate::support::server_binary;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

fn object(kind: &str, name: &str, spec: &Value) -> Value {
    let version = "flowcontrol.apiserver.k8s.io/v1";
    json!({ "apiVersion": version, "kind": kind, "metadata": { "name": name }, "spec": spec })
}

fn level(name: &str, limited: &Value) -> Value {
    object("PriorityLevelConfiguration", name, &json!({ "type": "Limited", "limited": limited }))
}

/// Runs an `apf` command on `manifests`, and returns its JSON report or its error. An empty `base`
/// stands for the built-in objects.
fn apf(arguments: &str, base: &[Value], manifests: &[Value]) -> Result<Value, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(server_binary());
    command.arg("apf").args(arguments.split(' ')).args(["-o", "json"]).current_dir(&folder);
    for (flag, items) in [("base", base), ("filename", manifests)] {
        if !items.is_empty() {
            let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
            fs::write(folder.path().join(flag), list.to_string()).unwrap();
            command.arg(format!("--{flag}={flag}"));
        }
    }
    let output = command.output().unwrap();
    serde_json::from_slice(&output.stdout).map_err(|_| String::from_utf8(output.stderr).unwrap())
}

/// Returns a level's minimum seats (after lending all that it may) and its nominal seats.
fn seats(name: &str, base: &[Value], manifests: &[Value]) -> [u64; 2] {
    let report = apf("lint", base, manifests).unwrap();
    let row = report["levels"].as_array().unwrap().iter().find(|row| row["name"] == name).unwrap();
    ["least", "nominal"].map(|column| row[column].as_u64().unwrap())
}

#[test]
fn a_built_in_level_keeps_the_fields_that_its_manifest_omits() {
    let low = |limited: Value| level("workload-low", &limited);
    let shares =
        low(json!({ "nominalConcurrencyShares": 110, "limitResponse": { "type": "Queue" } }));
    let lending = |percent: Value| {
        low(json!({ "lendablePercent": percent, "limitResponse": { "type": "Queue" } }))
    };
    let mut old_version = low(json!({ "assuredConcurrencyShares": 110 }));
    old_version["apiVersion"] = json!("flowcontrol.apiserver.k8s.io/v1beta2");

    for (manifests, expected) in [
        (vec![shares.clone()], [26, 259]),
        (vec![old_version], [26, 259]),
        (vec![lending(json!(0))], [245, 245]),
        (vec![lending(Value::Null)], [245, 245]),
        // The second manifest removes what the first has set.
        (vec![lending(json!(50)), shares], [259, 259]),
    ] {
        assert_eq!(seats("workload-low", &[], &manifests), expected, "{manifests:?}");
    }
}

#[test]
fn a_built_in_flow_schema_keeps_its_rules_and_precedence() {
    let spec = json!({ "priorityLevelConfiguration": { "name": "workload-high" } });
    let manifests = [object("FlowSchema", "service-accounts", &spec)];
    let explain = "explain --as system:serviceaccount:a:b GET /api/v1/pods";
    let report = apf(explain, &[], &manifests).unwrap().to_string();
    assert!(report.contains("workload-high") && report.contains("9000"), "{report}");
}

#[test]
fn a_kept_field_that_makes_the_object_invalid_is_named_with_the_way_out() {
    let with = |response: Value| [level("global-default", &json!({ "limitResponse": response }))];
    let error = apf("lint", &[], &with(json!({ "type": "Reject" }))).unwrap_err();
    assert!(error.contains("queuing: Forbidden") && error.contains("null to remove it"), "{error}");
    apf("lint", &[], &with(json!({ "type": "Reject", "queuing": null }))).unwrap();
}

#[test]
fn a_field_of_a_dump_stays_unless_the_users_tool_had_set_it() {
    let without = json!({ "limitResponse": { "type": "Reject" } });
    let lending = json!({ "lendablePercent": 100, "limitResponse": { "type": "Reject" } });
    let applied = |limited: &Value| json!({ LAST_APPLIED: level("a", limited).to_string() });
    let autoupdate = |value: &str| json!({ "apf.kubernetes.io/autoupdate-spec": value });
    for (name, annotations, still_lends) in [
        ("workload-low", autoupdate("false"), true),
        ("workload-low", applied(&lending), false),
        ("vendors", autoupdate("true"), true),
        ("edited", applied(&without), true),
        ("applied", applied(&lending), false),
        ("from-helm", json!({}), false),
    ] {
        let mut stored = level(name, &lending);
        stored["metadata"]["annotations"] = annotations;
        let schema = json!({ "priorityLevelConfiguration": { "name": name } });
        let base = [stored, object("FlowSchema", "a", &schema)];
        let [least, _] = seats(name, &base, &[level(name, &without)]);
        assert_eq!(least == 0, still_lends, "{base:?}");
    }
}
