//! Suggested objects take their user's requests, and no other's.

use features::Release;
use insight::lint::{Policy, Rule, lint};
use insight::suggest::{Choices, Error, Goal, Suggestion};
use insight::{Configuration, Metrics, Request, Server, Subject, VerbSet, explain};
use serde_json::{Value, json};

use crate::support::{event, level, lines, on_bootstrap, schema, simulation, suggest, trace};

fn suggested(goal: Goal, user: &str, existing: &[Value]) -> Result<Vec<Value>, Error> {
    let base = on_bootstrap(existing, Server::default());
    Ok(suggest(goal, user, &simulation(&base, None, &Metrics::default()), None)?.objects)
}

#[test]
fn all_but_leases_goes_to_the_new_level_and_lint_finds_only_a_moved_election() {
    let users = [
        "system:serviceaccount:ci:bot",
        "system:serviceaccount:kube-system:bot",
        "system:kube-scheduler",
        "system:node:a",
        "OIDC:dev@example.com",
        "名前",
    ];

    for (user, goal) in users.into_iter().flat_map(|it| [(it, Goal::Jail), (it, Goal::Protect)]) {
        let objects = suggested(goal, user, &[]).unwrap();
        let [base, new] = [&[][..], &objects].map(|it| on_bootstrap(it, Server::default()));
        let findings = lint(Release::default(), &new, &base, &Policy::default()).unwrap().findings;
        let is_moved = goal == Goal::Jail && user.ends_with("kube-system:bot");
        let rules = Vec::from_iter(findings.iter().map(|finding| finding.rule));
        assert_eq!(rules, Vec::from_iter(is_moved.then_some(Rule::MovedLeaderElection)), "{user}");

        let level = |user, method, uri| {
            let request = Request::new(user, &[], method, uri).unwrap();
            explain::request(&new, &Metrics::default(), &request).placement.unwrap().level
        };
        for uri in ["/api/v1/pods", "/api/v1/namespaces/a/pods?watch=1", "/apis"] {
            assert_eq!(objects[0]["metadata"]["name"], level(user, "GET", uri), "{user}");
            assert_eq!(level("other", "GET", uri), "global-default");
        }

        if !user.contains("node") {
            let lease = "/apis/coordination.k8s.io/v1/namespaces/a/leases/a";
            let expected = match goal == Goal::Protect || user == "system:kube-scheduler" {
                true => "leader-election".to_owned(),
                false => format!("{}-leases", level(user, "GET", "/apis")),
            };
            assert_eq!(level(user, "PUT", lease), expected, "{user}");
        }
    }
}

#[test]
fn a_jail_takes_a_flood_of_leases_out_of_leader_election() {
    let lease = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/a";
    let mut for_all = schema("leases", "leader-election", "*");
    for_all["spec"]["rules"][0]["resourceRules"][0]["resources"] = json!(["leases"]);
    let agent = "system:serviceaccount:kube-system:agent";
    let metrics = Metrics::default();

    for (jailed, user, existing) in [
        ("ann", "ann", vec![]),
        ("ann", "ann", vec![for_all.clone()]),
        ("dev", "ann", vec![for_all]),
        (agent, agent, vec![]),
    ] {
        let flood = (0..300).map(|number| {
            let mut event = event(user, f64::from(number) / 100.0, 0.01);
            event["verb"] = "get".into();
            event["requestURI"] = lease.into();
            event
        });
        let trace = trace(lines(flood), &metrics);
        let base = on_bootstrap(&existing, Server::default());

        // Only the log shows that `dev` is a group.
        for trace in [Some(&trace)].into_iter().chain((jailed == user).then_some(None)) {
            let simulation = simulation(&base, None, &metrics);
            let suggestion = suggest(Goal::Jail, jailed, &simulation, trace).unwrap();
            let new =
                on_bootstrap(&[&existing[..], &suggestion.objects].concat(), Server::default());
            let request = Request::new(user, &["dev".to_owned()], "GET", lease).unwrap();
            let placement = explain::request(&new, &metrics, &request).placement.unwrap();
            assert!(
                placement.level.starts_with("jail-") && placement.level_seats.unwrap() <= 12,
                "{suggestion}"
            );
            assert!(placement.level.ends_with("-leases"), "{suggestion}");

            let is_announced = suggestion.to_string().contains("will report moved-leader-election");
            assert_eq!(is_announced, user == agent, "{suggestion}");
        }
    }
}

#[test]
fn a_jail_for_a_group_takes_its_leases_apart_and_leaves_a_protected_member_alone() {
    let group = "system:serviceaccounts:ci";
    let [member, protected] = ["runner", "op"].map(|it| format!("system:serviceaccount:ci:{it}"));
    let leases = "/apis/coordination.k8s.io/v1/namespaces/ci/leases";
    let (lease, jail) = (format!("{leases}/a"), "jail-serviceaccounts-ci");

    // Only a FlowSchema that also takes lists of Leases has to follow the jail itself.
    for (verbs, level_of_protected) in
        [(json!(["get", "create", "update"]), "protect-ci-op"), (json!(["*"]), jail)]
    {
        let mut for_all = schema("leases", "leader-election", "*");
        let rule = &mut for_all["spec"]["rules"][0];
        rule["subjects"][0]["group"]["name"] = "system:serviceaccounts".into();
        rule["resourceRules"][0]["resources"] = json!(["leases"]);
        rule["resourceRules"][0]["verbs"] = verbs;

        let mut objects = vec![for_all];
        objects.extend(suggested(Goal::Protect, &protected, &objects).unwrap());
        objects.extend(suggested(Goal::Jail, group, &objects).unwrap());
        let new = on_bootstrap(&objects, Server::default());
        let level = |user, method, uri| {
            let request = Request::new(user, &[], method, uri).unwrap();
            explain::request(&new, &Metrics::default(), &request).placement.unwrap().level
        };

        assert_eq!(level(&member, "PUT", &lease), format!("{jail}-leases"));
        assert_eq!(level(&member, "GET", leases), jail);
        assert_eq!(level(&protected, "GET", "/api/v1/pods"), level_of_protected);
    }
}

#[test]
fn names_and_precedences_are_free_and_a_second_suggestion_repeats_the_first() {
    let mut existing = vec![level("dev", 5, 0), schema("dev", "dev", "*")];
    let first = suggested(Goal::Jail, "a.b", &existing).unwrap();
    existing.extend(first.clone());
    assert_eq!(suggested(Goal::Jail, "a.b", &existing).unwrap(), first);
    let second = suggested(Goal::Jail, "a-b", &existing).unwrap();
    let place =
        |it: &Value| format!("{} {}", it["metadata"]["name"], it["spec"]["matchingPrecedence"]);
    assert_eq!([&first[3], &second[3]].map(place), ["\"jail-a-b\" 499", "\"jail-a-b-2\" 497"]);
    existing[1]["spec"]["matchingPrecedence"] = 3.into();
    assert!(matches!(suggested(Goal::Jail, "c", &existing), Err(Error::NoPrecedence(_))));
    assert!(matches!(suggested(Goal::Jail, "*", &[]), Err(Error::Name(_))));
}

#[test]
fn a_log_sizes_the_level_and_must_have_the_user() {
    let base = on_bootstrap(&[], Server::default());
    let metrics = Metrics::default();
    let seats = |user, log: &str| {
        let trace = trace(log, &metrics);
        let suggestion =
            suggest(Goal::Jail, user, &simulation(&base, None, &metrics), Some(&trace));
        suggestion.map(|it| it.seats).map_err(|why| why.to_string())
    };
    let log = |rate: f64| lines((0..600).map(|it| event("team:bot", f64::from(it) / rate, 1.0)));
    assert_eq!([1.0, 6.0].map(|rate| seats("team:bot", &log(rate))), [Ok(3), Ok(8)]);
    assert!(seats("bot", &log(1.0)).unwrap_err().ends_with("did you mean \"team:bot\"?"));
    let exempt = log(1.0).replace("\"dev\"", "\"system:masters\"");
    assert!(seats("team:bot", &exempt).unwrap_err().contains("never limits"));
}

#[test]
fn a_group_gets_a_flow_schema_that_takes_its_members_but_not_vital_requests() {
    // Without a log, an ordinary user may be in this group.
    let mut early = schema("early", "workload-high", "*");
    early["spec"]["matchingPrecedence"] = 20.into();
    let existing = [early];
    let base = on_bootstrap(&existing, Server::default());
    let metrics = Metrics::default();

    for (group, member) in [
        ("system:serviceaccounts:team-a", "system:serviceaccount:team-a:bot"),
        ("system:serviceaccounts:kube-system", "system:serviceaccount:kube-system:bot"),
        ("system:serviceaccounts", "system:serviceaccount:team-a:bot"),
        ("system:nodes", "system:node:a"),
        ("system:authenticated", "ann"),
        ("system:unauthenticated", "system:anonymous"),
        ("tenants", "ann"),
    ] {
        let subject = Subject::Group(group.to_owned());
        assert_eq!(Subject::from_name(group, None) == subject, group != "tenants");

        for goal in [Goal::Jail, Goal::Protect] {
            let simulation = simulation(&base, None, &metrics);
            let suggestion =
                insight::suggest::suggest(goal, &subject, Choices::default(), &simulation, None)
                    .unwrap();
            assert_eq!(json!(suggestion)["group"], group);
            // The default FlowSchemas keep the Leases of nodes and of `kube-system`.
            let has_lease_level =
                goal == Goal::Jail && group != "system:nodes" && !group.ends_with("kube-system");
            assert_eq!(suggestion.objects.len(), if has_lease_level { 4 } else { 2 }, "{group}");
            let level = &suggestion.objects[0];

            let new =
                on_bootstrap(&[&existing[..], &suggestion.objects].concat(), Server::default());
            let request = Request::new(member, &[group.to_owned()], "GET", "/api/v1/pods").unwrap();
            let placement = explain::request(&new, &metrics, &request).placement.unwrap();
            assert_eq!(level["metadata"]["name"], placement.level, "{group}");
            assert_eq!((placement.flow.as_str(), placement.queues.len()), (member, 4));

            let report = lint(Release::default(), &new, &base, &Policy::default()).unwrap();
            let mut own = report.findings.iter().filter(|finding| finding.name != "early");
            assert!(own.all(|it| it.rule == Rule::LeasesInBulk && !has_lease_level), "{report}");
        }
    }
}

#[test]
fn a_log_tells_a_group_from_a_user_and_all_members_count_as_jailed() {
    let base = on_bootstrap(&[], Server::default());
    let metrics = Metrics::default();
    let simulation = simulation(&base, None, &metrics);
    let events = (0..600).map(|it| event(["ann", "bob"][it % 2], it as f64 / 40.0, 1.0));
    let trace = trace(lines(events), &metrics);

    let suggestion = suggest(Goal::Jail, "dev", &simulation, Some(&trace)).unwrap();
    assert!(suggestion.to_string().starts_with("Limits group dev to "), "{suggestion}");
    let changes = suggestion.forecast.unwrap().changes;
    let verdicts = Vec::from_iter(changes.iter().map(|change| change.verdict));
    assert_eq!(verdicts, [insight::simulate::Verdict::Jailed; 2]);

    for (group, trace, cause) in [
        ("ops", Some(&trace), "no request of a member"),
        ("system:masters", None, "never limits"),
        ("system:serviceaccount:ci:bot", None, "is a user, not a group"),
    ] {
        let subject = Subject::Group(group.to_owned());
        let refused =
            insight::suggest::suggest(Goal::Jail, &subject, Choices::default(), &simulation, trace);
        assert!(refused.unwrap_err().to_string().contains(cause), "{group}");
    }
}

#[test]
fn a_jail_for_a_part_of_kubernetes_gets_a_warning() {
    let base = on_bootstrap(&[], Server::default());
    let metrics = Metrics::default();
    for (goal, name, is_warned) in [
        (Goal::Jail, "system:serviceaccounts:kube-system", true),
        (Goal::Jail, "system:serviceaccount:kube-system:coredns", true),
        (Goal::Jail, "system:nodes", true),
        (Goal::Jail, "system:kube-controller-manager", true),
        (Goal::Jail, "system:serviceaccounts:kube-system-test", false),
        (Goal::Protect, "system:serviceaccounts:kube-system", false),
    ] {
        let suggestion = suggest(goal, name, &simulation(&base, None, &metrics), None).unwrap();
        assert_eq!(suggestion.to_string().starts_with("WARNING: "), is_warned, "{suggestion}");
    }
}

fn narrow_jail(name: &str, only: VerbSet, base: &Configuration) -> Suggestion {
    let choices = Choices { only: Some(only), ..Choices::default() };
    let metrics = Metrics::default();
    let simulation = simulation(base, None, &metrics);
    insight::suggest::suggest(
        Goal::Jail,
        &Subject::from_name(name, None),
        choices,
        &simulation,
        None,
    )
    .unwrap()
}

#[test]
fn a_narrow_jail_takes_only_its_verbs_and_passes_lint() {
    let bot = "system:serviceaccount:ci:bot";
    let base = on_bootstrap(&[], Server::default());
    let lease = "/apis/coordination.k8s.io/v1/namespaces/a/leases/a";

    for (jailed, user) in [(bot, bot), ("system:serviceaccounts:ci", bot), ("jürgen", "jürgen")] {
        for (only, object_count) in [(VerbSet::Lists, 2), (VerbSet::Writes, 4)] {
            let suggestion = narrow_jail(jailed, only, &base);
            assert_eq!(suggestion.objects.len(), object_count);
            assert_eq!(suggestion.to_string().contains("New watches wait"), only == VerbSet::Lists);
            let new = on_bootstrap(&suggestion.objects, Server::default());
            let report = lint(Release::default(), &new, &base, &Policy::default()).unwrap();
            assert!(report.findings.is_empty(), "{report}");

            for (method, uri, set) in [
                ("GET", "/api/v1/pods", Some(VerbSet::Lists)),
                ("GET", "/api/v1/namespaces/a/pods?watch=1", Some(VerbSet::Lists)),
                ("POST", "/api/v1/namespaces", Some(VerbSet::Writes)),
                ("PUT", "/api/v1/namespaces/a/pods/a", Some(VerbSet::Writes)),
                ("PATCH", "/api/v1/nodes/a/status", Some(VerbSet::Writes)),
                ("DELETE", "/api/v1/namespaces/a/pods/a", Some(VerbSet::Writes)),
                ("DELETE", "/api/v1/namespaces/a/pods", Some(VerbSet::Writes)),
                ("GET", "/api/v1/namespaces/a/pods/a", None),
                ("GET", "/apis", None),
                ("PUT", lease, None),
            ] {
                let request = Request::new(user, &[], method, uri).unwrap();
                let placement = explain::request(&new, &Metrics::default(), &request).placement;
                let is_jailed =
                    suggestion.objects[0]["metadata"]["name"] == placement.unwrap().level;
                assert_eq!(is_jailed, set == Some(only), "{method} {uri}: {suggestion}");
            }
        }
    }
}

#[test]
fn a_narrow_jail_replaces_the_earlier_one_and_names_what_is_left_over() {
    let whole = suggested(Goal::Jail, "ann", &[]).unwrap();
    let base = on_bootstrap(&whole, Server::default());
    let names = |objects: &[Value]| Vec::from_iter(objects.iter().map(|it| it["metadata"].clone()));

    let writes = narrow_jail("ann", VerbSet::Writes, &base);
    assert_eq!(names(&writes.objects), names(&whole));
    assert!(!writes.to_string().contains("Delete"), "{writes}");

    let lists = narrow_jail("ann", VerbSet::Lists, &base);
    assert_eq!(names(&lists.objects), vec![json!({ "name": "jail-ann" }); 2]);
    assert!(lists.to_string().contains("objects for Leases are left over"));
}
