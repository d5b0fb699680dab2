//! Records a load whose requests compete for the server's CPUs. Unlike in `load`, no webhook sets
//! their service times.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};

use super::cluster::{Cluster, write_gzip};
use super::load::{PlannedRequest, connect, poisson_interval, send};
use crate::case::Call;
use crate::error::Error;
use crate::rng::SeededRng;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Load {
    seconds: f64,
    seed: u64,
    streams: Vec<Stream>,
}

/// One user's requests to one path, in bursts that arrive as a Poisson process.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Stream {
    user: String,
    path: String,
    per_second: f64,
    burst: Option<u32>,
    /// The bodies of PUT requests, used in rotation. If there are none, the requests are GETs.
    #[serde(default)]
    bodies: Vec<Value>,
}

/// Sends the load that a JSON file describes, with the bootstrap APF objects and `manifests` in
/// force. Writes the audit log to `OUTPUT.audit.jsonl.gz`, and the load, objects and metrics to
/// `OUTPUT.json.gz`.
///
/// # Errors
///
/// [`Error`] if a file cannot be read, or the server does not respond as expected.
pub fn record(
    cluster: &Cluster,
    load: &Path,
    manifests: &[PathBuf],
    output: &Path,
) -> Result<(), Error> {
    let read = |path: &Path| std::fs::read_to_string(path).map_err(Error::file(path));
    let invalid = |why: serde_json::Error| Error::program("the load", why.to_string());
    let described: Value = serde_json::from_str(&read(load)?).map_err(invalid)?;
    let load = Load::deserialize(&described).map_err(invalid)?;
    let mut documents = Vec::new();
    for file in manifests {
        documents.extend(read(file)?.split("\n---\n").map(str::to_owned));
    }

    cluster.configure(&documents)?;
    let clients = connect(cluster)?;
    let start = read(&cluster.audit_log)?.len();
    send(clients, &plan(&load))?;

    let log = read(&cluster.audit_log)?;
    write_gzip(&output.with_extension("audit.jsonl.gz"), &log.as_bytes()[start..])?;
    let state =
        json!({ "load": described, "objects": cluster.dump()?.0, "metrics": cluster.metrics()? });
    write_gzip(&output.with_extension("json.gz"), state.to_string().as_bytes())
}

fn plan(load: &Load) -> Vec<PlannedRequest<'_>> {
    let mut rng = SeededRng::new(load.seed);
    let mut plan = Vec::new();
    for Stream { user, path, per_second, burst, bodies } in &load.streams {
        let mut at = poisson_interval(&mut rng, *per_second);
        let mut bodies = bodies.iter().cycle();
        while at < load.seconds {
            for number in 0..burst.unwrap_or(1) {
                let call = match bodies.next() {
                    Some(body) => Call::json("PUT", path, body),
                    None => Call::get(path),
                };
                let at = Duration::from_secs_f64(at) + Duration::from_millis(2) * number;
                plan.push(PlannedRequest {
                    at,
                    user,
                    call: call.with_header("Impersonate-User", user),
                });
            }
            at += poisson_interval(&mut rng, *per_second);
        }
    }

    plan.sort_by_key(|planned| planned.at);
    plan
}
