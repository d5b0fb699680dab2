//! Compares lint's witnesses and seats with kube-apiserver, and tests its edge cases.

use std::collections::BTreeSet;

use features::Release;
use insight::lint::{Policy, Report, Rule, Severity, lint};
use insight::{Configuration, Server};
use serde_json::{Value, json};

use crate::support::{cluster, json_lines, level, objects, on_bootstrap, recording, schema};

fn report(configuration: &Configuration) -> Report {
    lint(
        Release::default(),
        configuration,
        &on_bootstrap(&[], Server::default()),
        &Policy::default(),
    )
    .unwrap()
}

fn recorded() -> impl Iterator<Item = (Value, Report)> {
    let states = json_lines(&recording("classification.jsonl")).into_iter();
    states.map(|state| (report(&cluster(&state).0), state)).map(|(report, state)| (state, report))
}

#[test]
fn each_witness_goes_where_lint_says() {
    let mut rules = BTreeSet::new();
    for (state, report) in recorded() {
        let witnesses =
            report.findings.iter().filter_map(|it| Some((it.rule, it.witness.as_ref()?)));
        let mut sent = state["witnesses"].as_array().unwrap().clone();
        for witness in &mut sent {
            witness.as_object_mut().unwrap().remove("seats");
        }
        // These rules are newer than the recording; `protection.rs` checks their witnesses.
        let unrecorded = [
            Rule::MovedLeaderElection,
            Rule::MovedHeartbeats,
            Rule::CrowdedLeaderElection,
            Rule::OpenExempt,
        ];
        for (rule, witness) in witnesses.filter(|(rule, _)| !unrecorded.contains(rule)) {
            assert!(sent.contains(&json!(witness)), "{}: {witness:?}", state["name"]);
            rules.insert(rule.id());
        }
    }

    let about_matching = [
        "dangling",
        "discovery-gap",
        "leases-in-bulk",
        "list-without-watch",
        "never-matches",
        "scope-gap",
        "shadowed",
        "tie",
        "wide-exempt",
    ];
    assert_eq!(rules, about_matching.into());
}

#[test]
fn no_random_request_reaches_a_shadowed_schema() {
    let mut checked = 0;
    for (state, report) in recorded() {
        let whole = report.findings.iter().filter(|it| it.field == "spec.matchingPrecedence");
        let shadowed: Vec<_> =
            whole.filter(|it| it.rule == Rule::Shadowed).map(|it| &it.name).collect();
        checked += shadowed.len();
        for sent in state["requests"].as_array().unwrap().iter().filter(|it| has_a_credential(it)) {
            assert!(shadowed.iter().all(|name| sent["schema"] != **name), "{sent}");
        }
    }
    assert!(checked > 50, "{checked}");
}

/// Whether the request's user and groups could come from a real credential. Impersonation also
/// allows other combinations, such as a node outside its group.
fn has_a_credential(sent: &Value) -> bool {
    let user = sent["user"].as_str().unwrap();
    let groups = sent["groups"].as_array().unwrap();
    let is_built_in = |group: &Value| group.as_str().unwrap().starts_with("system:");
    match user {
        "system:node:n1" => groups == &[json!("system:nodes")],
        _ if user.starts_with("system:") => groups.is_empty(),
        _ => !groups.iter().any(is_built_in),
    }
}

#[test]
fn the_table_equals_the_gauges() {
    for (state, report) in recorded() {
        for level in &report.levels {
            for (gauge, seats) in
                [("nominal", level.nominal), ("lower", level.least), ("upper", level.most)]
            {
                let line =
                    format!("_{gauge}_limit_seats{{priority_level=\"{}\"}} {seats}\n", level.name);
                assert!(
                    state["metrics"].as_str().unwrap().contains(&line),
                    "{}: {line}",
                    state["name"]
                );
            }
        }
    }
}

#[test]
fn bootstrap_objects_get_no_findings() {
    assert_eq!(report(&on_bootstrap(&[], Server::default())).findings, []);
}

#[test]
fn a_schema_is_shadowed_by_several_together_but_not_by_most_of_them() {
    let with_verbs = |name: &str, precedence: u32, verbs: &[&str]| {
        let mut schema = schema(name, "workload-low", "*");
        schema["spec"]["matchingPrecedence"] = json!(precedence);
        schema["spec"]["rules"][0]["resourceRules"][0]["verbs"] = json!(verbs);
        schema
    };
    let is_shadowed = |writes: &[&str]| {
        let items = [
            with_verbs("reads", 10, &["get", "list", "watch"]),
            with_verbs("writes", 11, writes),
            with_verbs("rest", 12, &["*"]),
        ];
        let findings = report(&on_bootstrap(&items, Server::default())).findings;
        findings.iter().any(|finding| finding.rule == Rule::Shadowed)
    };
    assert!(is_shadowed(&["create", "update", "patch", "delete", "deletecollection"]));
    assert!(!is_shadowed(&["create", "update", "patch", "delete"]));
}

#[test]
fn among_thousands_of_schemas_of_one_precedence_the_one_tie_is_found() {
    let tenants = (0..5000)
        .map(|number| schema(&format!("t{number}"), ["a", "b"][number % 2], &format!("n{number}")));
    let items: Vec<_> =
        tenants.chain([level("a", 1, 0), level("b", 1, 0), schema("z", "b", "n4998")]).collect();
    let findings = report(&on_bootstrap(&items, Server::default())).findings;
    let ties: Vec<_> = findings.iter().filter(|finding| finding.rule == Rule::Tie).collect();
    assert_eq!(ties.iter().map(|tie| &tie.name).collect::<Vec<_>>(), ["z"]);
    assert_eq!(ties[0].witness.as_ref().unwrap().uri, "/api/v1/namespaces/n4998/pods");
}

#[test]
fn a_rule_of_too_many_combinations_is_refused() {
    let names = |stem: &str| (0..200).map(|number| format!("{stem}{number}")).collect::<Vec<_>>();
    let mut large = schema("large", "workload-low", "*");
    for field in ["apiGroups", "resources", "namespaces"] {
        large["spec"]["rules"][0]["resourceRules"][0][field] = json!(names("n"));
    }
    let configuration =
        on_bootstrap(&[schema("first", "workload-low", "*"), large], Server::default());
    let refused =
        lint(Release::default(), &configuration, &configuration, &Policy::default()).unwrap_err();
    assert_eq!(refused.0, "large");
}

/// The severity and the fix of the first finding of a rule.
fn found(rule: Rule, items: &[Value]) -> Option<(Severity, String)> {
    let findings = report(&on_bootstrap(items, Server::default())).findings;
    findings.into_iter().find(|it| it.rule == rule).map(|it| (it.severity, it.fix))
}

#[test]
fn a_subject_of_the_wrong_kind_or_form_matches_nobody() {
    for (kind, name, meant) in [
        ("Group", "system:serviceaccount:ci:bot", Some("User")),
        ("Group", "system:node:a", Some("User")),
        ("Group", "system:serviceaccount:ci", Some("ServiceAccount")),
        ("User", "system:serviceaccounts:ci:bot", Some("ServiceAccount")),
        ("User", "system:serviceaccounts:ci", Some("Group")),
        ("User", "system:authenticated", Some("Group")),
        ("User", "system:serviceaccount:ci:bot", None),
        ("Group", "system:serviceaccounts:ci", None),
    ] {
        let mut schema = schema("a", "workload-low", "*");
        schema["spec"]["rules"][0]["subjects"] =
            json!([{"kind": kind, kind.to_lowercase(): {"name": name}}]);
        let expected = meant.map(|kind| (Severity::Error, format!("use kind: {kind}")));
        assert_eq!(found(Rule::NeverMatches, &[schema]), expected, "{kind} {name}");
    }
}

#[test]
fn a_built_in_resource_needs_its_plural_its_group_and_its_scope() {
    for (group, resource, namespaces, fix) in [
        ("", "pod/status", &["*"][..], Some("write \"pods/status\"")),
        ("", "deployments", &["*"], Some("add \"apps\" to apiGroups")),
        ("", "nodes", &["*"], Some("add clusterScope: true")),
        ("", "pods", &[], Some("add namespaces")),
        ("events.k8s.io", "events", &["*"], None),
        ("example.com", "nodes", &["*"], None),
    ] {
        let mut schema = schema("a", "workload-low", "*");
        schema["spec"]["rules"][0]["resourceRules"] = json!([{"verbs": ["get"], "apiGroups": [group],
            "resources": [resource], "namespaces": namespaces, "clusterScope": namespaces.is_empty()}]);
        assert_eq!(
            found(Rule::NeverMatches, &[schema]).map(|it| it.1).as_deref(),
            fix,
            "{resource}"
        );
    }
}

#[test]
fn being_shadowed_is_an_error_only_if_the_level_or_the_flows_differ() {
    let behind = |level, method| {
        let mut first = schema("a", level, "*");
        first["spec"]["distinguisherMethod"]["type"] = json!(method);
        found(Rule::Shadowed, &[first, schema("b", "workload-low", "*")]).unwrap().0
    };
    assert_eq!(behind("workload-low", "ByUser"), Severity::Note);
    assert_eq!(behind("workload-low", "ByNamespace"), Severity::Error);
    assert_eq!(behind("workload-high", "ByUser"), Severity::Error);
}

#[test]
fn a_rejecting_level_without_seats_is_no_block() {
    let is_noted = |shares| {
        let mut level = level("a", shares, 0);
        level["spec"]["limited"]["limitResponse"] = json!({"type": "Reject"});
        found(Rule::NoBlock, &[level]).is_some()
    };
    assert_eq!([0, 1].map(is_noted), [true, false]);
}

#[test]
fn built_in_levels_that_gain_seats_are_not_diluted() {
    assert_eq!(found(Rule::Dilution, &[level("workload-low", 1, 0)]), None);
}

#[test]
fn rounding_alone_dilutes_no_level() {
    // `catch-all` falls from 8.1 seats to 7.9, and so from 9 to 8.
    let [base, new] =
        [125, 135].map(|shares| on_bootstrap(&[level("a", shares, 0)], Server::default()));
    let findings = lint(Release::default(), &new, &base, &Policy::default()).unwrap().findings;
    assert!(findings.iter().all(|finding| finding.rule != Rule::Dilution), "{findings:?}");
}

#[test]
fn a_finding_of_the_base_is_a_note_unless_the_manifests_define_its_object_or_cause_it() {
    let dangling = schema("dangling", "missing", "*");
    let items = [dangling.clone(), schema("t1", "system", "shop"), schema("t2", "system", "shop")];
    let base = on_bootstrap(&items, Server::default());
    let severity = |manifest: Value, denied: &[Rule], rule, name: &str| {
        let new = Configuration::new(base.objects().with(&objects(&[manifest])), Server::default());
        let policy = Policy { denied: denied.to_vec(), ..Policy::default() };
        let findings = lint(Release::default(), &new, &base, &policy).unwrap().findings;
        findings.iter().find(|it| it.rule == rule && it.name == name).unwrap().severity
    };

    let unrelated = || level("a", 1, 0);
    assert_eq!(severity(unrelated(), &[], Rule::Dangling, "dangling"), Severity::Note);
    assert_eq!(
        severity(unrelated(), &[Rule::Dangling], Rule::Dangling, "dangling"),
        Severity::Error
    );
    assert_eq!(severity(dangling, &[], Rule::Dangling, "dangling"), Severity::Error);
    assert!(!report(&base).passes());

    // In the base, only a FlowSchema of the same level hides `t2`, which is harmless.
    for name in ["t1", "t2"] {
        let first = schema("a", "workload-low", "*");
        assert_eq!(severity(first, &[], Rule::Shadowed, name), Severity::Error);
    }
}
