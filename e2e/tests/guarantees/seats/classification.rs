//! Each attribute of a request counts when APF chooses its FlowSchema, priority level and queues.

use std::collections::BTreeSet;

use e2e::case::{Call, Sender};
use e2e::client::Client;
use serde_json::{Value, json};

use super::cluster::{Cluster, as_user, get_as};
use super::table::{TestTable, assert_becomes};
use crate::support::{FLOW_SCHEMAS, LEVELS, PODS, Requests as _};

const BY_DEFAULT: &str = "global-default global-default";
const BY_RULE: &str = "rule system";
/// The request bypasses flow control.
const UNCLASSIFIED: &str = "";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/a/deployments";
const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/a";

/// Each row has a name, a request, and the expected FlowSchema and priority level.
fn rows() -> Vec<(&'static str, Call, &'static str)> {
    let with_token = |user: &str, path| Call::of("GET", path).sent_by(Sender::Named(user.into()));
    let anonymous = |method, path| Call::of(method, path).sent_by(Sender::Anonymous);
    let carol = |method, path: &str| as_user("carol", Call::of(method, path));
    let controller =
        |method| as_user("system:serviceaccount:kube-system:a", Call::of(method, LEASE));

    vec![
        ("an administrator", Call::of("GET", PODS), "exempt exempt"),
        ("a user", with_token("bob", PODS), BY_DEFAULT),
        ("a user's second group", with_token("alice", PODS), "qa workload-low"),
        ("a user's name", with_token("sched", PODS), "kube-scheduler workload-high"),
        ("a node", with_token("node", PODS), "system-nodes system"),
        ("a lower precedence", with_token("node", LEASE), "system-node-high node-high"),
        ("an anonymous user", anonymous("GET", "/version"), BY_DEFAULT),
        ("a health check", anonymous("GET", "/healthz/ping"), "probes exempt"),
        ("a health check with a query", anonymous("GET", "/livez?verbose"), "probes exempt"),
        ("a health check with HEAD", anonymous("HEAD", "/livez"), BY_DEFAULT),
        ("an impersonated user", get_as("dave", PODS), BY_DEFAULT),
        (
            "an impersonated group",
            get_as("dave", PODS).with_header("Impersonate-Group", "qa"),
            "qa workload-low",
        ),
        (
            "a service account",
            get_as("system:serviceaccount:a:b", PODS),
            "service-accounts workload-low",
        ),
        ("a leader's get", controller("GET"), "system-leader-election leader-election"),
        ("a leader's delete", controller("DELETE"), "kube-system-service-accounts workload-high"),
        ("a dangling FlowSchema", get_as("dangling", PODS), BY_DEFAULT),
        ("all of a rule", carol("GET", DEPLOYMENTS), BY_RULE),
        (
            "a watch is no list",
            carol("GET", &format!("{DEPLOYMENTS}?watch=1&limit=bad")),
            BY_DEFAULT,
        ),
        ("a deletecollection", carol("DELETE", DEPLOYMENTS), BY_RULE),
        ("a delete", carol("DELETE", &format!("{DEPLOYMENTS}/a")), BY_DEFAULT),
        ("a listed subresource", carol("GET", &format!("{DEPLOYMENTS}/a/scale")), BY_RULE),
        ("another subresource", carol("GET", &format!("{DEPLOYMENTS}/a/status")), BY_DEFAULT),
        ("another group", carol("GET", "/apis/batch/v1/namespaces/a/deployments"), BY_DEFAULT),
        ("another resource", carol("GET", "/apis/apps/v1/namespaces/a/daemonsets"), BY_DEFAULT),
        ("another namespace", carol("GET", "/apis/apps/v1/namespaces/b/deployments"), BY_DEFAULT),
        ("all namespaces", carol("GET", "/apis/apps/v1/deployments"), BY_DEFAULT),
        ("a Namespace is in itself", carol("GET", "/api/v1/namespaces/a"), BY_RULE),
        ("a listed path", carol("GET", "/apis/apps/v1"), BY_RULE),
        ("another path", carol("GET", "/apis/batch/v1"), BY_DEFAULT),
        ("a log", carol("GET", &format!("{PODS}/a/log")), UNCLASSIFIED),
        ("exec", carol("POST", &format!("{PODS}/a/exec")), UNCLASSIFIED),
        ("attach", carol("POST", &format!("{PODS}/a/attach")), UNCLASSIFIED),
        ("portforward", carol("POST", &format!("{PODS}/a/portforward")), UNCLASSIFIED),
        ("a proxy", carol("GET", &format!("{PODS}/a/proxy/")), UNCLASSIFIED),
        (
            "a wrong token",
            Call::of("GET", PODS).with_header("Authorization", "Bearer wrong"),
            UNCLASSIFIED,
        ),
    ]
}

#[test]
fn a_request_takes_its_seats_in_the_level_and_the_queues_of_its_flow() {
    let cluster = Cluster::start(&[]);
    cluster.route("qa", "workload-low");
    cluster.route("dangling", "missing");
    let rule = json!({
        "subjects": [{ "kind": "User", "user": { "name": "carol" } }],
        "resourceRules": [{
            "verbs": ["get", "list", "deletecollection"], "apiGroups": ["", "apps"], "namespaces": ["a"],
            "resources": ["deployments", "deployments/scale", "namespaces"],
        }],
        "nonResourceRules": [{ "verbs": ["get"], "nonResourceURLs": ["/apis/apps/*"] }],
    });
    cluster.add_flow_schema("rule", "system", &rule);

    let headers = [
        ("X-Kubernetes-PF-FlowSchema-UID", cluster.get(FLOW_SCHEMAS).1),
        ("X-Kubernetes-PF-PriorityLevel-UID", cluster.get(LEVELS).1),
    ];

    // All rows share a connection, to reveal any state that leaks from one request to the next.
    let mut client = Client::connect(cluster.server.target()).unwrap();
    let mut classify = |call: &Call| {
        let head = client.call(call).unwrap().head;
        if head.header("Connection") == Some("close") {
            client = Client::connect(cluster.server.target()).unwrap();
        }
        let names =
            headers.iter().filter_map(|(header, list)| Some(name_of(list, head.header(header)?)));
        Vec::from_iter(names).join(" ")
    };

    let mut table = TestTable::default();
    for (name, call, expected) in rows() {
        table.row(name, || assert_eq!(classify(&call), expected));
    }

    table.row("a change of a FlowSchema applies to the next request", || {
        let path = format!("{FLOW_SCHEMAS}/qa");
        let patch = json!({ "spec": { "priorityLevelConfiguration": { "name": "system" } } });
        cluster.call_ok("PATCH", &path, patch);
        assert_eq!(classify(&get_as("qa", PODS)), "qa system");
        assert_eq!(cluster.delete(&path).0, 200);
        assert_eq!(classify(&get_as("qa", PODS)), BY_DEFAULT);
    });

    for (method, call) in [
        ("ByUser", get_as("alice", PODS)),
        ("ByNamespace", get_as("bob", "/api/v1/namespaces/alice/pods")),
    ] {
        table.row(&format!("the queues of a flow {method}"), || {
            let patch = json!({
                "metadata": { "annotations": { "apf.kubernetes.io/autoupdate-spec": "false" } },
                "spec": { "distinguisherMethod": { "type": method } },
            });
            cluster.call_ok("PATCH", &format!("{FLOW_SCHEMAS}/global-default"), patch);
            // Kubernetes' shuffle sharding gives the flow `alice` these queues. Each request takes
            // one that is still empty.
            let hand = ["55", "62", "126", "125", "105", "1"].map(str::to_owned);
            let held = [(); 6].map(|()| cluster.hold(&call));
            assert_becomes("the queues", BTreeSet::from(hand), || {
                let lines = cluster.dump_where("dump_requests", "FlowDistingsher", "alice");
                BTreeSet::from_iter(lines.iter().map(|line| line["QueueIndex"].clone()))
            });
            for request in held {
                request.end();
            }
        });
    }

    table.row("all seats are returned", || cluster.assert_idle());
    table.assert_all_passed();
}

fn name_of<'a>(list: &'a Value, uid: &str) -> &'a str {
    let mut objects = list["items"].as_array().unwrap().iter();
    let object = objects.find(|object| object["metadata"]["uid"] == uid);
    object.and_then(|object| object["metadata"]["name"].as_str()).unwrap_or("unknown")
}
