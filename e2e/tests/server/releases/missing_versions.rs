//! Webhooks and policies whose rules name an API version that kube-apiserver serves and this server
//! does not.

use e2e::case::{Body, Call};
use e2e::target::Target;
use eventually::wait_for;
use serde_json::{Value, json};

use super::start;
use crate::support::{ADMISSION, send, webhook_entry};

fn rules(version: &str) -> Value {
    json!([{"apiGroups": ["*"], "apiVersions": [version], "operations": ["*"], "resources": ["*"]}])
}

fn add(target: &Target, plural: &str, name: &str, mut object: Value) {
    object["metadata"] = json!({"name": name});
    let (code, body) = send(target, "POST", &format!("{ADMISSION}/{plural}"), &object);
    assert_eq!(code, 201, "{body}");
}

/// Adds a policy `name` that denies objects labelled `case=<name>`, and its binding. `matched` is
/// the policy's `matchConstraints`, and `bound` the binding's `matchResources`.
fn deny(target: &Target, name: &str, mut matched: Value, bound: &Value) {
    matched["objectSelector"] = json!({"matchLabels": {"case": name}});
    let spec = json!({"matchConstraints": matched, "validations": [{"expression": "false"}]});
    add(target, "validatingadmissionpolicies", name, json!({"spec": spec}));
    let spec = json!({"policyName": name, "validationActions": ["Deny"], "matchResources": bound});
    add(target, "validatingadmissionpolicybindings", name, json!({"spec": spec}));
}

fn create(target: &Target, case: &str) -> (u16, Value) {
    let class = json!({"metadata": {"name": "a", "labels": {"case": case}}, "spec": {}});
    send(target, "POST", "/apis/resource.k8s.io/v1/deviceclasses?dryRun=All", &class)
}

#[test]
fn a_policy_for_a_missing_version_counts_only_if_that_is_enabled() {
    let of = |version| json!({"resourceRules": rules(version)});
    let exact = json!({"resourceRules": rules("v1beta1"), "matchPolicy": "Exact"});
    let excluded = json!({"resourceRules": rules("v1"), "excludeResourceRules": rules("v1beta1")});
    let others = json!({"objectSelector": {"matchLabels": {"a": "b"}}});
    let cases = [
        ("beta", of("v1beta1"), json!({}), [201, 500]),
        ("removed", of("v1alpha3"), json!({}), [201, 201]),
        ("exact", exact, json!({}), [201, 201]),
        ("unbound", of("v1beta1"), others, [201, 201]),
        ("excluded", excluded, json!({}), [422, 201]),
        ("binding", of("v1"), of("v1beta1"), [201, 422]),
        ("served", of("v1"), json!({}), [422, 422]),
    ];

    for (index, key) in ["api/ga", "api/all"].into_iter().enumerate() {
        let server = start("1.34", &[&format!("--runtime-config={key}=true")]);
        let target = server.target();
        for (name, matched, bound, _) in &cases {
            deny(target, name, matched.clone(), bound);
        }
        wait_for("the last policy").until(|| create(target, "served").0, |code| *code == 422);
        for (name, _, _, codes) in &cases {
            assert_eq!(create(target, name).0, codes[index], "{key}: {name}");
        }
    }
}

#[test]
fn a_webhook_for_a_missing_version_fails_requests_until_it_is_deleted() {
    let server = start("1.34", &["--runtime-config=resource.k8s.io/v1beta1=true"]);
    let target = server.target();
    let webhook = webhook_entry(json!({"rules": rules("v1beta1"),
        "clientConfig": {"service": {"namespace": "default", "name": "none"}}}));
    for plural in ["mutatingwebhookconfigurations", "validatingwebhookconfigurations"] {
        add(target, plural, "a", json!({"webhooks": [webhook]}));
        let (_, status) = wait_for("the error").until(|| create(target, "a"), |it| it.0 == 500);
        assert!(
            status.to_string().contains("only as resource.k8s.io/v1beta1, which a flag enables"),
            "{status}"
        );
        assert_eq!(send(target, "DELETE", &format!("{ADMISSION}/{plural}/a"), &json!({})).0, 200);
        wait_for("the deletion").until(|| create(target, "a").0, |code| *code == 201);
    }
}

#[test]
fn a_rule_for_a_missing_version_is_skipped_with_a_warning_unless_it_fails_closed() {
    let server = start("1.34", &["--runtime-config=resource.k8s.io/v1beta1=true"]);
    let target = server.target();
    for kind in ["mutating", "validating"] {
        let webhook = webhook_entry(
            json!({"name": format!("{kind}.example.com"), "rules": rules("v1beta1"), "failurePolicy": "Ignore",
            "clientConfig": {"service": {"namespace": "default", "name": "none"}}}),
        );
        add(target, &format!("{kind}webhookconfigurations"), "a", json!({"webhooks": [webhook]}));
    }

    for (name, on_failure, action) in
        [("ignoring", "Ignore", "Deny"), ("auditing", "Fail", "Audit")]
    {
        let spec = json!({"matchConstraints": {"resourceRules": rules("v1beta1")},
            "failurePolicy": on_failure, "validations": [{"expression": "false"}]});
        add(target, "validatingadmissionpolicies", name, json!({"spec": spec}));
        let spec = json!({"policyName": name, "validationActions": [action]});
        add(target, "validatingadmissionpolicybindings", name, json!({"spec": spec}));
    }

    let class = Body::Json(json!({"metadata": {"name": "a"}, "spec": {}}));
    let call = Call::of("POST", "/apis/resource.k8s.io/v1/deviceclasses").with_body(class);
    let head = target.call(&call).unwrap().head;
    assert_eq!(head.status, 201);
    for name in ["mutating.example.com", "validating.example.com", "ignoring", "auditing"] {
        let warning = format!(r#"{name}\" was skipped: it matches this request only as"#);
        assert!(head.headers.iter().any(|(_, value)| value.contains(&warning)), "{name}");
    }
}

#[test]
fn only_a_condition_on_the_user_exempts_from_a_rule_for_a_missing_version() {
    let server = start("1.34", &["--runtime-config=api/all=true"]);
    let target = server.target();
    let cases = [
        ("other", "request.userInfo.username == 'driver'", 201),
        ("same", "request.userInfo.username != 'driver'", 500),
        ("error", "request.userInfo.extra['none'][0] == 'a'", 500),
        ("version", "request.userInfo.username == '' || request.kind.version == 'v1beta1'", 500),
        ("object", "object.apiVersion.endsWith('v1beta1')", 500),
    ];

    for (name, expression, _) in cases {
        let conditions = json!([{"name": "a", "expression": expression}]);
        let selector = |kind: &str| json!({"matchLabels": {"case": format!("{kind}-{name}")}});
        let spec = json!({"matchConditions": conditions, "validations": [{"expression": "false"}],
            "matchConstraints": {"resourceRules": rules("v1beta1"), "objectSelector": selector("policy")}});
        add(target, "validatingadmissionpolicies", name, json!({"spec": spec}));
        let spec = json!({"policyName": name, "validationActions": ["Deny"]});
        add(target, "validatingadmissionpolicybindings", name, json!({"spec": spec}));
        let webhook = webhook_entry(json!({"rules": rules("v1beta1"),
            "matchConditions": conditions, "objectSelector": selector("webhook"),
            "clientConfig": {"service": {"namespace": "default", "name": "none"}}}));
        add(target, "validatingwebhookconfigurations", name, json!({"webhooks": [webhook]}));
    }

    for kind in ["policy", "webhook"] {
        let code_of = |name: &str| create(target, &format!("{kind}-{name}")).0;
        wait_for("the last rule").until(|| code_of("object"), |code| *code == 500);
        for (name, _, code) in cases {
            assert_eq!(code_of(name), code, "{kind}: {name}");
        }
    }
}

#[test]
fn a_param_kind_without_a_store_is_ignored_with_a_warning_if_kube_apiserver_has_it() {
    let server = start("1.34", &["--runtime-config=resource.k8s.io/v1beta1=true"]);
    let target = server.target();
    for (api_version, kind, warns) in [
        ("v1", "ComponentStatus", true),
        ("authentication.k8s.io/v1", "TokenReview", true),
        ("resource.k8s.io/v1beta1", "DeviceClass", true),
        ("v1", "Unknown", false),
    ] {
        let name = kind.to_lowercase();
        let spec = json!({"paramKind": {"apiVersion": api_version, "kind": kind},
            "failurePolicy": "Ignore", "validations": [{"expression": "false"}],
            "matchConstraints": {"resourceRules": rules("v1"), "objectSelector": {"matchLabels": {"case": name}}}});
        add(target, "validatingadmissionpolicies", &name, json!({"spec": spec}));
        let spec = json!({"policyName": name, "validationActions": ["Deny"]});
        add(target, "validatingadmissionpolicybindings", &name, json!({"spec": spec}));
        let class = json!({"metadata": {"name": name, "labels": {"case": name}}, "spec": {}});
        let call = Call::of("POST", "/apis/resource.k8s.io/v1/deviceclasses");
        let head = target.call(&call.with_body(Body::Json(class))).unwrap().head;
        assert_eq!((head.status, head.header("warning").is_some()), (201, warns), "{kind}");
    }
}

#[test]
fn a_policy_for_a_later_version_counts_with_forward_compatibility() {
    for (flag, key, expected) in [
        ("--emulation-forward-compatible", "api/ga", 500),
        ("--runtime-config-emulation-forward-compatible", "api/ga", 201),
        ("--runtime-config-emulation-forward-compatible", "storage.k8s.io/v1", 500),
    ] {
        let versions = format!("--runtime-config=storage.k8s.io/v1beta1=true,{key}=true");
        let server = start("1.33", &[flag, &versions]);
        let target = server.target();
        for version in ["v1", "v1beta1"] {
            deny(target, version, json!({"resourceRules": rules(version)}), &json!({}));
        }
        let write = |case: &str| {
            let class = json!({"metadata": {"name": "a", "labels": {"case": case}}, "driverName": "a.b", "parameters": {"a": "b"}});
            let path = "/apis/storage.k8s.io/v1beta1/volumeattributesclasses?dryRun=All";
            send(target, "POST", path, &class).0
        };
        wait_for("the last policy").until(|| write("v1beta1"), |code| *code == 422);
        assert_eq!(write("v1"), expected, "{flag} {key}");
    }
}
