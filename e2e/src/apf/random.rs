//! Random APF configurations and requests. They draw on few names, so that rules often match.

use serde_json::{Value, json};

use crate::rng::SeededRng;

const API_VERSION: &str = "flowcontrol.apiserver.k8s.io/v1";
const USERS: [&str; 5] =
    ["ann", "ben", "system:kube-scheduler", "system:node:n1", "system:anonymous"];
const GROUPS: [&str; 3] = ["red", "green", "blue"];
const BUILT_IN_GROUPS: [&str; 5] = [
    "system:authenticated",
    "system:unauthenticated",
    "system:serviceaccounts",
    "system:serviceaccounts:ci",
    "system:nodes",
];
const NAMESPACES: [&str; 3] = ["default", "ci", "kube-system"];
const ACCOUNTS: [&str; 2] = ["bot", "operator"];
const VERBS: [&str; 8] =
    ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"];
const RESOURCES: [(&str, &str); 8] = [
    ("", "pods"),
    ("", "configmaps"),
    ("", "configmaps"),
    ("", "nodes"),
    ("", "namespaces"),
    ("apps", "deployments"),
    ("coordination.k8s.io", "leases"),
    ("example.com", "pods"),
];
const SUBRESOURCES: [&str; 5] =
    ["pods/status", "pods/log", "nodes/status", "deployments/scale", "namespaces/status"];
const PATTERNS: [&str; 8] =
    ["/healthz", "/healthz/*", "/version", "/api", "/apis", "/apis/*", "/metrics/", "/*"];
const PATHS: [&str; 11] = [
    "/",
    "/healthz",
    "/healthz/ping",
    "/healthzz",
    "/readyz",
    "/version",
    "/api",
    "/api/v1",
    "/apis/apps/v1",
    "/metrics/none",
    "/other",
];
const LIST_QUERIES: [&str; 9] = [
    "",
    "limit=5",
    "limit=25",
    "limit=500",
    "resourceVersion=0",
    "resourceVersion=1&limit=15&labelSelector=a",
    "resourceVersion=1&resourceVersionMatch=Exact",
    "fieldSelector=metadata.name%3Da",
    "limit=many",
];
const WATCH_QUERIES: [&str; 4] = [
    "",
    "&resourceVersion=0",
    "&resourceVersion=1",
    "&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true",
];

fn some_of(rng: &mut SeededRng, values: &[&'static str]) -> Vec<&'static str> {
    if rng.percent(40) {
        return vec!["*"];
    }
    let mut picked: Vec<_> = (0..=rng.below(3)).map(|_| *rng.pick(values)).collect();
    picked.sort_unstable();
    picked.dedup();
    picked
}

fn subject(rng: &mut SeededRng) -> Value {
    let named =
        |kind: &str, name: &str| json!({ "kind": kind, kind.to_lowercase(): { "name": name } });
    match rng.below(20) {
        0 => named("User", "*"),
        1 => named("Group", "*"),
        2..=6 => named("User", rng.pick::<&str>(&USERS)),
        7..=11 => named("Group", rng.pick::<&str>(&GROUPS)),
        12..=14 => named("Group", rng.pick::<&str>(&BUILT_IN_GROUPS)),
        _ => json!({ "kind": "ServiceAccount", "serviceAccount": {
            "namespace": rng.pick(&NAMESPACES),
            "name": if rng.percent(40) { "*" } else { rng.pick(&ACCOUNTS) },
        } }),
    }
}

fn rule(rng: &mut SeededRng) -> Value {
    let subjects: Vec<_> = (0..=rng.below(2)).map(|_| subject(rng)).collect();
    let resources = [&RESOURCES.map(|(_, resource)| resource)[..], &SUBRESOURCES].concat();
    let resource_rules: Vec<_> = (0..rng.below(3))
        .map(|_| {
            let namespaces = if rng.percent(15) { Vec::new() } else { some_of(rng, &NAMESPACES) };
            json!({
                "verbs": some_of(rng, &VERBS),
                "apiGroups": some_of(rng, &RESOURCES.map(|(group, _)| group)),
                "resources": some_of(rng, &resources),
                "clusterScope": namespaces.is_empty() || rng.percent(50),
                "namespaces": namespaces,
            })
        })
        .collect();

    let mut rule = json!({ "subjects": subjects, "resourceRules": resource_rules });
    if resource_rules.is_empty() || rng.percent(40) {
        let verbs = some_of(rng, &["get", "get", "create", "delete"]);
        let paths = some_of(rng, &PATTERNS);
        rule["nonResourceRules"] = json!([{ "verbs": verbs, "nonResourceURLs": paths }]);
    }
    rule
}

fn level(rng: &mut SeededRng, name: &str) -> Value {
    let queuing = json!({ "queues": 16, "handSize": 1 + rng.below(6), "queueLengthLimit": 20 });
    let mut limited = json!({
        "nominalConcurrencyShares": 5 + rng.below(120),
        // Well below 100, because requests to a level that has lent all its seats would wait.
        "lendablePercent": rng.below(60),
        "limitResponse": match rng.percent(30) {
            true => json!({ "type": "Reject" }),
            false => json!({ "type": "Queue", "queuing": queuing }),
        },
    });
    if rng.percent(50) {
        limited["borrowingLimitPercent"] = json!(rng.below(200));
    }
    object("PriorityLevelConfiguration", name, &json!({ "type": "Limited", "limited": limited }))
}

pub(super) fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": API_VERSION, "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// Three priority levels and 5 to 60 FlowSchemas, which may have equal precedences or name a level
/// that does not exist.
pub(super) fn configuration(rng: &mut SeededRng) -> Vec<Value> {
    let levels = ["one", "two", "three", "exempt", "workload-low", "catch-all", "missing"];
    let mut objects: Vec<_> = levels[..3].iter().map(|name| level(rng, name)).collect();

    for number in 0..5 + rng.below(56) {
        let mut spec = json!({
            "matchingPrecedence": rng.pick(&[2, 100, 450, 900, 1000, 1000, 5000, 9000, 9900, 9999]),
            "priorityLevelConfiguration": { "name": rng.pick(&levels) },
            "rules": (0..=rng.below(2)).map(|_| rule(rng)).collect::<Vec<_>>(),
        });
        if rng.percent(70) {
            spec["distinguisherMethod"] = json!({ "type": rng.pick(&["ByUser", "ByNamespace"]) });
        }
        let name = format!("{}-{number}", rng.pick(&["a", "m", "z"]));
        objects.push(object("FlowSchema", &name, &spec));
    }
    objects
}

/// A random request, in the format of the example requests of `apf lint`: `user`, `groups`,
/// `method` and `uri`.
pub(super) fn request(rng: &mut SeededRng) -> Value {
    let user = match rng.percent(40) {
        true => {
            format!("system:serviceaccount:{}:{}", rng.pick(&NAMESPACES), rng.pick(&ACCOUNTS))
        }
        false => (*rng.pick(&USERS)).to_owned(),
    };
    let all_groups = [&GROUPS[..], &GROUPS, &BUILT_IN_GROUPS].concat();
    let count = rng.below(4).saturating_sub(1);
    let groups: Vec<_> = (0..count).map(|_| *rng.pick(&all_groups)).collect();
    let (method, uri) = match rng.percent(20) {
        true => (*rng.pick(&["GET", "GET", "HEAD", "POST", "DELETE"]), (*rng.pick(&PATHS)).into()),
        false => resource_request(rng),
    };
    json!({ "user": user, "groups": groups, "method": method, "uri": uri })
}

fn resource_request(rng: &mut SeededRng) -> (&'static str, String) {
    let (group, resource) = *rng.pick(&RESOURCES);
    let mut path = if group.is_empty() { "/api/v1".into() } else { format!("/apis/{group}/v1") };
    if resource != "namespaces" && rng.percent(65) {
        path += &format!("/namespaces/{}", rng.pick(&NAMESPACES));
    }
    path += &format!("/{resource}");

    let subresource = rng.pick(&["", "", "", "", "/status", "/status", "/scale", "/log"]);
    let named = format!("{path}/ci{subresource}");
    match *rng.pick(&[&VERBS[..], &["list", "get"]].concat()) {
        "get" => ("GET", named),
        "list" => ("GET", format!("{path}?{}", rng.pick(&LIST_QUERIES))),
        "watch" => ("GET", format!("{path}?watch=true{}", rng.pick(&WATCH_QUERIES))),
        "create" => ("POST", path),
        "update" => ("PUT", named),
        "patch" => ("PATCH", named),
        "delete" => ("DELETE", named),
        _ => ("DELETE", path),
    }
}
