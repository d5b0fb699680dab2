//! Tests `e2e diff --sequences` with a second server in place of kube-apiserver, and replays the
//! cases that were recorded from kube-apiserver.

use std::path::Path;

use e2e::diff::{self, Plan, sequences};
use e2e::replay::{self, Options};
use e2e::server::Server;

use crate::support::{Running, server_binary};

fn start(flag: &str) -> Running {
    Running::launched(|folder| diff::launch_for_sequences(&server_binary(), folder).flag(flag))
}

fn failures(server: &Server, file: &Path) -> Vec<String> {
    let options = Options { only: String::new(), kubectl: None };
    let cases = replay::file(server.target(), file, &options, |_| ()).unwrap();
    cases
        .iter()
        .flat_map(|case| case.failures().map(|step| format!("{}: {step:?}", case.name)))
        .collect()
}

#[test]
#[ignore = "slow: replays long sequences of writes"]
fn recorded_sequences_get_the_responses_of_kube_apiserver() {
    let server = start("--emulated-version=1.34");
    let failed = failures(&server, &e2e::binary::home().join("data/diff/sequences/recorded.json"));
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
fn corner_cases_of_rules_get_the_responses_of_kube_apiserver() {
    let folder = tempfile::tempdir().unwrap();
    let launch = diff::launch(&server_binary(), folder.path())
        .flag("--emulated-version=1.34")
        .flag("--enable-admission-plugins=NodeRestriction");
    let failed =
        failures(&launch.start().unwrap(), &e2e::binary::home().join("data/diff/rules.json"));
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
#[ignore = "slow: shrinks a sequence on two servers"]
fn a_difference_is_found_shrunk_and_saved_as_a_case_that_only_the_reference_passes() {
    let flags = ["--controllers=-namespace", "--disable-admission-plugins=NamespaceLifecycle"];
    let (reference, candidate) = flags.map(start).into();
    let kinds = vec!["terminating-namespace".to_owned()];
    let plan = Plan { seed: 1, kinds, count: Some(2), shrink_steps: 20, ..Plan::default() };
    let report = sequences::run(reference.target(), candidate.target(), &plan).unwrap();
    assert!(report.differing > 0 && report.to_string().contains("is being terminated"), "{report}");

    let case = report.save(reference.folder()).unwrap().remove(0);
    assert!(e2e::case::load(&case).unwrap()[0].steps.len() <= 7, "{report}");
    assert_eq!(
        flags.map(|flag| failures(&start(flag), &case).is_empty()),
        [true, false],
        "{report}"
    );
}
