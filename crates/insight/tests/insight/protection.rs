//! Lint's rules for what protects a cluster: leader election, heartbeats and exemptions.

use features::Release;
use insight::lint::{Finding, Policy, Rule, lint};
use insight::{Configuration, Metrics, Objects, Request, Server, explain};
use serde_json::{Value, json};

use crate::support::{level, on_bootstrap};

const MANAGER: &str = "User system:kube-controller-manager";

/// A FlowSchema `own`. `subject` is a kind and a name, and `rule` is verbs, resources and namespaces.
fn own(precedence: u32, level: &str, subject: &str, rule: &str) -> Value {
    let (kind, name) = subject.split_once(' ').unwrap();
    let lists = Vec::from_iter(rule.split(' ').map(|list| Vec::from_iter(list.split(','))));
    json!({ "kind": "FlowSchema", "metadata": { "name": "own" }, "spec": {
        "matchingPrecedence": precedence,
        "priorityLevelConfiguration": { "name": level },
        "rules": [{
            "subjects": [{ "kind": kind, kind.to_lowercase(): { "name": name } }],
            "resourceRules": [{
                "verbs": lists[0], "apiGroups": ["*"], "resources": lists[1],
                "namespaces": lists[2], "clusterScope": lists[2] == ["*"],
            }],
        }],
    } })
}

/// A built-in object, with the value at `pointer` replaced.
fn edited(name: &str, pointer: &str, value: Value) -> Value {
    let built_in = Objects::bootstrap(Release::default());
    let mut object = match built_in.schemas.get(name) {
        Some(entry) => json!(*entry.object),
        None => json!(*built_in.levels[name].object),
    };
    *object.pointer_mut(pointer).unwrap() = value;
    object
}

/// The findings of a rule. Checks that each witness goes where lint says.
fn findings(rule: Rule, items: &[Value]) -> Vec<Finding> {
    let [base, new] = [&[][..], items].map(|items| on_bootstrap(items, Server::default()));
    let mut findings = lint(Release::default(), &new, &base, &Policy::default()).unwrap().findings;
    findings.retain(|finding| finding.rule == rule);
    for witness in findings.iter().filter_map(|finding| finding.witness.as_ref()) {
        let request = Request::new(&witness.user, &witness.groups, &witness.method, &witness.uri);
        let explanation = explain::request(&new, &Metrics::default(), &request.unwrap());
        assert_eq!(explanation.placement.map(|it| it.level), witness.level);
    }
    findings
}

fn blamed(rule: Rule, items: &[Value]) -> Vec<String> {
    findings(rule, items).into_iter().map(|finding| finding.name).collect()
}

#[test]
fn an_earlier_schema_must_not_take_leader_election_or_heartbeats() {
    for (precedence, level, subject, rule, expected) in [
        (50, "workload-low", MANAGER, "* * *", [true, false]),
        (
            100,
            "workload-low",
            "User system:kube-scheduler",
            "get leases kube-system",
            [true, false],
        ),
        (50, "workload-low", "User system:serviceaccount:kube-system:a", "* * *", [true, false]),
        (50, "workload-low", "Group system:serviceaccounts", "* leases *", [true, false]),
        (50, "workload-low", "Group system:authenticated", "* * *", [true, true]),
        (300, "workload-low", "Group system:authenticated", "* * *", [false, true]),
        (300, "system", "Group system:nodes", "patch nodes/status *", [false, true]),
        (300, "leader-election", "User system:node:a", "update leases *", [false, true]),
        (101, "workload-low", MANAGER, "* * *", [false, false]),
        (50, "leader-election", MANAGER, "get,create,update leases *", [false, false]),
        (50, "workload-low", MANAGER, "list,watch * *", [false, false]),
        (50, "workload-low", "Group system:authenticated", "* * shop", [false, false]),
        (50, "workload-low", "Group system:serviceaccounts:shop", "* * *", [false, false]),
        (300, "system", "Group system:nodes", "list,watch nodes *", [false, false]),
    ] {
        let items = [own(precedence, level, subject, rule)];
        let found = [Rule::MovedLeaderElection, Rule::MovedHeartbeats].map(|it| blamed(it, &items));
        let expected = expected.map(|is_moved| Vec::from_iter(is_moved.then_some("own")));
        assert_eq!(found, expected, "{precedence} {level} {subject} {rule}");
    }
}

#[test]
fn a_change_to_the_built_in_schema_is_blamed_on_that_schema() {
    for (name, rule) in [
        ("system-leader-election", Rule::MovedLeaderElection),
        ("system-node-high", Rule::MovedHeartbeats),
    ] {
        for (pointer, value) in [
            ("/spec/priorityLevelConfiguration/name", json!("workload-low")),
            ("/spec/priorityLevelConfiguration/name", json!("missing")),
            ("/spec/matchingPrecedence", json!(9500)),
            ("/spec/rules", json!([])),
        ] {
            assert_eq!(blamed(rule, &[edited(name, pointer, value)]), [name], "{pointer}");
        }
        assert_eq!(blamed(rule, &[edited(name, "/spec/matchingPrecedence", json!(90))]), [""; 0]);
    }
}

#[test]
fn leader_election_is_only_for_getting_creating_and_updating_leases() {
    for (precedence, subject, rule, is_crowded) in [
        (200, "User a", "get,create,update leases *", false),
        (200, "User a", "* leases *", true),
        (200, "User a", "update,patch leases a", true),
        (200, "User a", "get,create,update leases,configmaps a", true),
        // An earlier schema takes all these requests.
        (950, MANAGER, "* * *", false),
    ] {
        let items = [own(precedence, "leader-election", subject, rule)];
        assert_eq!(
            findings(Rule::CrowdedLeaderElection, &items).len(),
            usize::from(is_crowded),
            "{rule}"
        );
    }
}

#[test]
fn the_built_in_objects_of_no_version_get_a_finding() {
    for release in Release::all() {
        let built_in = Configuration::new(Objects::bootstrap(release), Server::default());
        assert_eq!(lint(release, &built_in, &built_in, &Policy::default()).unwrap().findings, []);
    }
}

#[test]
fn resources_must_not_be_exempt_for_everyone_or_for_anonymous_users() {
    for (subject, who) in [
        ("Group system:authenticated", Some("every user")),
        ("Group *", Some("every user")),
        ("User *", Some("every user")),
        ("Group system:unauthenticated", Some("anonymous users")),
        ("User system:anonymous", Some("anonymous users")),
        ("Group monitoring", None),
        ("User other", None),
    ] {
        let mut schema = own(700, "exempt", subject, "get pods shop");
        let found = findings(Rule::OpenExempt, std::slice::from_ref(&schema));
        assert_eq!(found.len(), usize::from(who.is_some()), "{subject}");
        assert!(
            found.iter().zip(who).all(|(finding, who)| finding.message.contains(who)),
            "{found:?}"
        );

        let rule = &mut schema["spec"]["rules"][0];
        rule["resourceRules"] = json!([]);
        rule["nonResourceRules"] = json!([{ "verbs": ["get"], "nonResourceURLs": ["/version"] }]);
        assert_eq!(findings(Rule::OpenExempt, &[schema]), []);
    }
}

#[test]
fn a_vital_level_must_keep_half_of_its_seats() {
    let shares =
        |name, shares: u32| edited(name, "/spec/limited/nominalConcurrencyShares", json!(shares));
    let lending =
        |name, percent: u32| edited(name, "/spec/limited/lendablePercent", json!(percent));
    for (item, expected) in [
        (shares("leader-election", 4), &["leader-election"][..]),
        (shares("leader-election", 5), &[]),
        (shares("node-high", 15), &["node-high"]),
        (shares("node-high", 20), &[]),
        (shares("workload-low", 1), &[]),
        (lending("leader-election", 60), &["leader-election"]),
        (lending("leader-election", 40), &[]),
        (lending("node-high", 90), &["node-high"]),
        (level("huge", 300, 0), &["huge", "huge"]),
        (level("large", 200, 0), &[]),
    ] {
        assert_eq!(blamed(Rule::HalvedLevel, std::slice::from_ref(&item)), expected, "{item}");
    }
}
