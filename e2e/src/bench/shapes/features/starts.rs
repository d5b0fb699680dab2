//! The start of a test's server with an operator's CRDs, until all of them are served.

use std::time::Duration;

use super::{Feature, Trial};
use crate::bench::common::median;
use crate::bench::shapes::side::Started;
use crate::case::{Body, Call};
use crate::clock::now;
use crate::error::Error;
use crate::harness::{Folder, path_flag, write_file};

const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const SERVED_POLL: Duration = Duration::from_millis(1);

/// How many nested objects an object of the schema has, by its depth.
const NESTED_OBJECTS: [usize; 3] = [7, 4, 4];

pub(super) fn all() -> Vec<Feature> {
    vec![
        Feature::new("start and load {} CRDs of 450 kB, wall-clock ms", 10, |trial| {
            let start = |_| {
                let server = start_with_crds(trial, "--storage-backend=memory")?;
                milliseconds_until_served(trial, &server)
            };
            (0..trial.settings.runs.get()).map(start).collect::<Result<_, _>>().map(median)
        }),
        Feature::new("start on a store with {} CRDs of 450 kB, wall-clock ms", 10, |trial| {
            let start = |_| {
                let server = start_with_crds(trial, "--storage-backend=sled")?;
                milliseconds_until_served(trial, &server)?;
                milliseconds_until_served(trial, &server.stop_and_start_without("--load")?)
            };
            (0..trial.settings.runs.get()).map(start).collect::<Result<_, _>>().map(median)
        }),
    ]
}

/// Starts this server with `--load` and the flag `backend`. kube-apiserver gets the CRDs one after
/// the other once it is ready, as from envtest.
fn start_with_crds<'a>(trial: &Trial<'a>, backend: &str) -> Result<Started<'a>, Error> {
    let crds = Vec::from_iter((0..trial.count).map(definition));
    if trial.side.own_binary().is_some() {
        let folder = Folder::new()?;
        for (number, crd) in crds.iter().enumerate() {
            write_file(folder.path().join(format!("{number}.yaml")), crd)?;
        }
        return trial.side.start_with(&[backend.to_owned(), path_flag("load", folder.path())]);
    }

    let server = trial.side.start()?;
    for crd in crds {
        let create = Call::of("POST", CRDS).with_header("Content-Type", "application/yaml");
        server.running.target().require(&create.with_body(Body::Text(crd)))?;
    }
    Ok(server)
}

/// The time from the start of the server's first process until discovery has each CRD's group.
/// Lists are not waited for, because kube-apiserver builds a watch cache for the first of them.
fn milliseconds_until_served(trial: &Trial<'_>, server: &Started<'_>) -> Result<f64, Error> {
    for number in 0..trial.count {
        let group_version = format!("/apis/operator{number}.example.test/v1");
        server.running.wait_until_served(&group_version, SERVED_POLL)?;
    }
    Ok((now() - server.began).as_secs_f64() * 1_000.0)
}

/// A CRD in YAML that resembles those which controller-gen writes for a type with a pod template.
fn definition(number: usize) -> String {
    let spec = indented(&object_schema(0), 12);
    format!(
        "apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: workloads.operator{number}.example.test
spec:
  group: operator{number}.example.test
  names:
    kind: Workload
    plural: workloads
  scope: Namespaced
  versions:
  - name: v1
    schema:
      openAPIV3Schema:
        properties:
          spec:
{spec}        type: object
    served: true
    storage: true
"
    )
}

/// The schema of an object with scalar fields and nested objects, half of which are list items.
fn object_schema(depth: usize) -> String {
    const SCALARS: [(&str, &str); 5] = [
        ("enabled", "default: false\ntype: boolean"),
        ("interval", "pattern: ^(0|([0-9]+h)?([0-9]+m)?([0-9]+s)?)$\ntype: string"),
        ("name", "minLength: 1\ntype: string"),
        ("policy", "enum:\n- Always\n- Never\ntype: string"),
        ("port", "format: int32\nminimum: 1\ntype: integer"),
    ];

    let scalars = SCALARS.map(|(name, keywords)| property(name, keywords));
    let nested = (0..NESTED_OBJECTS.get(depth).copied().unwrap_or(0)).map(|number| {
        let mut keywords = object_schema(depth + 1);
        if number % 2 == 1 {
            keywords = format!("items:\n{}type: array", indented(&keywords, 2));
        }
        property(&format!("section{number}"), &keywords)
    });
    let properties: String = scalars.into_iter().chain(nested).collect();
    format!("properties:\n{}required:\n- name\ntype: object", indented(&properties, 2))
}

fn property(name: &str, keywords: &str) -> String {
    let schema = format!(
        "description: |-
  The field {name} is passed on to each pod that the operator creates for the workload.
  If it is absent, the operator takes the value from its own configuration file.
  A change restarts the pods, one after the other.
{keywords}"
    );
    format!("{name}:\n{}", indented(&schema, 2))
}

fn indented(text: &str, spaces: usize) -> String {
    let indent = " ".repeat(spaces);
    text.lines().flat_map(|line| [&indent, line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crd_has_the_size_that_the_rows_name() {
        assert_eq!((definition(0).len() + 25_000) / 50_000 * 50, 450);
    }
}
