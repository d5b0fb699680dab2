//! Permissions follow the stored ClusterRoles, whatever the roles and policies were before.

use std::collections::BTreeSet;

use e2e::case::{Body, Call};
use e2e::rng::SeededRng;
use eventually::wait_for;
use serde_json::{Value, json};

use super::support::PROMPTLY;
use crate::support::{POLICIES, ROLES, Requests as _, Running, cluster_role_binding};

const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const POLICY_BINDINGS: &str =
    "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings";
/// Each name is shared by a ClusterRole, the only user bound to it, and the
/// ValidatingAdmissionPolicy that matches updates of that role.
const NAMES: [&str; 3] = ["a", "b", "c"];
const GROUP: &str = "example.com";
const STEPS: usize = 80;

/// Patches a role, which is created first if it is missing.
fn patch_role(server: &Running, name: &str, patch: Value) {
    let path = format!("{ROLES}/{name}");
    if server.find(&path).is_none() {
        server.create(ROLES, json!({ "metadata": { "name": name } }));
    }
    let (status, response) = server.patch(&path, patch);
    assert_eq!(status, 200, "{response}");
}

/// Deletes the object if it exists, and creates it otherwise.
fn toggle(server: &Running, collection: &str, name: &str, mut object: Value) {
    let path = format!("{collection}/{name}");
    if server.find(&path).is_some() {
        server.delete_with(&path, "Background");
    } else {
        object["metadata"] = json!({ "name": name });
        server.create(collection, object);
    }
}

fn policy(role: &str) -> Value {
    let rule = json!({
        "apiGroups": ["*"], "apiVersions": ["*"], "operations": ["UPDATE"],
        "resources": ["clusterroles"], "resourceNames": [role],
    });
    json!({ "spec": {
        "matchConstraints": { "resourceRules": [rule] },
        "validations": [{ "expression": "true" }],
    } })
}

fn take_step(server: &Running, rng: &mut SeededRng, step: usize) {
    let index = rng.index(NAMES.len());
    let name = NAMES[index];
    match rng.below(9) {
        0 | 1 => {
            // Each step grants a different resource, so that an outdated rule is detected.
            let resource = format!("step-{step}");
            let rule = json!({ "verbs": ["get"], "apiGroups": [GROUP], "resources": [resource] });
            patch_role(server, name, json!({ "aggregationRule": null, "rules": [rule] }));
        }
        2 | 3 => {
            let rule = json!({ "clusterRoleSelectors": [{ "matchLabels": { "of": name } }] });
            patch_role(server, name, json!({ "aggregationRule": rule }));
        }
        4 | 5 => {
            // Aggregate this role into one that precedes it in `NAMES`, or into none. This avoids
            // aggregation cycles, which would keep old rules alive.
            let whole = NAMES[..index].get(rng.index(index + 1));
            patch_role(server, name, json!({ "metadata": { "labels": { "of": whole } } }));
        }
        6 => toggle(server, ROLES, name, json!({})),
        _ => toggle(server, POLICIES, name, policy(name)),
    }
}

fn resources(rules: &Value) -> BTreeSet<String> {
    let rules = rules.as_array().into_iter().flatten().filter(|rule| rule["apiGroups"][0] == GROUP);
    rules.flat_map(|rule| rule["resources"].as_array().unwrap()).map(Value::to_string).collect()
}

fn permitted(server: &Running, user: &str) -> BTreeSet<String> {
    let review = Call::of("POST", "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews")
        .with_header("Impersonate-User", user)
        .with_body(Body::Json(json!({ "spec": { "namespace": "default" } })));
    let (status, review) = server.call(&review);
    assert_eq!(status, 201, "{review}");
    resources(&review["status"]["resourceRules"])
}

#[test]
#[ignore = "slow: checks permissions after many changes"]
fn permissions_equal_the_stored_rules_after_each_change_of_a_role_or_policy() {
    let server = Running::new();
    for name in NAMES {
        let binding = cluster_role_binding(name, "User", name);
        server.create(BINDINGS, binding);
        let spec = json!({ "policyName": name, "validationActions": ["Deny"] });
        server.create(POLICY_BINDINGS, json!({ "metadata": { "name": name }, "spec": spec }));
    }

    let mut rng = SeededRng::new(1);
    for step in 0..STEPS {
        take_step(&server, &mut rng, step);
        for name in NAMES {
            let read = || {
                let role = server.find(&format!("{ROLES}/{name}")).unwrap_or_default();
                let stored = resources(&role["rules"]);
                let granted = permitted(&server, name);
                // Only an aggregated role may have to wait for its controller.
                if role["aggregationRule"].is_null() {
                    assert_eq!(granted, stored, "role {name} after step {step}");
                }
                (granted, stored)
            };
            wait_for(&format!("the stored permissions of role {name} after step {step}"))
                .within(PROMPTLY)
                .until(read, |(granted, stored)| granted == stored);
        }
    }
}
