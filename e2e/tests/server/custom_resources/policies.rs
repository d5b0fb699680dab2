//! ValidatingAdmissionPolicies and their bindings.

use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{ADMISSION, CONFIG_MAPS, Requests as _, Running, json_call};

pub(crate) fn policy(name: &str, spec: &Value) -> Value {
    let mut policy = json!({ "metadata": { "name": name }, "spec": {
        "matchConstraints": { "resourceRules": [{ "operations": ["CREATE", "UPDATE"],
            "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"] }] },
    } });
    for (field, value) in spec.as_object().unwrap() {
        policy["spec"][field] = value.clone();
    }
    policy
}

pub(crate) fn binding(name: &str, spec: &Value) -> Value {
    json!({ "metadata": { "name": name }, "spec": spec })
}

pub(crate) fn define(running: &Running, policy: Value, bindings: &[Value]) {
    running.call_ok("POST", &format!("{ADMISSION}/validatingadmissionpolicies"), policy);
    for binding in bindings {
        let path = format!("{ADMISSION}/validatingadmissionpolicybindings");
        running.call_ok("POST", &path, binding.clone());
    }
}

pub(crate) fn config_map(name: &str, data: &Value) -> Value {
    json!({ "metadata": { "name": name }, "data": data })
}

fn rejected(running: &Running, body: &Value) -> Value {
    let path = format!("{CONFIG_MAPS}?dryRun=All");
    let create = || running.send("POST", &path, body.clone());
    wait_for(&format!("the rejection of {body}")).until(create, |(status, _)| *status >= 400).1
}

/// Creates a policy that denies ConfigMaps named `marker`, and waits until it is in effect.
pub(crate) fn deny_marked(running: &Running) {
    let spec = json!({ "validations": [{ "expression": "object.metadata.name != 'marker'" }] });
    let bound = json!({ "policyName": "marked", "validationActions": ["Deny"] });
    define(running, policy("marked", &spec), &[binding("marked", &bound)]);
    rejected(running, &config_map("marker", &json!({})));
}

#[test]
fn a_policy_denies_with_its_own_message_and_reason() {
    let running = Running::new();
    let spec = json!({
        "variables": [{ "name": "size", "expression": "size(object.data)" }],
        "validations": [
            { "expression": "variables.size < 3", "messageExpression":
                "string(variables.size) + ' are too many for ' + request.userInfo.username" },
            { "expression": "!('secret' in object.data)", "reason": "Forbidden", "message": "hush" },
            { "expression": "oldObject == null || object.data == oldObject.data" },
        ],
    });
    let bound = json!({ "policyName": "small", "validationActions": ["Deny"] });
    define(&running, policy("small", &spec), &[binding("small-binding", &bound)]);

    let status = rejected(&running, &config_map("a", &json!({ "a": "1", "b": "2", "c": "3" })));
    let message = "ValidatingAdmissionPolicy 'small' with binding 'small-binding' denied request: \
        3 are too many for admin";
    assert_eq!(status["message"], format!("configmaps \"a\" is forbidden: {message}"));
    assert_eq!((&status["reason"], &status["code"]), (&json!("Invalid"), &json!(422)));
    assert_eq!(status["details"]["causes"], json!([{ "message": message }]));

    let status = rejected(&running, &config_map("a", &json!({ "secret": "1" })));
    assert_eq!((&status["reason"], &status["code"]), (&json!("Forbidden"), &json!(403)));

    running.call_ok("POST", CONFIG_MAPS, config_map("a", &json!({ "a": "1" })));
    let (code, status) =
        running.patch(&format!("{CONFIG_MAPS}/a"), json!({ "data": { "a": "2" } }));
    assert_eq!(code, 422);
    let end = "failed expression: oldObject == null || object.data == oldObject.data";
    assert!(status["message"].as_str().unwrap().ends_with(end), "{status}");
    assert_eq!(running.delete(&format!("{CONFIG_MAPS}/a")).0, 200);
}

#[test]
fn bindings_select_params_and_validation_actions() {
    let running = Running::new();
    running.call_ok("POST", CONFIG_MAPS, config_map("limits", &json!({ "max": "1" })));
    let spec = json!({
        "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConditions": [{ "name": "other", "expression": "object.metadata.name != 'limits'" }],
        "validations": [{ "expression": "size(object.data) <= int(params.data.max)" }],
    });

    let bound = |name: &str, action: &str, selected: &str| {
        binding(
            name,
            &json!({ "policyName": "limited", "validationActions": [action],
            "matchResources": { "objectSelector": { "matchLabels": { "on": selected } } },
            "paramRef": { "name": name, "parameterNotFoundAction": "Deny" } }),
        )
    };
    define(
        &running,
        policy("limited", &spec),
        &[bound("limits", "Warn", "warned"), bound("nothing", "Deny", "denied")],
    );

    let labelled = |label: &str| {
        let mut map = config_map("a", &json!({ "a": "1", "b": "2" }));
        map["metadata"]["labels"] = json!({ "on": label });
        map
    };
    let status = rejected(&running, &labelled("denied"));
    let end = "ValidatingAdmissionPolicy 'limited' with binding 'nothing' denied request: failed to \
        configure binding: no params found for policy binding with `Deny` parameterNotFoundAction";
    assert!(status["message"].as_str().unwrap().ends_with(end), "{status}");

    let call = json_call("POST", CONFIG_MAPS, labelled("warned"));
    let response = running.response(&call);
    assert_eq!(response.head.status, 201);
    let warnings = response.head.header("warning");
    assert_eq!(
        warnings,
        Some(
            "299 - \"Validation failed for ValidatingAdmissionPolicy 'limited' with \
        binding 'limits': failed expression: size(object.data) <= int(params.data.max)\""
        )
    );

    running.call_ok("POST", CONFIG_MAPS, config_map("b", &json!({ "a": "1", "b": "2" })));
}

#[test]
fn expressions_that_do_not_compile_are_rejected() {
    let running = Running::new();
    let spec =
        json!({ "validations": [{ "expression": "object.a + " }, { "expression": "params" }] });
    let path = format!("{ADMISSION}/validatingadmissionpolicies");
    let (status, rejected) = running.send("POST", &path, policy("bad", &spec));
    assert_eq!(status, 422);
    let causes = rejected["details"]["causes"].as_array().unwrap();
    let fields: Vec<&Value> = causes.iter().map(|cause| &cause["field"]).collect();
    assert_eq!(fields, ["spec.validations[0].expression", "spec.validations[1].expression"]);
    deny_marked(&running);
}

#[test]
fn a_loop_sees_its_items_in_a_policy_without_variables() {
    let running = Running::new();
    let spec =
        json!({ "validations": [{ "expression": "object.data.all(key, key != 'secret')" }] });
    let bound = json!({ "policyName": "keys", "validationActions": ["Deny"] });
    define(&running, policy("keys", &spec), &[binding("keys", &bound)]);
    rejected(&running, &config_map("a", &json!({ "a": "1", "secret": "1" })));
    running.call_ok("POST", CONFIG_MAPS, config_map("a", &json!({ "a": "1" })));
}

#[test]
fn policies_see_decoded_objects_whichever_fields_the_client_sent() {
    let running = Running::new();
    let accounts = "/api/v1/namespaces/default/serviceaccounts";
    let sets = "/apis/apps/v1/namespaces/default/replicasets";
    let named = json!({ "metadata": { "name": "a" } });
    let labels = json!({ "a": "a" });
    let template = json!({ "metadata": { "labels": labels },
        "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    let spec = json!({ "selector": { "matchLabels": labels }, "template": template });
    running.call_ok("POST", accounts, named.clone());
    running.call_ok("POST", sets, json!({ "metadata": { "name": "a" }, "spec": spec }));

    let rule = json!({ "operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"],
        "resources": ["serviceaccounts", "serviceaccounts/token", "replicasets/scale"] });
    let spec = json!({ "matchConstraints": { "resourceRules": [rule] }, "validations": [
        { "expression": "object.metadata.namespace == 'default'" },
        { "expression": "oldObject == null || has(object.metadata.resourceVersion)" },
        { "expression": "!object.?spec.replicas.hasValue()" },
    ] });
    let bound = json!({ "policyName": "seen", "validationActions": ["Deny"] });
    define(&running, policy("seen", &spec), &[binding("seen", &bound)]);
    deny_marked(&running);

    running.call_ok("POST", &format!("{accounts}/a/token"), json!({ "spec": {} }));
    running.call_ok("PUT", &format!("{accounts}/a"), named);
    let scale =
        |to: u8| running.patch(&format!("{sets}/a/scale"), json!({ "spec": { "replicas": to } })).0;
    assert_eq!([2, 0].map(scale), [422, 200]);
}
