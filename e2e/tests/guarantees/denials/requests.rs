//! Denials by each kind of webhook and policy, for each verb and subresource.

use e2e::case::Call;
use serde_json::{Value, json};

use super::DenialTable;
use super::deniers::{AdmissionDenier, WebhookAuthorizer, as_user, deny, merged, start_server};
use super::mock::MockWebhook;
use crate::support::{
    CRDS, NAMESPACES, PODS, Requests as _, Running, SECRETS, SERVICES, crd, crd_version, json_call,
    named, usual_call,
};

pub(super) const WIDGETS: &str = "/apis/example.com/v1/namespaces/default/widgets";
pub(super) const NODES: &str = "/api/v1/nodes";
const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
const EVENTS: &str = "/api/v1/namespaces/default/events";

struct RequestRow {
    collection: &'static str,
    call: Call,
    /// The verb that an authorizer sees.
    verb: &'static str,
    /// The operation that admission sees. Empty for reads, which skip admission.
    operation: &'static str,
}

impl RequestRow {
    /// The denial message that is expected for `action` on this row's resource and subresource.
    fn denial(&self, action: &str) -> String {
        let resource = self.collection.rsplit('/').next().unwrap();
        let rest = self.call.path[self.collection.len()..].split('?').next().unwrap();
        format!("no {action} of {resource}/{}.", rest.split('/').nth(2).unwrap_or_default())
    }

    fn check(&self, table: &mut DenialTable, denier: &str, user: &str, action: &str) {
        let Call { method, path, headers, .. } = &self.call;
        let row = format!("{denier}, {method} {path} {headers:?}");
        table.check(
            &row,
            &as_user(user, self.call.clone()),
            self.collection,
            403,
            &self.denial(action),
        );
    }
}

pub(super) fn rows() -> Vec<String> {
    let mock = MockWebhook::start(&[], deny);
    let authorizer = WebhookAuthorizer::new("unauthorized", mock.kubeconfig());
    let mut table = DenialTable::new(start_server(&[authorizer]));
    let mut rows = verb_rows(&table.server);
    rows.extend(special_rows(&table.server));

    for row in &rows {
        row.check(&mut table, "an authorizer", "unauthorized", row.verb);
    }

    // Install one kind of denier at a time, because the server has fast paths for unused kinds.
    for denier in AdmissionDenier::ALL {
        denier.install(&table.server, "a", &mock.client_config(), &Value::Null);
        for row in &rows {
            let cannot_mutate =
                denier == AdmissionDenier::MutatingPolicy && row.operation == "DELETE";
            if !row.operation.is_empty() && !cannot_mutate {
                row.check(&mut table, &format!("{denier:?}"), "denied", row.operation);
            }
        }
        denier.remove_all(&table.server);
    }
    table.failures
}

/// Creates the Widget CRD with the versions `v1` and `v2`, each with `status` and `scale`.
pub(super) fn define_widgets(server: &Running) {
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let subresources = json!({"subresources": {"status": {},
        "scale": {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}}});
    let versions = ["v1", "v2"].map(|name| merged(crd_version(name, &schema), &subresources));
    server.create(CRDS, crd("widgets", "Widget", &versions));
    server.wait_for_status(WIDGETS, 200);
}

fn pod_spec() -> Value {
    json!({"containers": [{"name": "a", "image": "a"}]})
}

/// Creates an object named `a` of several kinds, and returns a row for each standard verb on each
/// object and its subresources.
fn verb_rows(server: &Running) -> Vec<RequestRow> {
    define_widgets(server);
    server.wait_for_status(&format!("{ACCOUNTS}/default"), 200);

    let deployment = json!({"selector": {"matchLabels": {"a": "b"}},
        "template": {"metadata": {"labels": {"a": "b"}}, "spec": pod_spec()}});
    let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"replicas": 1}});
    let kinds: [(&str, Value, &[&str]); 8] = [
        (SECRETS, json!({}), &[]),
        (LEASES, json!({}), &[]),
        (NODES, json!({}), &["/status"]),
        (NAMESPACES, json!({}), &["/status"]),
        (SERVICES, json!({"spec": {"ports": [{"port": 80}]}}), &["/status"]),
        (PODS, json!({"spec": pod_spec()}), &["/status", "/resize", "/ephemeralcontainers"]),
        (DEPLOYMENTS, json!({"spec": deployment}), &["/status", "/scale"]),
        (WIDGETS, widget, &["/status", "/scale"]),
    ];

    let mut rows = Vec::new();
    for (collection, fields, subresources) in kinds {
        let mut add =
            |call, verb, operation| rows.push(RequestRow { collection, call, verb, operation });
        let stored = server.create(collection, merged(named("a"), &fields));
        let new = merged(typed_like(&stored, "new"), &fields);
        let path = format!("{collection}/a");

        add(Call::of("GET", collection), "list", "");
        add(json_call("POST", collection, new.clone()), "create", "CREATE");
        add(apply(&format!("{collection}/new"), new), "patch", "CREATE");

        for subresource in [""].iter().chain(subresources) {
            let path = format!("{path}{subresource}");
            let mut object = server.get(&path).1;
            let mut change = typed_like(&object, "a");
            for body in [&mut object, &mut change] {
                if *subresource == "/scale" {
                    body["spec"]["replicas"] = json!(2);
                } else {
                    body["metadata"]["annotations"]["a"] = json!("b");
                }
            }
            add(Call::of("GET", &path), "get", "");
            add(json_call("PUT", &path, object), "update", "UPDATE");
            add(usual_call("PATCH", &path, change.clone()), "patch", "UPDATE");
            // As in Kubernetes, an apply to this custom resource's scale fails before admission.
            if collection != WIDGETS || *subresource != "/scale" {
                add(apply(&path, change), "patch", "UPDATE");
            }
        }

        add(Call::of("DELETE", path), "delete", "DELETE");
        if collection != NAMESPACES {
            add(Call::of("DELETE", collection), "deletecollection", "DELETE");
        }
    }
    rows
}

fn typed_like(object: &Value, name: &str) -> Value {
    json!({"apiVersion": object["apiVersion"], "kind": object["kind"], "metadata": {"name": name}})
}

fn apply(path: &str, object: Value) -> Call {
    json_call("PATCH", format!("{path}?fieldManager=a&force=true"), object)
        .with_header("Content-Type", "application/apply-patch+yaml")
}

/// Returns rows for the requests that have their own handler or fast path in the server.
fn special_rows(server: &Running) -> Vec<RequestRow> {
    server.create(SECRETS, json!({"metadata": {"name": "terminating", "finalizers": ["a.io/b"]}}));
    server.delete(&format!("{SECRETS}/terminating"));
    let scheduled = merged(pod_spec(), &json!({"nodeName": "absent"}));
    server.create(PODS, json!({"metadata": {"name": "scheduled"}, "spec": scheduled}));

    let binding = json!({"metadata": {"name": "a"}, "target": {"name": "a"}});
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "a"}});
    let event = json!({"metadata": {"name": "a"}, "involvedObject": {"namespace": "default"}});
    let no_finalizers = json!({"metadata": {"finalizers": null}});

    let mut rows = Vec::new();
    for (method, collection, rest, body, verb, operation) in [
        ("GET", SECRETS, "?watch=true&timeoutSeconds=1", json!({}), "watch", ""),
        ("POST", SECRETS, "?dryRun=All", named("new"), "create", "CREATE"),
        ("PUT", SECRETS, "/a?dryRun=All", named("a"), "update", "UPDATE"),
        ("DELETE", SECRETS, "/a", json!({"dryRun": ["All"]}), "delete", "DELETE"),
        ("PATCH", SECRETS, "/a", json!({}), "patch", "UPDATE"),
        ("PATCH", SECRETS, "/terminating", no_finalizers, "patch", "UPDATE"),
        ("DELETE", SECRETS, "/a", json!({"propagationPolicy": "Foreground"}), "delete", "DELETE"),
        ("DELETE", SECRETS, "/a", json!({"propagationPolicy": "Orphan"}), "delete", "DELETE"),
        ("PUT", LEASES, "/new", named("new"), "update", "CREATE"),
        ("POST", EVENTS, "", event, "create", "CREATE"),
        ("PUT", NAMESPACES, "/a/finalize", named("a"), "update", "UPDATE"),
        ("POST", ACCOUNTS, "/default/token", json!({"spec": {}}), "create", "CREATE"),
        ("DELETE", PODS, "/scheduled", json!({}), "delete", "DELETE"),
        ("DELETE", PODS, "/scheduled", json!({"gracePeriodSeconds": 0}), "delete", "DELETE"),
        ("GET", PODS, "/a/log", json!({}), "get", ""),
        ("POST", PODS, "/a/exec?command=a&stdout=1", json!({}), "create", "CONNECT"),
        ("GET", PODS, "/a/exec?command=a&stdout=1", json!({}), "get", "CONNECT"),
        ("POST", PODS, "/a/attach?stdout=1", json!({}), "create", "CONNECT"),
        ("POST", PODS, "/a/portforward?ports=80", json!({}), "create", "CONNECT"),
        ("GET", PODS, "/a/proxy/b", json!({}), "get", "CONNECT"),
        ("PUT", SERVICES, "/a/proxy/b", json!({}), "update", "CONNECT"),
        ("GET", NODES, "/absent/proxy/b", json!({}), "get", "CONNECT"),
        ("POST", PODS, "/a/binding", binding, "create", "CREATE"),
        ("POST", PODS, "/a/eviction", eviction, "create", "CREATE"),
        ("DELETE", CRDS, "/widgets.example.com", json!({}), "delete", "DELETE"),
    ] {
        let call = usual_call(method, &format!("{collection}{rest}"), body);
        rows.push(RequestRow { collection, call, verb, operation });
    }

    for (media_type, patch) in [
        (
            "application/json-patch+json",
            json!([{"op": "add", "path": "/immutable", "value": true}]),
        ),
        ("application/strategic-merge-patch+json", json!({"immutable": true})),
    ] {
        let call = json_call("PATCH", format!("{SECRETS}/a"), patch)
            .with_header("Content-Type", media_type);
        rows.push(RequestRow { collection: SECRETS, call, verb: "patch", operation: "UPDATE" });
    }
    rows
}
