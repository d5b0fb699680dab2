//! Tests the differential tester, with a second process of this server in place of kube-apiserver.

use std::collections::BTreeSet;

use e2e::case::{Body, Call};
use e2e::client::Client;
use e2e::diff::metrics::{self, Observed};
use e2e::diff::{self, Class, Plan, Reviews, diff_applies};
use e2e::replay::{self, Options};
use eventually::wait_for;
use serde_json::{Value, json};

use crate::support::{Running, json_call, server_binary, with_flags};

fn start(flags: &[&str]) -> Running {
    Running::launched(|folder| with_flags(diff::launch(&server_binary(), folder), flags))
}

fn plan(kinds: &[&str], count: Option<usize>) -> Plan {
    let kinds = kinds.iter().map(|kind| (*kind).to_owned()).collect();
    Plan { seed: 1, kinds, count, shrink_steps: 60, ..Plan::default() }
}

#[test]
#[ignore = "slow: runs a differential test on two servers"]
fn the_server_does_not_differ_from_itself() {
    let one = start(&[]);
    let other = start(&[]);
    let run = |plan| diff::run(one.target(), other.target(), &plan);

    let report = run(plan(&["Pod", "Service", "Job", "Gadget"], Some(320))).unwrap();
    assert!(report.is_clean(), "{report}");
    let total = report.total();
    assert!(
        total.sent > 320 && total.rejected > 50 && total.sent - total.rejected > 50,
        "{report}"
    );

    let report = run(plan(&["leases"], None)).unwrap();
    assert!(report.is_clean(), "{report}");
    assert!(report.total().fields > 50, "{report}");
    assert_eq!(report.total().reached, report.total().fields);

    let error = run(plan(&["Pood"], None)).err().unwrap();
    assert_eq!(error.to_string(), "apiserver: no kind, resource or group is named Pood");
}

#[test]
fn identities_are_edited_in_every_form_of_write() {
    let [one, other] = [start(&[]), start(&[])];
    let report =
        diff::identities::run(one.target(), other.target(), &plan(&["leases"], None)).unwrap();
    assert!(report.is_clean(), "{report}");
    // 21 edits in a create, an update and four kinds of patch.
    let total = report.total();
    assert!(total.sent == 21 * 6 && total.rejected > 60 && total.rejected < total.sent, "{report}");
}

#[test]
#[ignore = "slow: creates an object of every kind"]
fn every_served_kind_has_a_seed_that_is_accepted() {
    let one = start(&[]);
    let other = start(&[]);
    let report = diff::run(one.target(), other.target(), &plan(&[], Some(0))).unwrap();
    assert!(report.rejected_seeds.is_empty() && report.notes.is_empty(), "{report}");
    assert!(report.kinds.len() > 70, "{report}");
}

#[test]
fn a_difference_is_found_shrunk_and_saved_as_a_case_that_only_the_reference_passes() {
    let reference = start(&["--service-node-port-range=30000-30100"]);
    let candidate = start(&[]);
    let reference = reference.target();
    let candidate = candidate.target();
    let report = diff::run(reference, candidate, &plan(&["Service"], Some(64))).unwrap();
    assert!(report.total().differing.contains_key(&Class::Accepts), "{report}");
    let text = report.to_string();
    assert!(text.contains("The range of valid ports is 30000-30100"), "{text}");

    let folder = tempfile::tempdir().unwrap();
    let cases = report.save(folder.path()).unwrap();
    let first = std::fs::read_to_string(&cases[0]).unwrap();
    assert!(first.contains("31000") && !first.contains("selector"), "{first}");
    let options = Options { only: String::new(), kubectl: None };
    let passes = |target| {
        let outcomes = replay::file(target, &cases[0], &options, |_| ()).unwrap();
        outcomes[0].failures().next().is_none()
    };
    assert!(passes(reference) && !passes(candidate), "{first}");
}

#[test]
#[ignore = "slow: runs kubectl many times"]
fn kubectls_applies_differ_only_between_servers_that_differ() {
    let Some(kubectl) = crate::support::kubectl_or_skip() else { return };
    let one = start(&[]);
    let other = start(&[]);
    let reference = one.target();
    let candidate = other.target();
    let run = |plan| diff_applies(&kubectl.path, reference, candidate, &plan).unwrap();
    let report = run(plan(&["PodDisruptionBudget", "Gadget"], Some(12)));
    assert!(report.is_clean() && report.notes.is_empty(), "{report}");
    assert!(report.total().sent - report.total().rejected > 5, "{report}");

    let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["UPDATE"],
        "resources": ["runtimeclasses"]});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": "false"}]});
    let binding = json!({"policyName": "frozen", "validationActions": ["Deny"]});
    for (plural, spec) in [("policies", policy), ("policybindings", binding)] {
        let path = format!("/apis/admissionregistration.k8s.io/v1/validatingadmission{plural}");
        let body = Body::Json(json!({"metadata": {"name": "frozen"}, "spec": spec}));
        let created = reference.call(&Call::of("POST", path).with_body(body)).unwrap();
        assert_eq!(created.head.status, 201);
    }
    wait_until_runtime_classes_are_frozen(reference);
    let report = run(Plan { shrink_steps: 0, ..plan(&["RuntimeClass"], Some(6)) });
    assert!(report.total().differing.contains_key(&Class::Accepts), "{report}");
    assert!(report.to_string().contains("RuntimeClass node.k8s.io/v1, patch"), "{report}");
}

fn wait_until_runtime_classes_are_frozen(target: &e2e::target::Target) {
    let classes = "/apis/node.k8s.io/v1/runtimeclasses";
    let status = |call: &Call| target.call(call).unwrap().head.status;
    let probe = json!({"metadata": {"name": "probe"}, "handler": "a"});
    assert_eq!(status(&json_call("POST", classes, probe)), 201);
    let path = format!("{classes}/probe");
    let update = Call::of("PATCH", &path)
        .with_header("Content-Type", "application/merge-patch+json")
        .with_body(Body::Json(json!({"metadata": {"labels": {"a": "b"}}})));
    wait_for("the policy to deny an update").until(|| status(&update), |code| *code == 422);
    assert_eq!(status(&Call::of("DELETE", &path)), 200);
}

#[test]
fn after_the_same_traffic_the_metrics_are_those_recorded_from_kube_apiserver() {
    for release in ["1.33", "1.34"] {
        let path = format!("{}/data/diff/metrics/{release}.txt", env!("CARGO_MANIFEST_DIR"));
        let recorded = Observed::parse(&std::fs::read_to_string(path).unwrap());
        let folder = tempfile::tempdir().unwrap();
        let launch = metrics::launch(&server_binary(), folder.path());
        let server = launch.flag(format!("--emulated-version={release}")).start().unwrap();
        let comparison = recorded.compare(&Observed::of(server.target()).unwrap());
        assert!(comparison.differences.is_empty(), "{release}: {comparison}");
    }
}

#[test]
#[ignore = "slow: sends writes through webhooks on every route"]
fn webhooks_see_what_was_recorded_from_kube_apiserver() {
    let recorded = Reviews::load(&e2e::binary::home().join("data/diff/admission"), "1.34").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let launch = diff::launch_for_sequences(&server_binary(), folder.path());
    let server = launch.flag("--emulated-version=1.34").start().unwrap();
    let differences = recorded.compare(&Reviews::of(server.target()).unwrap());
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Causes are compared as a set, because kube-apiserver 1.34 repeats them.
#[test]
fn recorded_mutants_get_the_responses_of_kube_apiserver() {
    let server = start(&["--emulated-version=1.34"]);
    let mut client = Client::connect(server.target()).unwrap();
    let file =
        std::fs::read_to_string(e2e::binary::home().join("data/diff/mutants.jsonl")).unwrap();
    let text = |value: &Value, name: &str| value[name].as_str().unwrap().to_owned();

    for line in file.lines() {
        let case: Value = serde_json::from_str(line).unwrap();
        let call = Call::of(case["method"].as_str().unwrap(), text(&case, "path"))
            .with_header("Content-Type", case["type"].as_str().unwrap())
            .with_body(Body::Json(case["body"].clone()));
        // A new CRD is not served at once.
        let response = wait_for(&format!("the resource of {line}")).until(
            || client.call(&call).unwrap(),
            |response| response.head.status != 404 || case["expect"]["code"] == 404,
        );

        let body: Value = serde_json::from_slice(&response.body).unwrap();
        let causes = |part: &str| -> BTreeSet<_> {
            let causes = body["details"]["causes"].as_array().into_iter().flatten();
            causes.map(|cause| format!("{}: {}", text(cause, "field"), text(cause, part))).collect()
        };

        let headers = response.head.headers.iter();
        let warnings = headers.filter(|(name, _)| name.eq_ignore_ascii_case("warning"));
        let warnings: Vec<_> = warnings.map(|(_, text)| text).collect();
        let found = json!({"code": response.head.status, "message": body["message"], 
            "warns": !warnings.is_empty(), "warnings": warnings,
            "causes": causes("message"), "reasons": causes("reason")});

        for (part, expected) in case["expect"].as_object().unwrap() {
            // Each key of `expect` is either a key of `found` or a JSON pointer into the body.
            let found = found.get(part).or_else(|| body.pointer(part));
            assert_eq!(found.unwrap_or(&Value::Null), expected, "{part} of {line}");
        }
    }
}
