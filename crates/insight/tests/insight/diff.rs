//! Compares `diff` with the server's classifier on random changes, and tests what fails a report.

use std::collections::BTreeMap;
use std::sync::Arc;

use apf::classify::Router;
use apf::digest::RequestDigest;
use auth::request_info::RequestInfo;
use fastrand::Rng;
use insight::diff::{Destination, Move, Report, diff};
use insight::{Configuration, Metrics, Request, Server, explain};
use serde_json::{Value, json};

use crate::support::{level, on_bootstrap, schema};

const VERBS: [&str; 8] =
    ["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"];
const API_GROUPS: [&str; 3] = ["", "apps", "coordination.k8s.io"];
const RESOURCES: [&str; 6] = ["pods", "pods/status", "pods/log", "leases", "nodes", "namespaces"];
const NAMESPACES: [&str; 4] = ["default", "a", "kube-system", "other"];
const URLS: [&str; 7] =
    ["/", "/healthz", "/healthz/*", "/healthz/etcd", "/version", "/apis/*", "/apis/apps/v1/*"];
const GROUPS: [&str; 7] = [
    "dev",
    "ops",
    "system:authenticated",
    "system:nodes",
    "system:serviceaccounts",
    "system:serviceaccounts:a",
    "system:serviceaccounts:kube-system",
];

/// The users of single subjects, each with its groups except `system:authenticated`.
const USERS: [(&str, &[&str]); 11] = [
    ("zed", &[]),
    ("zed", &["dev"]),
    ("zed", &["ops"]),
    ("alice", &[]),
    ("system:anonymous", &["system:unauthenticated"]),
    ("system:kube-controller-manager", &[]),
    ("system:node:n1", &["system:nodes"]),
    ("system:serviceaccount:a:bot", &["system:serviceaccounts", "system:serviceaccounts:a"]),
    ("system:serviceaccount:a:zed", &["system:serviceaccounts", "system:serviceaccounts:a"]),
    ("system:serviceaccount:b:zed", &["system:serviceaccounts", "system:serviceaccounts:b"]),
    (
        "system:serviceaccount:kube-system:bot",
        &["system:serviceaccounts", "system:serviceaccounts:kube-system"],
    ),
];

fn pick<'a>(random: &mut Rng, values: &[&'a str]) -> &'a str {
    values[random.usize(..values.len())]
}

fn random_list(random: &mut Rng, values: &[&str]) -> Value {
    match random.u8(..5) {
        0 | 1 => json!(["*"]),
        _ => (0..random.usize(1..=values.len())).map(|_| pick(random, values)).collect(),
    }
}

fn random_subject(random: &mut Rng) -> Value {
    match random.u8(..8) {
        0 => {
            let name = pick(random, &["*", "system:unauthenticated"]);
            json!({ "kind": "Group", "group": { "name": name } })
        }
        1 | 2 => {
            // No rule names `zed`, for whom `dev` and `ops` would then be further groups.
            let (name, _) = random.choice(&USERS[3..]).unwrap();
            json!({ "kind": "User", "user": { "name": name } })
        }
        3 => json!({ "kind": "ServiceAccount", "serviceAccount": {
            "namespace": pick(random, &["a", "kube-system"]), "name": pick(random, &["*", "bot"]),
        } }),
        _ => json!({ "kind": "Group", "group": { "name": pick(random, &GROUPS) } }),
    }
}

fn random_rule(random: &mut Rng) -> Value {
    let subjects: Value = (0..random.u8(1..=2)).map(|_| random_subject(random)).collect();
    let resource_rules: Value = (0..random.u8(..=2))
        .map(|_| {
            let has_namespaces = random.u8(..4) > 0;
            json!({
                "verbs": random_list(random, &VERBS),
                "apiGroups": random_list(random, &API_GROUPS),
                "resources": random_list(random, &RESOURCES),
                "namespaces": if has_namespaces { random_list(random, &NAMESPACES) } else { json!([]) },
                "clusterScope": !has_namespaces || random.bool(),
            })
        })
        .collect();
    let path_rules: Value = (0..random.u8(..=1))
        .map(|_| {
            json!({
                "verbs": random_list(random, &["get", "list", "delete"]),
                "nonResourceURLs": random_list(random, &URLS),
            })
        })
        .collect();
    json!({ "subjects": subjects, "resourceRules": resource_rules, "nonResourceRules": path_rules })
}

fn random_schema(random: &mut Rng) -> Value {
    let name = pick(random, &["a", "b", "c", "d", "e", "f", "service-accounts", "system-nodes"]);
    let level = pick(random, &["exempt", "workload-low", "own", "missing"]);
    let rules: Value = (0..random.u8(1..=2)).map(|_| random_rule(random)).collect();
    json!({ "kind": "FlowSchema", "metadata": { "name": name }, "spec": {
        "matchingPrecedence": random.choice([2, 100, 500, 500, 900, 5000, 9500, 10000]),
        "priorityLevelConfiguration": { "name": level },
        "distinguisherMethod": { "type": pick(random, &["ByUser", "ByNamespace"]) },
        "rules": rules,
    } })
}

/// Adds or removes an object, or replaces one part of a FlowSchema.
fn change(random: &mut Rng, items: &mut Vec<Value>) {
    let parts = [
        "/metadata/name",
        "/spec/matchingPrecedence",
        "/spec/priorityLevelConfiguration",
        "/spec/distinguisherMethod",
        "/spec/rules/0/subjects",
        "/spec/rules/0/resourceRules",
        "/spec/rules/0/resourceRules/0/verbs",
        "/spec/rules/0/resourceRules/0/resources",
        "/spec/rules/0/nonResourceRules",
    ];
    let index = random.usize(..items.len());
    let other = random_schema(random);
    match random.u8(..4) {
        0 => items.push(other),
        1 => drop(items.remove(index)),
        _ => {
            let part = pick(random, &parts);
            if let Some((own, other)) = items[index].pointer_mut(part).zip(other.pointer(part)) {
                *own = other.clone();
            }
        }
    }
}

fn random_request(random: &mut Rng) -> RequestInfo {
    let method = pick(random, &["GET", "GET", "GET", "POST", "PUT", "PATCH", "DELETE"]);
    if random.u8(..4) == 0 {
        let paths =
            ["/", "/healthz", "/healthz/etcd", "/healthz/x", "/version", "/apis", "/apis/apps/v1/"];
        return RequestInfo::resolve(method, pick(random, &paths), None).unwrap();
    }

    let group = pick(random, &["api", "apis/apps", "apis/coordination.k8s.io", "apis/example.com"]);
    let namespace = pick(random, &["", "", "default", "a", "kube-system", "other", "z"]);
    let scope =
        if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
    let has_name = matches!(method, "PUT" | "PATCH") || (method != "POST" && random.bool());
    let rest = match has_name {
        true => {
            pick(random, &["/pods/x", "/pods/x/status", "/leases/x", "/nodes/x", "/jobs/x", ""])
        }
        false => pick(random, &["/pods", "/leases", "/nodes", "/jobs"]),
    };
    let rest = if rest.is_empty() && scope.is_empty() { "/namespaces/z" } else { rest };
    let query = random.bool().then_some("watch=true");
    RequestInfo::resolve(method, &format!("/{group}/v1{scope}{rest}"), query).unwrap()
}

/// The router that a server builds from the same objects.
fn router(configuration: &Configuration) -> Router {
    let objects = configuration.objects();
    let schemas = objects.schemas.values().map(|entry| Arc::clone(&entry.object)).collect();
    let levels = objects.levels.values().map(|entry| Arc::clone(&entry.object)).collect();
    let digested = apf::config::digest(schemas, levels, &BTreeMap::new(), |_| true);
    Router::new(digested.flow_schemas, &digested.levels)
}

fn route(router: &Router, digest: &RequestDigest<'_>) -> Destination {
    Destination::of(&router.schemas()[router.route(digest).unwrap().position])
}

/// Where `explain` sends a move's witness, given the arguments that the text prints.
fn explain_witness(configuration: &Configuration, found: &Move) -> Destination {
    let line = found.details().pop().unwrap().replace('\'', "");
    let words: Vec<&str> = line.split(' ').collect();
    let ["witness:", "--as", user, flags @ .., method, uri] = &words[..] else {
        unreachable!("{line}")
    };
    let groups: Vec<String> = flags.chunks(2).map(|flag| flag[1].to_owned()).collect();
    let request = Request::new(user, &groups, method, uri).unwrap();
    let placed = explain::request(configuration, &Metrics::default(), &request).placement.unwrap();
    let schema = &configuration.objects().schemas[&placed.schema].object;
    Destination { level: placed.level, ..Destination::of(schema) }
}

fn is_named_by(subject: &str, user: &str, groups: &[String]) -> bool {
    match subject.split_once(' ') {
        Some(("group", group)) => groups.iter().any(|own| own == group),
        Some((_, name)) => name.strip_suffix('*').map_or(user == name, |it| user.starts_with(it)),
        None => subject == "everyone",
    }
}

#[test]
fn every_random_request_that_moves_is_listed_and_every_witness_moves() {
    let mut moved = [0, 0];
    for seed in 0..100 {
        let random = &mut Rng::with_seed(seed);
        let mut items: Vec<Value> = (0..6).map(|_| random_schema(random)).collect();
        items.push(level("own", 5, 0));
        let old = on_bootstrap(&items, Server::default());
        for _ in 0..random.u8(1..=3) {
            change(random, &mut items);
        }
        let new = on_bootstrap(&items, Server::default());
        let report = diff(&old, &new, &[]).unwrap();

        for found in report.moves.iter().chain(&report.further_moves) {
            assert_ne!(found.from, found.to, "seed {seed}");
            assert_eq!(explain_witness(&old, found), found.from, "seed {seed}: {found:?}");
            assert_eq!(explain_witness(&new, found), found.to, "seed {seed}: {found:?}");
        }
        for Move { witness, .. } in &report.moves {
            let is_implied = |group: &&String| group.starts_with("system:");
            let own_groups = witness.groups.iter().filter(|group| !is_implied(group)).count();
            let allowed = usize::from(witness.user.starts_with("other"));
            assert!(own_groups <= allowed, "seed {seed}: {witness:?}");
        }

        let routers = [router(&old), router(&new)];
        for _ in 0..1000 {
            let (user_name, groups) = random.choice(USERS).unwrap();
            let mut groups: Vec<String> = groups.iter().map(|it| (*it).to_owned()).collect();
            let is_anonymous = user_name == "system:anonymous";
            groups.extend((!is_anonymous).then(|| "system:authenticated".to_owned()));
            let has_further_groups = !is_anonymous && random.bool();
            if has_further_groups {
                groups.extend((0..2).map(|_| pick(random, &GROUPS).to_owned()));
            }

            let info = random_request(random);
            let digest =
                RequestDigest { user_name, groups: &groups, target: info.flow_control_target() };
            let [from, to] = routers.each_ref().map(|router| route(router, &digest));
            if from == to {
                continue;
            }
            moved[usize::from(has_further_groups)] += 1;

            let is_same = |found: &&Move| found.from == from && found.to == to;
            let counted = report.moves.iter().find(is_same);
            let is_listed = match has_further_groups {
                true => counted.or(report.further_moves.iter().find(is_same)).is_some(),
                false => counted.is_some_and(|found| {
                    found.subjects.iter().any(|subject| is_named_by(subject, user_name, &groups))
                }),
            };
            assert!(is_listed, "seed {seed}: {digest:?} moves from {from:?} to {to:?}\n{report}");
        }
    }
    assert!(moved.iter().all(|count| *count > 1000), "{moved:?}");
}

pub(crate) fn compare(old: &[Value], new: &[Value], protected: &str) -> Report {
    let [old, new] = [old, new].map(|items| on_bootstrap(items, Server::default()));
    diff(&old, &new, &[protected.to_owned()]).unwrap()
}

#[test]
fn a_move_fails_only_if_it_enters_or_leaves_a_protected_level() {
    let low = [schema("a", "workload-low", "*")];
    let high = [schema("a", "workload-high", "*")];
    let renamed = [schema("b", "workload-low", "*")];
    for (new, protected, passes) in [
        (&high, "workload-low", false),
        (&high, "workload-high", false),
        (&high, "exempt", true),
        (&renamed, "workload-low", true),
    ] {
        let report = compare(&low, new, protected);
        assert_eq!((report.moves.len(), report.passes()), (1, passes), "{report}");
    }
}

#[test]
fn a_move_that_needs_a_further_group_never_fails() {
    let mut first = schema("a", "workload-low", "*");
    first["spec"]["matchingPrecedence"] = json!(2);
    let report = compare(&[], &[first], "leader-election");
    assert!(report.further_moves.iter().any(|found| found.from.level == "leader-election"));
    assert_eq!(report.moves.iter().map(|it| &it.subjects).collect::<Vec<_>>(), [&["group dev"]]);
    assert!(report.passes());
}

#[test]
fn rewriting_rules_without_changing_what_they_match_moves_nothing() {
    let whole = schema("a", "exempt", "*");
    let mut split = whole.clone();
    let clause = &whole["spec"]["rules"][0]["resourceRules"][0];
    let clauses = VERBS.map(|verb| {
        let mut clause = clause.clone();
        clause["verbs"] = json!([verb]);
        clause
    });
    split["spec"]["rules"][0]["resourceRules"] = json!(clauses);
    let report = compare(&[whole], &[split], "exempt");
    assert_eq!(report.to_string(), "0 moves, 0 changed levels.\n");
}

#[test]
fn long_lists_are_compared_without_trying_each_combination() {
    let names: Vec<String> = (0..1000).map(|number| format!("n{number}")).collect();
    let mut old = schema("a", "exempt", "*");
    for field in ["apiGroups", "resources", "namespaces"] {
        old["spec"]["rules"][0]["resourceRules"][0][field] = json!(names);
    }
    let mut new = old.clone();
    new["spec"]["rules"][0]["resourceRules"][0]["resources"] = json!(names[..999]);
    let report = compare(&[old], &[new], "exempt");
    assert_eq!(report.moves.len(), 1);
    assert!(report.moves[0].witness.uri.ends_with("/n999"), "{report}");
}

#[test]
fn thousands_of_subjects_are_compared_without_trying_each_pair() {
    let accounts = |number| {
        let account = json!({ "namespace": format!("team-{number}"), "name": "*" });
        json!({ "kind": "ServiceAccount", "serviceAccount": account })
    };
    let groups = |number| json!({ "kind": "Group", "group": { "name": format!("team-{number}") } });
    // At the new precedence, a default FlowSchema hides all requests of these subjects.
    for (subjects, precedence, hiding) in [
        ((0..3000).map(accounts).collect::<Value>(), 9500, "service-accounts"),
        ((0..3000).map(groups).collect(), 9950, "global-default"),
    ] {
        let mut old = schema("tenants", "node-high", "*");
        old["spec"]["rules"][0]["subjects"] = subjects;
        let mut new = old.clone();
        new["spec"]["matchingPrecedence"] = json!(precedence);
        new["spec"]["priorityLevelConfiguration"]["name"] = json!("system");

        let report = compare(&[old], &[new], "exempt");
        let moves =
            Vec::from_iter(report.moves.iter().map(|it| (&*it.to.schema, it.subjects.len())));
        assert_eq!(moves, [(hiding, 3000)]);
    }
}
