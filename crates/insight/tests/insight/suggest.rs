//! Suggested objects take their user's requests, and no other's.

use insight::lint::{Policy, lint};
use insight::suggest::{Error, Goal, suggest};
use insight::{Metrics, Request, Server, explain};
use serde_json::Value;

use crate::support::{event, level, lines, on_bootstrap, schema, simulation, trace};

fn suggested(goal: Goal, user: &str, existing: &[Value]) -> Result<Vec<Value>, Error> {
    let base = on_bootstrap(existing, Server::default());
    Ok(suggest(goal, user, &simulation(&base, None, &Metrics::default()), None)?.objects)
}

#[test]
fn all_but_leases_goes_to_the_new_level_and_lint_finds_nothing() {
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
        assert_eq!(lint(&new, &base, &Policy::default()).unwrap().findings, [], "{user}");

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
            assert_eq!(level(user, "PUT", lease), "leader-election", "{user}");
        }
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
    assert_eq!([&first[2], &second[2]].map(place), ["\"jail-a-b\" 499", "\"jail-a-b-2\" 497"]);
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
