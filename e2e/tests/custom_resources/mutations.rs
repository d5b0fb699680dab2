//! MutatingAdmissionPolicies, as kube-apiserver answered (Kubernetes 1.37.2), and what policies may ask
//! the authorizer.

use e2e::clock::poll;
use serde_json::{Value, json};

use crate::policies::{GROUP, MAPS, binding, map, policy};
use crate::support::{PAUSE, Running, WAIT};

fn apply(expression: &str) -> Value {
    json!({ "patchType": "ApplyConfiguration", "applyConfiguration": { "expression": expression } })
}

fn patch(expression: &str) -> Value {
    json!({ "patchType": "JSONPatch", "jsonPatch": { "expression": expression } })
}

/// A policy that marks what it looked at, and then changes it. What `spec` says comes on top.
fn define(running: &Running, name: &str, mutations: &[Value], spec: &Value, bound: &Value) {
    let mut policy =
        policy(name, &json!({ "reinvocationPolicy": "Never", "mutations": mutations }));
    let mut binding = binding(name, &json!({ "policyName": name }));
    for (member, value) in spec.as_object().unwrap() {
        policy["spec"][member] = value.clone();
    }
    for (member, value) in bound.as_object().unwrap() {
        binding["spec"][member] = value.clone();
    }
    running.done("POST", &format!("{GROUP}/mutatingadmissionpolicies"), policy);
    running.done("POST", &format!("{GROUP}/mutatingadmissionpolicybindings"), binding);
}

fn remove(running: &Running, name: &str) {
    for plural in ["mutatingadmissionpolicybindings", "mutatingadmissionpolicies"] {
        assert_eq!(running.call("DELETE", &format!("{GROUP}/{plural}/{name}"), None).0, 200);
    }
}

/// What becomes of a ConfigMap, once it is not any more what it was sent as.
fn created(running: &Running) -> (u16, Value) {
    let body = map("a", &json!({ "k": "v" }));
    let path = format!("{MAPS}?dryRun=All");
    let found = poll(WAIT, PAUSE, || {
        let (status, value) = running.call("POST", &path, Some(body.clone()));
        (status != 201 || value["data"] != body["data"]).then_some((status, value))
    });
    found.unwrap_or_else(|| panic!("nothing was changed or refused"))
}

/// The same with a policy that has but this to say.
fn changed_by(running: &Running, mutations: &[Value], spec: &Value) -> (u16, Value) {
    define(running, "p", mutations, spec, &json!({}));
    let answer = created(running);
    remove(running, "p");
    // Until the policy is not in use any more.
    let body = map("b", &json!({ "k": "v" }));
    let path = format!("{MAPS}?dryRun=All");
    let gone = poll(WAIT, PAUSE, || {
        let (status, value) = running.call("POST", &path, Some(body.clone()));
        (status == 201 && value["data"] == body["data"]).then_some(())
    });
    assert!(gone.is_some());
    answer
}

#[test]
fn policies_change_objects_in_both_ways() {
    let running = Running::new();
    let spec = json!({ "variables": [
        { "name": "unused", "expression": "object.nothing.at.all" },
        { "name": "n", "expression": "size(object.data)" }] });
    let mutations = [
        apply(
            "Object{metadata: Object.metadata{labels: {'a': 'b'}}, data: {'n': string(variables.n)}}",
        ),
        patch(
            "[JSONPatch{op: 'add', path: '/data/' + jsonpatch.escapeKey('m'), value: object.data.n}]",
        ),
        patch(
            "[JSONPatch{op: 'test', path: '/data/k', value: 'x'}, JSONPatch{op: 'remove', path: '/data'}]",
        ),
    ];
    let (status, made) = changed_by(&running, &mutations, &spec);
    assert_eq!((status, &made["data"]), (201, &json!({ "k": "v", "n": "1", "m": "1" })), "{made}");
    assert_eq!(made["metadata"]["labels"], json!({ "a": "b" }));
    let managed_fields = &made["metadata"]["managedFields"];
    // What admission adds on creation nobody owns.
    assert_eq!(
        managed_fields[0]["fieldsV1"],
        json!({ "f:data": { ".": {}, "f:k": {} } }),
        "{managed_fields}"
    );
    assert_eq!(managed_fields[1], Value::Null);
}

#[test]
fn what_a_policy_cannot_do_is_refused_in_kube_apiservers_words() {
    let running = Running::new();
    let failed =
        |why: &str| (403, "Invalid", format!("policy 'p' with binding 'p' denied request: {why}"));
    let internal = |why: &str| (500, "InternalError", format!("Internal error occurred: {why}"));
    for (mutation, (code, reason, message)) in [
        (
            apply("Object{spec: Object.spec{a: 1}}"),
            failed(
                "error applying patch: failed to convert patch object to typed object: .spec: field \
                not declared in schema",
            ),
        ),
        (
            apply("Object{metadata: Object.meta{labels: {'a': 'b'}}}"),
            failed(
                "type mismatch: unexpected type name \"Object.meta\", expected \"Object.metadata\", \
                which matches field name path from root Object type",
            ),
        ),
        (
            apply("Object{data: {'a': object.foo.bar}}"),
            failed(
                "expression 'Object{data: {'a': object.foo.bar}}' resulted in error: no such key: foo",
            ),
        ),
        (
            patch("[JSONPatch{op: 'remove', path: '/data/zz'}]"),
            failed(
                "JSON Patch: error in remove for path: '/data/zz': Unable to remove nonexistent key: \
                zz: missing value",
            ),
        ),
        (
            patch("[JSONPatch{op: 'add', path: '/spec', value: {'a': 1}}]"),
            internal("strict decoding error: unknown field \"spec\""),
        ),
    ] {
        let (status, answer) = changed_by(&running, &[mutation], &json!({}));
        assert_eq!((status, &answer["reason"]), (code, &json!(reason)), "{answer}");
        assert_eq!(answer["message"], message);
        let details = &answer["details"];
        let cause = message.strip_prefix("Internal error occurred: ").unwrap_or(&message);
        assert_eq!(details["causes"], json!([{ "message": cause }]));
    }
    // One that fails is passed over if the policy says so; the next one is not.
    let mutations = [apply("Object{data: {'a': object.foo}}"), apply("Object{data: {'b': 'b'}}")];
    let (_, made) = changed_by(&running, &mutations, &json!({ "failurePolicy": "Ignore" }));
    assert_eq!(made["data"], json!({ "k": "v", "b": "b" }));
    let (_, answer) = changed_by(
        &running,
        &mutations[..1],
        &json!({ "paramKind":
        { "apiVersion": "example.com/v1", "kind": "Bar" } }),
    );
    assert_eq!(answer["reason"], "Forbidden");
    assert_eq!(
        answer["message"],
        "policy \"p\" denied request: failed to configure policy: failed to find resource referenced \
         by paramKind: 'example.com/v1, Kind=Bar'"
    );
}

#[test]
fn policies_are_applied_again_if_they_want_to() {
    let running = Running::new();
    let count = [apply("Object{data: {'c': string(int(object.?data.?c.orValue('0')) + 1)}}")];
    let (_, made) = changed_by(&running, &count, &json!({}));
    assert_eq!(made["data"]["c"], "1");
    let (_, made) = changed_by(&running, &count, &json!({ "reinvocationPolicy": "IfNeeded" }));
    assert_eq!(made["data"]["c"], "2");
}

#[test]
fn bindings_choose_parameters_for_changes() {
    let running = Running::new();
    running.done("POST", MAPS, map("params", &json!({ "x": "from" })));
    let spec = json!({ "paramKind": { "apiVersion": "v1", "kind": "ConfigMap" },
        "matchConditions": [{ "name": "other", "expression":
            "object.metadata.name != 'params' && namespaceObject == null" }] });
    let reference = json!({ "paramRef": { "name": "params", "parameterNotFoundAction": "Deny" } });
    let mutation = apply(
        "Object{data: {'a': string(params.data.x), 'n': namespaceObject.metadata.name, \
         'kind': string(has(params.kind))}}",
    );
    define(&running, "p", &[mutation], &spec, &reference);
    let (_, made) = created(&running);
    let expected = json!({ "k": "v", "a": "from", "n": "default", "kind": "false" });
    assert_eq!(made["data"], expected, "{made}");
    assert_eq!(running.call("DELETE", &format!("{MAPS}/params"), None).0, 200);
    let (status, answer) = created(&running);
    assert_eq!((status, &answer["reason"]), (403, &json!("Forbidden")));
    assert_eq!(
        answer["message"],
        "policy 'p' with binding 'p' denied request: failed to configure binding: no params found for \
         policy binding with `Deny` parameterNotFoundAction"
    );
}

#[test]
fn policies_may_ask_what_senders_may_do() {
    let running = Running::new();
    let mutation = apply(
        "Object{data: {\
         'own': string(authorizer.requestResource.check('create').allowed()), \
         'account': string(authorizer.serviceAccount('default', 'default').group('').resource('pods')\
            .namespace('default').check('list').allowed())}}",
    );
    let (status, made) = changed_by(&running, &[mutation], &json!({}));
    let expected = json!({ "k": "v", "own": "true", "account": "false" });
    assert_eq!((status, &made["data"]), (201, &expected), "{made}");
    // More than two questions cost too much.
    let ask = "authorizer.path('/healthz').check('get').allowed()";
    let mutation = apply(&format!("{ask} && {ask} && {ask} ? Object{{}} : Object{{}}"));
    let (status, answer) = changed_by(&running, &[mutation], &json!({}));
    assert_eq!(status, 403);
    let end = "operation cancelled: actual cost limit exceeded";
    assert!(answer["message"].as_str().unwrap().ends_with(end), "{answer}");
}

#[test]
fn authors_of_policies_are_told_what_objects_do_not_have() {
    let running = Running::new();
    let mut policy = policy(
        "typed",
        &json!({ "validations": [
        { "expression": "object.data.size() > object.foo" }, { "expression": "object.metadata.name == 'a'" }] }),
    );
    let plural = format!("{GROUP}/validatingadmissionpolicies");
    let made = running.done("POST", &plural, policy.clone());
    assert_eq!(made["metadata"]["generation"], 1);
    let path = format!("{plural}/typed");
    let seen = |generation: i64| {
        move |_: u16, policy: &Value| policy["status"]["observedGeneration"] == generation
    };
    let told = running.until(&path, seen(1));
    assert_eq!(
        told["status"]["typeChecking"]["expressionWarnings"],
        json!([{ "fieldRef": "spec.validations[0].expression", "warning":
            "/v1, Kind=ConfigMap: ERROR: <input>:1:28: undefined field 'foo'\n | object.data.size() > \
             object.foo\n | ...........................^\n" }])
    );
    policy["spec"]["validations"] = json!([{ "expression": "object.data.size() > 1" }]);
    policy["metadata"]["resourceVersion"] = told["metadata"]["resourceVersion"].clone();
    running.done("PUT", &path, policy);
    let told = running.until(&path, seen(2));
    assert_eq!(told["status"]["typeChecking"]["expressionWarnings"], Value::Null);
}
