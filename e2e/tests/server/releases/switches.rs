//! Requests whose result depends on a feature gate or on the Kubernetes version, from
//! `data/releases/switches.jsonl`.
//!
//! Each line has the requests in `steps`. `expected` has one value for each release: the status
//! code of the last request, or the value at `pointer` in its response. The last value holds for
//! all later releases, and `"absent"` stands for a release without the resource. `flipped` has a
//! `release`, a `value` for the feature gate that the line is named after, and the `expected`
//! result with that value.
//!
//! The values for 1.33 and 1.34 were checked against kube-apiserver. The others are derived from
//! Kubernetes' source code and release notes. `apiserver/tests/test_server/gates.rs` requires a
//! line here, or a case of its own, for each feature gate that has an effect.

use e2e::target::Target;
use eventually::wait_for;
use serde_json::Value;

use super::{RELEASES, start};
use crate::support::send;

/// The release of the first value in `expected`. It stays when that release is retired.
const FIRST_MINOR: usize = 33;

fn cases() -> impl Iterator<Item = Value> {
    let lines = include_str!("../../../data/releases/switches.jsonl").lines().enumerate();
    lines.map(|(index, line)| {
        serde_json::from_str(&line.replace("$name", &format!("case{index}"))).unwrap()
    })
}

fn result(target: &Target, case: &Value) -> Value {
    let mut code = 200;
    let mut body = Value::Null;
    for step in case["steps"].as_array().unwrap() {
        assert!(code < 300, "{}: {body}", case["name"]);
        let method = step[0].as_str().unwrap();
        let path = step[1].as_str().unwrap();
        // A CRD takes a moment to be served.
        (code, body) = wait_for(&format!("{path} to be served")).until(
            || send(target, method, path, &step[2]),
            |(code, _)| (*code, method) != (404, "POST"),
        );
    }
    let Some(pointer) = case["pointer"].as_str() else { return code.into() };
    assert_eq!(code >= 300, pointer.starts_with("/details"), "{}: {body}", case["name"]);
    body.pointer(pointer).cloned().unwrap_or_default()
}

pub(crate) fn check(target: &Target, release: &str) {
    let column = release.strip_prefix("1.").unwrap().parse::<usize>().unwrap() - FIRST_MINOR;
    let wrong = cases().filter_map(|case| {
        let values = case["expected"].as_array().unwrap();
        let expected = &values[column.min(values.len() - 1)];
        if expected == "absent" {
            return None;
        }
        let found = result(target, &case);
        (found != *expected).then(|| format!("{}: {found}", case["name"]))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0], "{release}");
}

#[test]
#[ignore = "slow: tries every difference between Kubernetes versions"]
fn each_release_gives_its_own_result() {
    for release in RELEASES {
        check(start(release, &[]).target(), release);
    }
}

#[test]
#[ignore = "slow: starts servers with many sets of feature gates"]
fn flipping_a_gate_flips_the_result() {
    for case in cases().filter(|case| case["flipped"].is_object()) {
        let flipped = &case["flipped"];
        let flag =
            format!("--feature-gates={}={}", case["name"].as_str().unwrap(), flipped["value"]);
        let server = start(flipped["release"].as_str().unwrap(), &[&flag]);
        assert_eq!(result(server.target(), &case), flipped["expected"], "{flag}");
    }
}
