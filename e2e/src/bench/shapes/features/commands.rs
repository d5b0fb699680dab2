//! Commands of the binary, on generated files.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use super::{Feature, Trial};
use crate::bench::shapes::objects;
use crate::bench::shapes::stored::Collection;
use crate::clock::poll;
use crate::error::Error;
use crate::harness::{Folder, Process, READY_WAIT, write_file};
use crate::rng::SeededRng;
use crate::{os, usage};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(2);

pub(super) fn all() -> Vec<Feature> {
    let features = [
        Feature::new("`validate` of one object with {} CRDs of 60 kB, ms", 817, |trial| {
            beside_definitions(trial, "validate object.yaml --crds=crds")
        }),
        Feature::new("`run --load` of {} CRDs of 60 kB, ms", 50, |trial| {
            beside_definitions(trial, "run --load=crds -- true")
        }),
        Feature::new("`run --load --data-dir` of {} CRDs of 60 kB, ms", 50, |trial| {
            beside_definitions(trial, "run --load=crds --data-dir=data -- true")
        }),
        Feature::new("`apf top` on {} audit events, ms", 130_000, |trial| {
            on_audit_log(trial, "apf top --audit=audit.log")
        }),
        Feature::new("`apf suggest` on {} audit events, ms", 130_000, |trial| {
            on_audit_log(trial, "apf suggest --audit=audit.log --jail=system:serviceaccount:a:0")
        }),
        Feature::new("`storage export` of {} Secrets of 400 kB, peak MB", 250, export),
    ];
    features.map(Feature::without_baseline).into()
}

#[derive(Default)]
struct Used {
    milliseconds: f64,
    peak_megabytes: f64,
}

/// Runs the binary in `folder`, and samples its CPU time and memory until it has succeeded.
fn run(trial: &Trial<'_>, folder: &Path, arguments: &str) -> Result<Used, Error> {
    let missing = || Error::program(arguments, "only this project's binary has that command");
    let binary = trial.side.own_binary().ok_or_else(missing)?;
    let arguments: Vec<_> = arguments.split(' ').collect();
    let process = Process::start(binary, &folder.join("command.log"), &arguments)?;

    let mut used = Used::default();
    let status = poll(READY_WAIT, SAMPLE_INTERVAL, || {
        if let Some(time) = os::processor_time(process.id()) {
            used.milliseconds = time.as_secs_f64() * 1_000.0;
        }
        if let Some(peak) = usage::kilobytes(process.id(), "VmHWM") {
            used.peak_megabytes = peak as f64 / 1_024.0;
        }
        process.wait(Duration::ZERO)
    });
    match status {
        Some(status) if status.success() => Ok(used),
        _ => Err(process.error("the command failed")),
    }
}

fn beside_definitions(trial: &Trial<'_>, arguments: &str) -> Result<f64, Error> {
    let folder = Folder::new()?;
    let crds = folder.path().join("crds");
    std::fs::create_dir(&crds).map_err(Error::file(&crds))?;
    for number in 0..trial.count {
        write_file(crds.join(format!("{number}.yaml")), definition(number))?;
    }
    let object = "{apiVersion: example.test/v1, kind: Device0Set, metadata: {name: a}, spec: {}}";
    write_file(folder.path().join("object.yaml"), object)?;
    Ok(run(trial, folder.path(), arguments)?.milliseconds)
}

/// A CRD in YAML, as operators publish them.
fn definition(number: usize) -> String {
    let mut text = format!(
        "apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: device{number}sets.example.test
spec:
  group: example.test
  scope: Namespaced
  names:
    plural: device{number}sets
    kind: Device{number}Set
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
"
    );
    for field in 0..400 {
        let _infallible = write!(
            text,
            "              field{field}:
                type: string
                description: Setting {field} of the operator, which has a default value if it is absent.
"
        );
    }
    text
}

fn on_audit_log(trial: &Trial<'_>, arguments: &str) -> Result<f64, Error> {
    let folder = Folder::new()?;
    let mut random = SeededRng::new(1);
    let log: String = (0..trial.count as u64).map(|it| audit_event(it, &mut random)).collect();
    write_file(folder.path().join("audit.log"), log)?;
    Ok(run(trial, folder.path(), arguments)?.milliseconds)
}

/// One line of a log in which 100 service accounts send 100 requests a second.
fn audit_event(number: u64, random: &mut SeededRng) -> String {
    let time = |micros: u64| {
        let seconds = micros / 1_000_000;
        let (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
        format!("2026-01-01T{hour:02}:{minute:02}:{second:02}.{:06}Z", micros % 1_000_000)
    };
    let begin = number * 10_000;
    let verb = ["get", "get", "patch", "update"][random.below(4) as usize];
    let resource = ["pods", "secrets", "configmaps"][random.below(3) as usize];
    let namespace = format!("team-{}", random.below(200));
    let name = format!("object-{}", random.below(500));
    let groups = ["system:serviceaccounts", "system:serviceaccounts:a", "system:authenticated"];

    let event = json!({
        "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata",
        "auditID": format!("{number:08x}-0000-4000-8000-000000000000"), "stage": "ResponseComplete",
        "requestURI": format!("/api/v1/namespaces/{namespace}/{resource}/{name}"), "verb": verb,
        "user": { "username": format!("system:serviceaccount:a:{}", number % 100), "groups": groups },
        "sourceIPs": ["192.0.2.1"], "userAgent": "manager/v0.0.0 (linux/amd64)",
        "objectRef": { "resource": resource, "namespace": namespace, "name": name, "apiVersion": "v1" },
        "responseStatus": { "metadata": {}, "code": 200 },
        "requestReceivedTimestamp": time(begin),
        "stageTimestamp": time(begin + 2_000 + random.below(8_000)),
        "annotations": { "authorization.k8s.io/decision": "allow" },
    });
    format!("{event}\n")
}

fn export(trial: &Trial<'_>) -> Result<f64, Error> {
    let server = trial.start(&[])?;
    trial.fill(&server, Collection::Secrets.path(), |number| objects::secret(number, 300_000))?;
    drop(server.running);
    let used =
        run(trial, server.folder.path(), "storage export --data-dir=data --filename=export")?;
    Ok(used.peak_megabytes)
}
