//! Requests and logs are classified as kube-apiserver classified them.

use insight::explain::{self, Verdict};
use insight::{Metrics, Request, Server};
use serde_json::json;

use crate::support::{
    SMALL, cluster, json_lines, level, on_bootstrap, one_level, recording, request, schema, trace,
};

#[test]
fn random_requests_get_the_recorded_schema_level_and_seats() {
    let mut requests = 0;
    let mut wide = 0;
    let mut newer_seats = 0;
    for state in json_lines(&recording("classification.jsonl")) {
        let (configuration, metrics) = cluster(&state);
        for recorded in state["requests"].as_array().unwrap() {
            let explanation = explain::request(&configuration, &metrics, &request(recorded));
            let mut placement = json!(explanation.placement);

            // 1.37 charges these watches as lists (`apf/tests/data/work-estimator.json`). The
            // recording is from 1.34, which charges them one seat.
            let uri = recorded["uri"].as_str().unwrap();
            if uri.ends_with("?watch=true") || uri.ends_with("?watch=true&resourceVersion=0") {
                newer_seats += u32::from(placement["seats"] != 1);
                placement["seats"] = json!(1);
            }
            for field in ["schema", "level", "seats"] {
                assert_eq!(placement[field], recorded[field], "{}: {recorded}", state["name"]);
            }

            // The reasons agree with the decision: the first schema without a failing field won.
            let mut attempts = explanation.attempts.iter();
            let first = attempts.find(|it| matches!(it.verdict, Verdict::Match | Verdict::Later));
            assert_eq!(json!(first.map(|it| &it.schema)), recorded["schema"], "{recorded}");

            requests += 1;
            wide += u32::from(recorded["seats"].as_u64() > Some(1));
        }
    }

    assert_eq!((requests, newer_seats), (10_000, 114));
    assert!(wide > 100, "{wide}");
}

#[test]
fn the_text_names_the_field_that_fails() {
    let items = [level("jail", 5, 0), schema("jail", "jail", "ci"), schema("lost", "none", "*")];
    let configuration = on_bootstrap(&items, Server::default());
    let request =
        Request::new("e\x1bve", &["dev".into()], "get", "/api/v1/pods?timeout=8s").unwrap();
    let explanation = explain::request(&configuration, &Metrics::default(), &request);
    let expected = r"list pods, all namespaces
as e\x1bve, in dev, system:authenticated
    2  probes          no: rules[0] lacks resourceRules
  500  jail            no: rules[0].resourceRules[0] lacks clusterScope
  500  lost            would match, but its level none does not exist
 9900  global-default  MATCH: group system:authenticated
10000  catch-all       would match, comes later
level global-default (nominal seats: 48), flow e\x1bve, waits 2.0s at most
seats: 1 (sizes unknown; give --metrics)
";
    assert_eq!(explanation.to_string(), expected);
    assert!(format!("{explanation:#}").contains("no: other subjects"));
}

#[test]
fn metrics_before_1_34_make_lists_cost_by_count() {
    let metrics =
        Metrics::parse("apiserver_storage_objects{resource=\"jobs.batch\"} 450\n").unwrap();
    let request = Request::new("ann", &[], "GET", "https://h:1/apis/batch/v1/jobs").unwrap();
    let explanation = explain::request(&on_bootstrap(&[], Server::default()), &metrics, &request);
    assert_eq!(explanation.placement.unwrap().seats, 5);
}

#[test]
fn a_log_is_counted_by_schema_and_user_and_says_who_moves() {
    let trace = trace(recording("cases.audit.jsonl"), &Metrics::default());
    let explanation = explain::log(&trace, &one_level(3), Some(&on_bootstrap(&[], SMALL)));
    let of = |user: &str| {
        let landings = explanation.landings.iter().filter(|landing| landing.user == user);
        landings.fold((0, 0), |sum, it| (sum.0 + it.requests, sum.1 + it.rejected))
    };
    // admin impersonated carol. Three of bob's requests timed out or were abandoned in a queue. The
    // node was not allowed to impersonate, so its request was never classified.
    assert_eq!(
        [of("carol"), of("admin"), of("bob"), of("system:node:n1")],
        [(2, 0), (0, 0), (4, 3), (0, 0)]
    );
    // The 401, the 403 of the refused impersonation, and the two response events of a request for
    // a pod's log.
    assert_eq!(explanation.log.bypassed, 4);
    let moves = explanation.moves.unwrap();
    let moves: Vec<_> = moves.iter().map(|it| (&*it.from.user, &*it.new_level)).collect();
    assert_eq!(moves, [("alice", "global-default"), ("bob", "global-default")]);
}

#[test]
fn words_after_the_path_are_an_error_but_a_label_selector_may_have_spaces() {
    for uri in [
        "/api/v1/pods HTTP/1.1",
        "/api/v1/pods -A",
        "/api/v1/pods\t-A",
        "/api/v1/pods?watch=false HTTP/1.1",
        "https://h:1/api/v1/pods 200 OK",
    ] {
        let refused = Request::new("ann", &[], "GET", uri);
        assert_eq!(refused, Err(insight::RequestError::Space(uri.to_owned())));
    }
    Request::new("ann", &[], "GET", "/api/v1/pods?limit=5&labelSelector=a in (b, c)").unwrap();
}
