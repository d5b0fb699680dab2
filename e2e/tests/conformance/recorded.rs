//! Replays the recorded cases.
//!
//! A step that fails must be listed in `not-yet-passing.txt`, and a step that is listed must fail.

use std::path::{Path, PathBuf};
use std::{fs, thread};

use e2e::binary;
use e2e::known_failures::{FILE, KnownFailures};
use e2e::replay::{self, Options, Tool};
use e2e::server::Server;
use e2e::suite::{self, FileOutcome, SUITES, Suite};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::support::server_binary;

/// The cases spend most of their time in recorded pauses, so several files run at once.
const CONCURRENT_FILES: usize = 4;

const MANDATORY_OBJECTS: &str = "cases-slow/mandatory.json";

/// Replays each file against a new server, and panics if any of them disagrees.
pub(super) fn replay_all() {
    report_missing_kubectl();
    let folder = tempfile::tempdir().unwrap();
    let mut idle = Vec::new();
    let mut queue = Vec::new();
    for suite in &SUITES {
        for path in suite.files().unwrap() {
            if suite::name(&path) == MANDATORY_OBJECTS {
                let parts = split_by_object(&path, folder.path());
                idle.extend(parts.into_iter().map(|part| (suite, part)));
            } else {
                queue.push((suite, path));
            }
        }
    }

    let queue = Mutex::new(queue.into_iter());
    let next_file = || queue.lock().next();
    let failures = Mutex::new(Vec::new());
    let check = |suite: &Suite, path: &Path| {
        let failure = replay_on_new_server(suite, path).err();
        failures.lock().extend(failure);
    };
    thread::scope(|scope| {
        for (suite, path) in &idle {
            scope.spawn(move || check(suite, path));
        }
        for _ in 0..CONCURRENT_FILES {
            scope.spawn(|| {
                while let Some((suite, path)) = next_file() {
                    check(suite, &path);
                }
            });
        }
    });
    let failures = failures.into_inner();

    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// Writes a file for each pair of steps that deletes a mandatory object and waits for its return.
/// Each wait takes a minute, and on separate servers the waits overlap.
fn split_by_object(path: &Path, folder: &Path) -> Vec<PathBuf> {
    let [mut case]: [Value; 1] = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    let steps = case["steps"].take();

    let mut parts = Vec::new();
    for (number, pair) in steps.as_array().unwrap().chunks(2).enumerate() {
        assert_eq!(pair[0]["method"], "DELETE");
        case["steps"] = json!(pair);
        let part = folder.join(format!("mandatory-{number}.json"));
        fs::write(&part, json!([case]).to_string()).unwrap();
        parts.push(part);
    }
    parts
}

fn replay_on_new_server(suite: &Suite, path: &Path) -> Result<(), String> {
    let list: KnownFailures =
        fs::read_to_string(binary::home().join(FILE)).unwrap().parse().unwrap();
    let folder = tempfile::tempdir().unwrap();
    let server = suite.start(&server_binary(), folder.path()).unwrap_or_else(|why| panic!("{why}"));

    let mismatches = list.check(&[replay_file(&server, path)]);
    if mismatches.is_empty() {
        return Ok(());
    }
    let text: Vec<_> = mismatches.iter().map(ToString::to_string).collect();
    Err(format!("{}\nthe server's log ends with\n{}", text.join("\n"), server.log_tail()))
}

fn replay_file(server: &Server, path: &Path) -> FileOutcome {
    let file = suite::name(path);
    let options = Options { only: String::new(), kubectl: Tool::recorded() };
    let cases = replay::file(server.target(), path, &options, |_| ()).unwrap();

    let compared: usize = cases.iter().map(|case| case.steps.len()).sum();
    let agreeing: usize = cases.iter().map(|case| case.agreeing()).sum();
    let skipped = cases.iter().filter(|case| case.skipped).count();
    println!("{file}: {agreeing} of {compared} steps agree, {skipped} cases skipped");
    FileOutcome { file, cases }
}

/// Reports the skip from the test's own thread. `eventually::skip` prints the thread's name, and
/// the replay threads have none.
fn report_missing_kubectl() {
    if Tool::recorded().is_none() {
        eventually::skip("the cases with kubectl's output need kubectl 1.32");
    }
}
