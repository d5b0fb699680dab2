//! Each release enforces its own declarative validation tags, or runs them in shadow mode.
//!
//! Each line of `data/releases/tags.jsonl` has requests in `steps`. Its `causes` maps a release to
//! the causes that the last response has from that release on. Releases before the first one named
//! skip the line. The values for 1.34 were checked against kube-apiserver. The others are derived
//! from Kubernetes' validation tags and libraries.

use eventually::wait_for;
use serde_json::Value;

use super::{RELEASES, start};
use crate::support::{Requests as _, send};

const MISMATCHES: &str = "apiserver_validation_declarative_validation_mismatch_total";

fn causes(code: u16, response: &Value) -> Value {
    assert!(matches!(code, 200 | 201 | 422), "{response}");
    let causes = response["details"]["causes"].as_array().into_iter().flatten();
    let text =
        |cause: &Value| ["field", "message"].map(|name| cause[name].as_str().unwrap()).join(": ");
    causes.map(text).collect()
}

#[test]
fn errors_follow_the_stage_of_their_tag_without_a_mismatch() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/data/releases/tags.jsonl");
    let lines = std::fs::read_to_string(file).unwrap();
    let mut wrong = Vec::new();

    for &release in RELEASES {
        let server = start(release, &[]);
        for case in lines.lines().map(|line| line.parse::<Value>().unwrap()) {
            let mut by_release = case["causes"].as_object().unwrap().iter();
            let Some((_, expected)) = by_release.rfind(|(since, _)| since.as_str() <= release)
            else {
                continue;
            };

            let mut found = Value::Null;
            for step in case["steps"].as_array().unwrap() {
                let [method, path] = [0, 1].map(|index| step[index].as_str().unwrap());
                let (code, response) = wait_for("the resource to be served").until(
                    || send(server.target(), method, path, &step[2]),
                    |(code, _)| *code != 404,
                );
                found = causes(code, &response);
            }
            if found != *expected {
                wrong.push(format!("{} as {release}: {found}", case["name"]));
            }
        }

        if !server.metrics().contains(&format!("\n{MISMATCHES} 0\n")) {
            wrong.push(format!("{release} counts a mismatch"));
        }
    }

    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
