//! How long `simulate`, `lint` and `diff` take, and how that grows: `cargo bench -p insight`.
//!
//! `simulate` is compared with merely checking that each line of the log is JSON. `lint` and `diff`
//! are compared with a run on a tenth of the FlowSchemas. Add `--profile dist` to optimise as the
//! released packages do.

#![expect(clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark")]
#![expect(clippy::disallowed_methods, reason = "it measures real time")]

use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Write};
use std::time::Instant;

use features::Release;
use insight::diff::diff;
use insight::lint::{Policy, lint};
use insight::simulate::Intent;
use insight::simulate::{self, Simulation};
use insight::trace::Builder;
use insight::{Configuration, Metrics, Objects, Server};
use serde_json::json;

fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let start = Instant::now();
    (work(), start.elapsed().as_secs_f64())
}

/// A thousand requests a second from 500 service accounts in 100 namespaces. Each get or update is
/// for a different object.
fn write_log(mut out: impl Write, requests: i64) {
    let mut random = fastrand::Rng::with_seed(1);
    for number in 0..requests {
        let account = random.u32(..500);
        let namespace = format!("n{}", account % 100);
        let resource = random.choice(["pods", "configmaps", "secrets", "services"]).unwrap();
        let (verb, rest) = match random.u8(..10) {
            0 => ("list", format!("?limit=500&resourceVersion={number}")),
            1..=3 => ("update", format!("/object-{number}")),
            _ => ("get", format!("/object-{number}")),
        };

        let time =
            |micros| jiff::Timestamp::from_microsecond(1_790_000_000_000_000 + micros).unwrap();
        let event = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata",
            "auditID": format!("{:036x}", random.u128(..)), "stage": "ResponseComplete",
            "requestURI": format!("/api/v1/namespaces/{namespace}/{resource}{rest}"), "verb": verb,
            "user": {
                "username": format!("system:serviceaccount:{namespace}:a{account}"),
                "groups": ["system:serviceaccounts", format!("system:serviceaccounts:{namespace}"), "system:authenticated"],
            },
            "sourceIPs": ["10.0.0.1"], "userAgent": "controller/v1.0.0 (linux/amd64) kubernetes/0000000",
            "objectRef": { "resource": resource, "namespace": namespace, "apiVersion": "v1" },
            "responseStatus": { "metadata": {}, "code": 200 },
            "requestReceivedTimestamp": time(number * 1000),
            "stageTimestamp": time(number * 1000 + random.i64(1000..100_000)),
            "annotations": { "authorization.k8s.io/decision": "allow", "authorization.k8s.io/reason": "RBAC: allowed by RoleBinding \"a\"" },
        });
        writeln!(out, "{event}").unwrap();
    }
}

/// A FlowSchema for each namespace, all of one precedence and subject, on two small levels.
fn tenants(count: usize) -> Configuration {
    let mut objects = Objects::bootstrap(Release::default());
    for number in 0..count {
        let level = ["global-default", "leader-election"][number % 2];
        let schema = json!({ "metadata": { "name": format!("t{number}") }, "spec": {
            "matchingPrecedence": 1000, "priorityLevelConfiguration": { "name": level },
            "distinguisherMethod": { "type": "ByUser" },
            "rules": [{
                "subjects": [{ "kind": "Group", "group": { "name": "system:serviceaccounts" } }],
                "resourceRules": [{
                    "verbs": ["*"], "apiGroups": ["*"], "resources": ["*"],
                    "namespaces": [format!("n{number}")],
                }],
            }],
        } });
        objects.add_schema(serde_json::from_value(schema).unwrap(), None);
    }
    Configuration::new(objects, Server::default())
}

fn peak_memory() -> String {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    peak.unwrap_or("unknown").trim().to_owned()
}

fn main() {
    // `cargo test --all-targets` runs the benchmark without this flag, and unoptimised.
    let divisor = if std::env::args().any(|argument| argument == "--bench") { 1 } else { 100 };
    let base = tenants(0);
    let new = tenants(100);
    let metrics = Metrics::default();

    for requests in [100_000 / divisor, 1_000_000 / divisor] {
        let log = tempfile::NamedTempFile::new().unwrap();
        write_log(BufWriter::new(&log), requests);
        let open = || File::open(&log).unwrap();
        let is_json = |line: String| serde_json::from_str::<serde::de::IgnoredAny>(&line).is_ok();
        let (_, baseline) =
            timed(|| assert!(BufReader::new(open()).lines().map(Result::unwrap).all(is_json)));

        let (trace, reading) = timed(|| {
            let mut builder = Builder::default();
            builder.read("audit.log", open()).unwrap();
            builder.finish(None, &metrics).unwrap()
        });

        let simulation = Simulation {
            base: &base,
            new: Some(&new),
            metrics: &metrics,
            scales: &[],
            expectations: &[],
            seed: 0,
        };
        let (report, replaying) = timed(|| {
            simulate::Forecast::of_log(&simulation, &trace, Intent::Unknown).unwrap().report
        });

        println!(
            "simulate, {} requests in {} MB: {:.2} s ({reading:.2} s reading), peak {}; JSON check alone {baseline:.2} s",
            report.total.base.requests,
            open().metadata().unwrap().len() / 1_000_000,
            reading + replaying,
            peak_memory(),
        );
    }

    for schemas in [1000 / divisor, 10_000 / divisor] {
        let configuration = tenants(schemas as usize);
        let (report, seconds) =
            timed(|| lint(Release::default(), &configuration, &base, &Policy::default()).unwrap());
        println!("lint, {schemas} FlowSchemas, {} findings: {seconds:.3} s", report.findings.len());

        let changed = tenants(schemas as usize + 1);
        let (report, seconds) = timed(|| diff(&configuration, &changed, &[]).unwrap());
        println!("diff, {schemas} FlowSchemas, {} moves: {seconds:.3} s", report.moves.len());
    }
}
