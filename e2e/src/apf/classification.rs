//! Records the FlowSchema, priority level and seats that kube-apiserver assigns to random requests
//! and to the witness requests of `apf lint`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::cluster::{Cluster, log_field, write_gzip};
use super::random;
use crate::case::Call;
use crate::error::Error;
use crate::harness::{Folder, items, output, write_file};
use crate::http::Timeouts;
use crate::rng::SeededRng;

/// Settings of a classification recording.
#[derive(Debug)]
pub struct Classification {
    /// The `apiserver` binary, whose `apf lint` provides the witness requests.
    pub program: PathBuf,
    /// The number of random configurations.
    pub configurations: u64,
    /// The number of random requests per configuration.
    pub requests: usize,
    /// Files with one configuration each. Only their witness requests are sent.
    pub manifests: Vec<PathBuf>,
}

/// Writes one line of JSON for each configuration to the gzip file `output`.
///
/// # Errors
///
/// [`Error`] if kube-apiserver or `apf lint` does not respond as expected.
pub fn record(cluster: &Cluster, plan: &Classification, output: &Path) -> Result<(), Error> {
    cluster.fill()?;
    let mut lines = String::new();
    for seed in 0..plan.configurations {
        let mut rng = SeededRng::new(seed);
        let objects = random::configuration(&mut rng);
        cluster.configure(&objects.iter().map(Value::to_string).collect::<Vec<_>>())?;
        let requests = (0..plan.requests).map(|_| random::request(&mut rng)).collect();
        lines += &observe(cluster, plan, &format!("random-{seed}"), requests)?;
    }

    for path in &plan.manifests {
        let text = std::fs::read_to_string(path).map_err(Error::file(path))?;
        let documents = text.split("\n---").filter(|document| document.contains("apiVersion"));
        cluster.configure(&documents.map(str::to_owned).collect::<Vec<_>>())?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        lines += &observe(cluster, plan, &name, Vec::new())?;
    }

    cluster.configure(&[])?;
    write_gzip(output, lines.as_bytes())
}

fn observe(
    cluster: &Cluster,
    plan: &Classification,
    name: &str,
    mut requests: Vec<Value>,
) -> Result<String, Error> {
    let (objects, names) = cluster.dump()?;
    let metrics = cluster.metrics()?;
    let mut witnesses = witnesses(&plan.program, &objects)?;

    let all = requests.iter_mut().chain(&mut witnesses);
    let sent = all.map(|request| Ok((send(cluster, request, &names)?, request)));
    let sent = sent.collect::<Result<Vec<_>, Error>>()?;

    // The server logs a request only after its handler has ended, so wait for the last lines.
    std::thread::sleep(Duration::from_millis(500));
    let logged = cluster.logged_requests()?;
    for (id, request) in sent {
        let seats =
            logged.get(&id).and_then(|line| log_field(line, "apf_iseats")?.parse::<u64>().ok());
        request["seats"] = json!(seats);
    }

    let line = json!({
        "name": name, "objects": objects, "metrics": metrics,
        "requests": requests, "witnesses": witnesses,
    });
    Ok(format!("{line}\n"))
}

/// The example requests ("witnesses") in the findings of `apf lint`, without the classification
/// that it predicts for them.
fn witnesses(program: &Path, objects: &Value) -> Result<Vec<Value>, Error> {
    let folder = Folder::new()?;
    let file = folder.path().join("objects");
    write_file(&file, objects.to_string())?;
    let mut lint = Command::new(program);
    lint.args(["apf", "lint", "-o", "json", "--base"]).arg(file);
    let output = output(&mut lint)?;
    let report: Value = serde_json::from_slice(&output.stdout)
        .map_err(|_| Error::program("apf lint", String::from_utf8_lossy(&output.stderr)))?;

    let findings = items(&report["findings"]).iter();
    let witnesses = findings.filter_map(|finding| finding.get("witness")).map(|witness| {
        let fields = ["user", "groups", "method", "uri"];
        Value::from_iter(fields.map(|name| (name, witness[name].clone())))
    });
    Ok(witnesses.collect())
}

/// Sends a request, adds `schema` and `level` to it, and returns its audit ID.
fn send(
    cluster: &Cluster,
    request: &mut Value,
    names: &BTreeMap<String, Value>,
) -> Result<String, Error> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let method = text(&request["method"]);
    let mut uri = text(&request["uri"]);
    if method == "DELETE" {
        uri += "?dryRun=All";
    }

    let call = Call::of(&method, uri).with_header("Impersonate-User", &text(&request["user"]));
    let mut message = cluster.target.message(&call)?;
    let groups = items(&request["groups"]).iter();
    message.headers.extend(groups.map(|group| ("Impersonate-Group".to_owned(), text(group))));

    // Read only the response's head, because the body of a watch does not end.
    let mut connection = cluster.target.address.connect(Timeouts::of_seconds(60))?;
    crate::target::send(&mut connection, &message.to_bytes(&cluster.target.address))?;
    let head = crate::http::read_head(&mut std::io::BufReader::new(connection))?;

    let name = |header| json!(head.header(header).and_then(|uid| names.get(uid)));
    request["schema"] = name("x-kubernetes-pf-flowschema-uid");
    request["level"] = name("x-kubernetes-pf-prioritylevel-uid");
    Ok(head.header("audit-id").unwrap_or_default().to_owned())
}
