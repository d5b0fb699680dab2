//! Admission webhooks: which requests they receive, and how their responses are applied.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use e2e::case::Call;
use e2e::server::Backend;
use eventually::wait_for;
use serde_json::{Value, json};

use super::support::{WIDGETS, version, widget};
use crate::support::{
    ADMISSION, CONFIG_MAPS, PODS, Requests as _, Running, Webhook, admission_review, crd,
    json_call, launch, webhook_entry,
};

/// Starts a webhook whose behaviour depends on the request path.
fn start(running: &Running) -> Webhook {
    Webhook::start(running.folder(), |review| {
        let request = &review["request"];
        let object = &request["object"];
        let mut response = json!({ "uid": request["uid"], "allowed": true });
        let patch = match review["path"].as_str().unwrap() {
            "/silent" => return None,
            "/deny" => {
                response["allowed"] = json!(false);
                response["status"] = json!({ "code": 403, "reason": "Forbidden",
                    "message": format!("{} {} by {}", request["operation"].as_str().unwrap(),
                        request["name"].as_str().unwrap_or_default(),
                        request["userInfo"]["username"].as_str().unwrap()) });
                Value::Null
            }
            "/warn" => {
                response["warnings"] = json!(["mind the gap"]);
                Value::Null
            }
            "/undecodable" => json!({ "op": "add" }),
            "/deep-patch" => json!([{ "op": "add", "path": "/a", "value": too_deep() }]),
            "/deep-review" => {
                response["more"] = too_deep();
                Value::Null
            }
            "/label" => json!([{ "op": "add", "path": "/metadata/labels",
                "value": { "seen": request["operation"] } }]),
            "/first" if object["data"]["first"].is_null() => {
                json!([{ "op": "add", "path": "/data/first", "value": "1" }])
            }
            "/first" if !object["data"]["second"].is_null() => {
                json!([{ "op": "add", "path": "/data/third", "value": "3" }])
            }
            "/second" => json!([{ "op": "add", "path": "/data/second", "value": "2" }]),
            "/halve" => json!([{ "op": "replace", "path": "/spec/replicas", "value": 2 }]),
            "/container" => json!([{ "op": "add", "path": "/spec/initContainers",
                "value": [{ "name": "init", "image": "i" }] }]),
            "/widget" => json!([
                { "op": "add", "path": "/spec/words", "value": request["resource"]["version"] },
                { "op": "add", "path": "/spec/unknown", "value": 1 },
            ]),
            _ => Value::Null,
        };

        if !patch.is_null() {
            response["patchType"] = json!("JSONPatch");
            response["patch"] = json!(STANDARD.encode(patch.to_string()));
        }
        Some(admission_review(&response))
    })
}

fn too_deep() -> Value {
    (0..130).fold(Value::Null, |inner, _| Value::Array(vec![inner]))
}

/// A webhook entry for ConfigMaps whose label `hook` is the name in `path`. `changes` overrides
/// fields of the entry.
pub(crate) fn hook(webhook: &Webhook, path: &str, changes: &Value) -> Value {
    let name = path.trim_start_matches('/');
    let mut hook = webhook_entry(json!({
        "name": format!("{name}.example.com"),
        "clientConfig": webhook.client_config(path),
        "rules": [{ "operations": ["*"], "apiGroups": [""], "apiVersions": ["v1"],
            "resources": ["configmaps"] }],
        "objectSelector": { "matchLabels": { "hook": name } },
    }));
    for (field, value) in changes.as_object().into_iter().flatten() {
        hook[field] = value.clone();
    }
    hook
}

pub(crate) fn configure(running: &Running, kind: &str, hooks: &[Value]) {
    let path = format!("{ADMISSION}/{}webhookconfigurations", kind.to_lowercase());
    running.call_ok("POST", &path, json!({ "metadata": { "name": "hooks" }, "webhooks": hooks }));
}

pub(crate) fn config_map(name: &str, hook: &str) -> Value {
    json!({ "metadata": { "name": name, "labels": { "hook": hook } }, "data": {} })
}

/// Repeats a request until the response is as expected, and returns its body.
pub(crate) fn retry_until(
    running: &Running,
    (method, path, body): (&str, &str, Value),
    is_expected: impl Fn(u16, &Value) -> bool,
) -> Value {
    let send = || running.send(method, path, body.clone());
    wait_for(&format!("the expected response to {method} {path}"))
        .until(send, |(status, value)| is_expected(*status, value))
        .1
}

fn dry(path: &str) -> String {
    format!("{path}?dryRun=All")
}

#[test]
fn a_webhook_can_deny_creates_updates_and_deletes() {
    let running = Running::new();
    let webhook = start(&running);
    running.call_ok("POST", CONFIG_MAPS, config_map("old", "deny"));
    configure(&running, "Validating", &[hook(&webhook, "/deny", &Value::Null)]);
    let rejected =
        retry_until(&running, ("POST", CONFIG_MAPS, config_map("new", "deny")), |status, _| {
            status == 403
        });
    assert_eq!(
        rejected["message"],
        "admission webhook \"deny.example.com\" denied the request: CREATE new by admin"
    );
    assert_eq!(rejected["reason"], "Forbidden");

    let old = format!("{CONFIG_MAPS}/old");
    let message = |(status, rejected): (u16, Value)| {
        assert_eq!(status, 403, "{rejected}");
        rejected["message"].as_str().unwrap().rsplit(": ").next().unwrap().to_owned()
    };
    assert_eq!(
        message(running.patch(&old, json!({ "data": { "a": "b" } }))),
        "UPDATE old by admin"
    );
    let gone = json!({ "metadata": { "labels": { "hook": null } } });
    assert_eq!(message(running.patch(&old, gone)), "UPDATE old by admin", "it was selected before");
    assert_eq!(message(running.delete(&old)), "DELETE old by admin");
    let all = format!("{CONFIG_MAPS}?labelSelector=hook");
    assert_eq!(message(running.delete(&all)), "DELETE  by admin");
    assert_eq!(running.get(&old).0, 200);
    running.call_ok("POST", CONFIG_MAPS, config_map("other", "none"));

    let own = format!("{ADMISSION}/validatingwebhookconfigurations/hooks");
    assert_eq!(running.delete(&own).0, 200);
    retry_until(&running, ("DELETE", &old, json!({})), |status, _| status == 200);
}

#[test]
fn mutations_are_defaulted_and_seen_by_reinvoked_webhooks() {
    let running = Running::new();
    let webhook = start(&running);
    let both = json!({ "objectSelector": { "matchLabels": { "hook": "both" } },
        "reinvocationPolicy": "IfNeeded" });
    let once = json!({ "objectSelector": { "matchLabels": { "hook": "both" } } });
    let pods = json!({ "rules": [{ "operations": ["CREATE"], "apiGroups": [""],
        "apiVersions": ["v1"], "resources": ["pods"] }] });
    configure(
        &running,
        "Mutating",
        &[
            hook(&webhook, "/label", &Value::Null),
            hook(&webhook, "/first", &both),
            hook(&webhook, "/second", &once),
            hook(&webhook, "/container", &pods),
        ],
    );

    let seen = |_: u16, created: &Value| created["metadata"]["labels"]["seen"] == "CREATE";
    retry_until(&running, ("POST", &dry(CONFIG_MAPS), config_map("a", "label")), seen);

    let mut both = config_map("b", "both");
    both["data"]["own"] = json!("0");
    let created = running.call_ok("POST", CONFIG_MAPS, both);
    let data = json!({ "own": "0", "first": "1", "second": "2", "third": "3" });
    assert_eq!(created["data"], data);
    let uid = &created["metadata"]["uid"];
    assert!(uid.is_string() && created["metadata"]["managedFields"].is_array(), "{created}");

    let pod = json!({ "metadata": { "name": "p", "labels": { "hook": "container" } },
        "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    let created = running.call_ok("POST", PODS, pod);
    let init = &created["spec"]["initContainers"][0];
    assert_eq!(init["terminationMessagePath"], "/dev/termination-log", "{created}");
}

#[test]
fn ignore_skips_an_undecodable_patch_since_1_34_but_nothing_that_is_only_too_deep() {
    for (version, undecodable) in [("1.33", 500), ("1.34", 201)] {
        let running = Running::with(&[&format!("--emulated-version={version}")]);
        let webhook = start(&running);
        let cases = [("deep-review", 500), ("deep-patch", 500), ("undecodable", undecodable)];
        let ignore = json!({ "failurePolicy": "Ignore" });
        let hooks = cases.map(|(name, _)| hook(&webhook, &format!("/{name}"), &ignore));
        configure(&running, "Mutating", &hooks);
        for (name, expected) in cases {
            let (status, response) = running.send("POST", CONFIG_MAPS, config_map(name, name));
            assert_eq!(status, expected, "{version} {name}: {response}");
        }
    }
}

#[test]
fn a_failing_webhook_is_skipped_only_with_failure_policy_ignore() {
    let running = Running::new();
    let webhook = start(&running);
    let unreachable = json!({ "url": "https://127.0.0.1:1/gone" });
    configure(
        &running,
        "Validating",
        &[
            hook(&webhook, "/closed", &json!({ "clientConfig": unreachable })),
            hook(
                &webhook,
                "/open",
                &json!({ "clientConfig": unreachable, "failurePolicy": "Ignore" }),
            ),
            hook(&webhook, "/silent", &json!({ "timeoutSeconds": 1 })),
            hook(&webhook, "/warn", &Value::Null),
        ],
    );

    let rejected = retry_until(
        &running,
        ("POST", &dry(CONFIG_MAPS), config_map("a", "closed")),
        |status, _| status == 500,
    );
    let message = rejected["message"].as_str().unwrap();
    let start = "Internal error occurred: failed calling webhook \"closed.example.com\": failed to \
        call webhook: Post \"https://127.0.0.1:1/gone?timeout=10s\": dial tcp 127.0.0.1:1: connect";
    assert!(message.starts_with(start), "{message}");
    assert_eq!(rejected["reason"], "InternalError");

    running.call_ok("POST", CONFIG_MAPS, config_map("b", "open"));
    let (status, rejected) = running.send("POST", CONFIG_MAPS, config_map("c", "silent"));
    assert_eq!(status, 500);
    let message = rejected["message"].as_str().unwrap();
    assert!(message.ends_with("/silent?timeout=1s\": context deadline exceeded"), "{message}");

    let call = json_call("POST", CONFIG_MAPS, config_map("d", "warn"));
    let response = running.response(&call);
    assert_eq!(response.head.status, 201);
    let warnings = response.head.header("warning");
    assert_eq!(warnings, Some("299 - \"mind the gap\""));
}

#[test]
fn match_conditions_and_selectors_filter_requests() {
    let running = Running::new();
    let webhook = start(&running);
    let condition = |expression: &str| {
        json!({ "objectSelector": {},
            "matchConditions": [{ "name": "c", "expression": expression }] })
    };
    let bad = hook(&webhook, "/deny", &condition("object.metadata.name =="));
    let path = format!("{ADMISSION}/validatingwebhookconfigurations");
    let body = json!({ "metadata": { "name": "bad" }, "webhooks": [bad] });
    let (status, rejected) = running.send("POST", &path, body);
    let message = rejected["message"].as_str().unwrap();
    assert!(status == 422 && message.contains("compilation failed: ERROR"), "{rejected}");

    let named = "object.metadata.name.startsWith('no') && request.namespace == 'default'";
    let mut team = hook(
        &webhook,
        "/deny",
        &json!({ "objectSelector": {},
        "namespaceSelector": { "matchLabels": { "team": "a" } } }),
    );
    team["name"] = json!("team.example.com");
    configure(&running, "Validating", &[hook(&webhook, "/deny", &condition(named)), team]);
    retry_until(&running, ("POST", &dry(CONFIG_MAPS), config_map("no", "x")), |status, _| {
        status == 403
    });
    running.call_ok("POST", CONFIG_MAPS, config_map("yes", "x"));

    let namespaces = "/api/v1/namespaces";
    for (name, label, expected) in [("one", "a", 403), ("two", "b", 201)] {
        let namespace = json!({ "metadata": { "name": name, "labels": { "team": label } } });
        running.call_ok("POST", namespaces, namespace);
        let path = format!("{namespaces}/{name}/configmaps");
        assert_eq!(running.send("POST", &path, config_map("no", "x")).0, expected);
    }
}

#[test]
fn custom_resources_are_mutated_in_the_version_that_the_webhook_matches() {
    let running = Running::new();
    let webhook = start(&running);
    let spec = json!({ "size": { "type": "integer" }, "words": { "type": "string" } });
    let versions = [version("v1", &spec), version("v2", &spec)];
    running.define(&crd("widgets", "Widget", &versions));
    let rules = |versions: &str| {
        json!({ "objectSelector": {}, "rules": [{ "operations": ["CREATE", "DELETE"],
            "apiGroups": ["example.com"], "apiVersions": [versions], "resources": ["widgets"] }] })
    };
    configure(&running, "Mutating", &[hook(&webhook, "/widget", &rules("v2"))]);
    let changed = |status: u16, created: &Value| status == 201 && created["spec"]["words"] == "v2";
    let created = retry_until(&running, ("POST", &dry(WIDGETS), widget("a")), changed);
    assert_eq!(created["spec"], json!({ "size": 1, "words": "v2" }), "what is unknown is pruned");
    assert_eq!(created["apiVersion"], "example.com/v1");
}

#[test]
fn connect_requests_go_through_webhooks() {
    let running = Running::new();
    let webhook = start(&running);
    let rules = json!({ "objectSelector": {}, "rules": [{ "operations": ["CONNECT"],
        "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods/attach"] }] });
    configure(&running, "Validating", &[hook(&webhook, "/deny", &rules)]);
    let pod = json!({ "metadata": { "name": "p" },
        "spec": { "containers": [{ "name": "c", "image": "i" }] } });
    running.call_ok("POST", PODS, pod);
    let attach = format!("{PODS}/p/attach?stdin=1");
    let rejected = retry_until(&running, ("POST", &attach, json!({})), |status, _| status == 403);
    let message = "admission webhook \"deny.example.com\" denied the request: CONNECT p by admin";
    assert_eq!(rejected["message"], message);
    assert_eq!(running.call(&Call::of("POST", format!("{PODS}/p/exec?command=a"))).0, 400);
}

#[test]
fn a_webhook_on_the_scale_subresource_receives_a_scale() {
    let running = Running::new();
    let webhook = start(&running);
    let rules = json!({ "objectSelector": {}, "rules": [{ "operations": ["UPDATE"],
        "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments/scale"] }],
        "matchConditions": [{ "name": "up", "expression":
            "object.kind == 'Scale' && object.spec.replicas > oldObject.spec.replicas" }] });
    configure(&running, "Validating", &[hook(&webhook, "/deny", &rules)]);

    let labels = json!({ "a": "b" });
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    running.call_ok(
        "POST",
        deployments,
        json!({ "metadata": { "name": "d" }, "spec": {
        "replicas": 2, "selector": { "matchLabels": labels },
        "template": { "metadata": { "labels": labels },
            "spec": { "containers": [{ "name": "c", "image": "i" }] } } } }),
    );

    let path = format!("{deployments}/d");
    let scale =
        |replicas: u64| json!({ "metadata": { "name": "d" }, "spec": { "replicas": replicas } });
    let dry = format!("{path}/scale?dryRun=All");
    let rejected = retry_until(&running, ("PUT", &dry, scale(3)), |status, _| status == 403);
    let message = "admission webhook \"deny.example.com\" denied the request: UPDATE d by admin";
    assert_eq!(rejected["message"], message);

    let (status, _) = running.patch(&format!("{path}/scale"), json!({ "spec": { "replicas": 3 } }));
    assert_eq!(status, 403);
    running.call_ok("PUT", &format!("{path}/scale"), scale(1));
    assert_eq!(running.patch(&path, json!({ "spec": { "replicas": 3 } })).0, 200);
}

#[test]
fn webhooks_are_not_called_if_their_plugins_are_disabled() {
    let mut running = Running::new();
    let folder = tempfile::tempdir().unwrap();
    let flag = "--disable-admission-plugins=MutatingAdmissionWebhook,ValidatingAdmissionWebhook";
    let launch = launch(folder.path(), Backend::Memory).flag(flag);
    running.server = launch.start().unwrap();
    let calls = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&calls);
    let webhook = Webhook::start(folder.path(), move |_| {
        count.fetch_add(1, Ordering::Relaxed);
        Some(json!({}))
    });
    configure(&running, "Mutating", &[hook(&webhook, "/deny", &Value::Null)]);
    configure(&running, "Validating", &[hook(&webhook, "/deny", &Value::Null)]);
    // Wait until a policy that is created later is in effect. By then the webhooks would be too.
    super::policies::deny_marked(&running);
    running.call_ok("POST", CONFIG_MAPS, config_map("a", "deny"));
    assert_eq!(calls.load(Ordering::Relaxed), 0);
}

#[test]
fn a_webhook_can_mutate_a_scale() {
    let running = Running::new();
    let webhook = start(&running);
    let mut scalable = version("v1", &json!({ "size": { "type": "integer" } }));
    scalable["subresources"]["scale"] =
        json!({ "specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size" });
    running.define(&crd("widgets", "Widget", &[scalable]));
    running.call_ok("POST", WIDGETS, widget("a"));
    let scales = json!({ "objectSelector": {}, "rules": [{ "operations": ["*"], "apiGroups": ["*"],
        "apiVersions": ["*"], "resources": ["widgets/scale"] }] });
    configure(&running, "Mutating", &[hook(&webhook, "/halve", &scales)]);
    let scale = json!({ "metadata": { "name": "a" }, "spec": { "replicas": 4 } });
    let path = format!("{WIDGETS}/a/scale");
    retry_until(&running, ("PUT", &path, scale), |_, scale| scale["spec"]["replicas"] == 2);
}

#[test]
fn webhooks_see_the_options_of_a_deletion() {
    let running = Running::new();
    let webhook = start(&running);
    running.call_ok("POST", CONFIG_MAPS, config_map("a", "deny"));
    let expression = "request.options.propagationPolicy == 'Orphan'";
    let orphans = json!({ "matchConditions": [{ "name": "orphans", "expression": expression }] });
    configure(&running, "Validating", &[hook(&webhook, "/deny", &orphans)]);
    let options = json!({ "propagationPolicy": "Orphan", "dryRun": ["All"] });
    retry_until(&running, ("DELETE", &format!("{CONFIG_MAPS}/a"), options), |_, status| {
        status["message"].as_str().is_some_and(|message| message.ends_with("DELETE a by admin"))
    });
}

#[test]
fn a_denial_is_counted_also_with_the_code_of_a_missing_route() {
    let running = Running::new();
    let webhook = Webhook::start(running.folder(), |review| {
        let uid = &review["request"]["uid"];
        Some(admission_review(&json!({ "uid": uid, "allowed": false, "status": { "code": 405 } })))
    });
    configure(&running, "Validating", &[hook(&webhook, "/deny", &Value::Null)]);
    retry_until(&running, ("POST", &dry(CONFIG_MAPS), config_map("a", "deny")), |status, _| {
        status == 405
    });
    assert_eq!(running.send("PUT", CONFIG_MAPS, config_map("a", "deny")).0, 405);
    let text = running.metrics();
    let counted = text.lines().filter(|it| it.starts_with("apiserver_request_total{code=\"405\""));
    let counted: Vec<_> = counted.collect();
    assert!(matches!(counted[..], [line] if line.contains("verb=\"POST\"")), "{counted:?}");
}
