//! Random configurations and requests, from so few names that they meet.

use serde_json::{Value, json};

use crate::dice::Dice;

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

fn some_of(dice: &mut Dice, values: &[&'static str]) -> Vec<&'static str> {
    if dice.percent(40) {
        return vec!["*"];
    }
    let mut picked: Vec<_> = (0..=dice.below(3)).map(|_| *dice.pick(values)).collect();
    picked.sort_unstable();
    picked.dedup();
    picked
}

fn subject(dice: &mut Dice) -> Value {
    let named =
        |kind: &str, name: &str| json!({ "kind": kind, kind.to_lowercase(): { "name": name } });
    match dice.below(20) {
        0 => named("User", "*"),
        1 => named("Group", "*"),
        2..=6 => named("User", dice.pick::<&str>(&USERS)),
        7..=11 => named("Group", dice.pick::<&str>(&GROUPS)),
        12..=14 => named("Group", dice.pick::<&str>(&BUILT_IN_GROUPS)),
        _ => json!({ "kind": "ServiceAccount", "serviceAccount": {
            "namespace": dice.pick(&NAMESPACES),
            "name": if dice.percent(40) { "*" } else { dice.pick(&ACCOUNTS) },
        } }),
    }
}

fn rule(dice: &mut Dice) -> Value {
    let subjects: Vec<_> = (0..=dice.below(2)).map(|_| subject(dice)).collect();
    let resources = [&RESOURCES.map(|(_, resource)| resource)[..], &SUBRESOURCES].concat();
    let resource_rules: Vec<_> = (0..dice.below(3))
        .map(|_| {
            let namespaces = if dice.percent(15) { Vec::new() } else { some_of(dice, &NAMESPACES) };
            json!({
                "verbs": some_of(dice, &VERBS),
                "apiGroups": some_of(dice, &RESOURCES.map(|(group, _)| group)),
                "resources": some_of(dice, &resources),
                "clusterScope": namespaces.is_empty() || dice.percent(50),
                "namespaces": namespaces,
            })
        })
        .collect();
    let mut rule = json!({ "subjects": subjects, "resourceRules": resource_rules });
    if resource_rules.is_empty() || dice.percent(40) {
        let verbs = some_of(dice, &["get", "get", "create", "delete"]);
        let paths = some_of(dice, &PATTERNS);
        rule["nonResourceRules"] = json!([{ "verbs": verbs, "nonResourceURLs": paths }]);
    }
    rule
}

fn level(dice: &mut Dice, name: &str) -> Value {
    let queuing = json!({ "queues": 16, "handSize": 1 + dice.below(6), "queueLengthLimit": 20 });
    let mut limited = json!({
        "nominalConcurrencyShares": 5 + dice.below(120),
        // A level that has lent all its seats would keep the recorder waiting.
        "lendablePercent": dice.below(60),
        "limitResponse": match dice.percent(30) {
            true => json!({ "type": "Reject" }),
            false => json!({ "type": "Queue", "queuing": queuing }),
        },
    });
    if dice.percent(50) {
        limited["borrowingLimitPercent"] = json!(dice.below(200));
    }
    object("PriorityLevelConfiguration", name, &json!({ "type": "Limited", "limited": limited }))
}

pub(super) fn object(kind: &str, name: &str, spec: &Value) -> Value {
    json!({ "apiVersion": API_VERSION, "kind": kind, "metadata": { "name": name }, "spec": spec })
}

/// Three levels and up to 60 FlowSchemas, with ties and missing levels.
pub(super) fn configuration(dice: &mut Dice) -> Vec<Value> {
    let levels = ["one", "two", "three", "exempt", "workload-low", "catch-all", "missing"];
    let mut objects: Vec<_> = levels[..3].iter().map(|name| level(dice, name)).collect();
    for number in 0..5 + dice.below(56) {
        let mut spec = json!({
            "matchingPrecedence": dice.pick(&[2, 100, 450, 900, 1000, 1000, 5000, 9000, 9900, 9999]),
            "priorityLevelConfiguration": { "name": dice.pick(&levels) },
            "rules": (0..=dice.below(2)).map(|_| rule(dice)).collect::<Vec<_>>(),
        });
        if dice.percent(70) {
            spec["distinguisherMethod"] = json!({ "type": dice.pick(&["ByUser", "ByNamespace"]) });
        }
        let name = format!("{}-{number}", dice.pick(&["a", "m", "z"]));
        objects.push(object("FlowSchema", &name, &spec));
    }
    objects
}

/// A request as lint writes a witness: `user`, `groups`, `method` and `uri`.
pub(super) fn request(dice: &mut Dice) -> Value {
    let user = match dice.percent(40) {
        true => {
            format!("system:serviceaccount:{}:{}", dice.pick(&NAMESPACES), dice.pick(&ACCOUNTS))
        }
        false => (*dice.pick(&USERS)).to_owned(),
    };
    let all_groups = [&GROUPS[..], &GROUPS, &BUILT_IN_GROUPS].concat();
    let count = dice.below(4).saturating_sub(1);
    let groups: Vec<_> = (0..count).map(|_| *dice.pick(&all_groups)).collect();
    let (method, uri) = match dice.percent(20) {
        true => {
            (*dice.pick(&["GET", "GET", "HEAD", "POST", "DELETE"]), (*dice.pick(&PATHS)).into())
        }
        false => resource_request(dice),
    };
    json!({ "user": user, "groups": groups, "method": method, "uri": uri })
}

fn resource_request(dice: &mut Dice) -> (&'static str, String) {
    let (group, resource) = *dice.pick(&RESOURCES);
    let mut path = if group.is_empty() { "/api/v1".into() } else { format!("/apis/{group}/v1") };
    if resource != "namespaces" && dice.percent(65) {
        path += &format!("/namespaces/{}", dice.pick(&NAMESPACES));
    }
    path += &format!("/{resource}");
    let subresource = dice.pick(&["", "", "", "", "/status", "/status", "/scale", "/log"]);
    let named = format!("{path}/ci{subresource}");
    match *dice.pick(&[&VERBS[..], &["list", "get"]].concat()) {
        "get" => ("GET", named),
        "list" => ("GET", format!("{path}?{}", dice.pick(&LIST_QUERIES))),
        "watch" => ("GET", format!("{path}?watch=true{}", dice.pick(&WATCH_QUERIES))),
        "create" => ("POST", path),
        "update" => ("PUT", named),
        "patch" => ("PATCH", named),
        "delete" => ("DELETE", named),
        _ => ("DELETE", path),
    }
}
