//! A running kube-apiserver whose flow control is configured and observed.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use crate::case::{Body, Call};
use crate::clock::poll;
use crate::error::Error;
use crate::harness::items;
use crate::target::Target;

const FLOW_CONTROL: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";
const RESOURCES: [&str; 2] = ["flowschemas", "prioritylevelconfigurations"];
/// With this many ConfigMaps of 10 kB, a LIST takes several seats.
const CONFIG_MAPS: usize = 60;
/// The metrics that are recorded. `apiserver apf` reads or predicts them.
const METRICS: [&str; 7] = [
    "apiserver_resource_objects{",
    "apiserver_resource_size_estimate_bytes{",
    "apiserver_longrunning_requests{",
    "apiserver_flowcontrol_nominal_limit_seats{",
    "apiserver_flowcontrol_lower_limit_seats{",
    "apiserver_flowcontrol_upper_limit_seats{",
    "apiserver_flowcontrol_current_limit_seats{",
];

/// A running kube-apiserver and its log files.
#[derive(Debug)]
pub struct Cluster {
    /// The server's address and tokens.
    pub target: Target,
    /// The file with the server's standard error at `-v=3`.
    pub server_log: PathBuf,
    /// The server's audit log.
    pub audit_log: PathBuf,
}

impl Cluster {
    fn text(&self, call: &Call) -> Result<String, Error> {
        let response = self.target.call(call)?;
        let text = response.text().into_owned();
        match response.head.status {
            200 | 201 | 409 => Ok(text),
            _ => Err(Error::program(format!("{} {}", call.method, call.path), text)),
        }
    }

    /// Creates large ConfigMaps, and waits until the server's metrics show their estimated size.
    pub(super) fn fill(&self) -> Result<(), Error> {
        let path = "/api/v1/namespaces/default/configmaps";
        for number in 0..CONFIG_MAPS {
            let name = format!("large-{number}");
            let object =
                json!({ "metadata": { "name": name }, "data": { "a": "x".repeat(10_000) } });
            self.text(&Call::json("POST", path, &object))?;
        }

        let size = "apiserver_resource_size_estimate_bytes{group=\"\",resource=\"configmaps\"} ";
        let is_large = |line: &str| {
            line.strip_prefix(size).and_then(|bytes| bytes.parse().ok()).unwrap_or(0.0) > 9000.0
        };
        let measured = || self.metrics().ok()?.lines().any(is_large).then_some(());
        poll(Duration::from_secs(240), Duration::from_secs(2), measured)
            .ok_or_else(|| Error::program("kube-apiserver", "it does not measure ConfigMaps"))
    }

    /// Replaces all APF objects except the bootstrap ones with these YAML or JSON documents.
    pub(super) fn configure(&self, documents: &[String]) -> Result<(), Error> {
        for resource in RESOURCES {
            for object in self.list(resource)? {
                if object["metadata"]["annotations"]["apf.kubernetes.io/autoupdate-spec"].is_null()
                {
                    let name = object["metadata"]["name"].as_str().unwrap_or_default();
                    self.text(&Call::of("DELETE", format!("{FLOW_CONTROL}/{resource}/{name}")))?;
                }
            }
        }

        // Let the server drop the deleted levels, so that a recreated one starts without seat
        // demand.
        std::thread::sleep(Duration::from_millis(500));
        for document in documents {
            let resource = RESOURCES[usize::from(!document.contains("priorityLevelConfiguration"))];
            let call = Call::of("POST", format!("{FLOW_CONTROL}/{resource}"));
            let call = call.with_header("Content-Type", "application/yaml");
            self.text(&call.with_body(Body::Text(document.clone())))?;
        }

        let is_seen = |schema: &Value| schema["status"]["conditions"].is_array();
        let in_use = || self.list(RESOURCES[0]).ok()?.iter().all(is_seen).then_some(());
        poll(Duration::from_secs(60), Duration::from_millis(200), in_use)
            .ok_or_else(|| Error::program("kube-apiserver", "a FlowSchema gets no condition"))?;
        std::thread::sleep(Duration::from_secs(1));
        Ok(())
    }

    fn list(&self, resource: &str) -> Result<Vec<Value>, Error> {
        let text = self.text(&Call::get(format!("{FLOW_CONTROL}/{resource}")))?;
        let list: Value = serde_json::from_str(&text).unwrap_or_default();
        let kind = list["kind"].as_str().unwrap_or_default().trim_end_matches("List");
        let typed = items(&list["items"]).iter().cloned().map(|mut object| {
            (object["apiVersion"], object["kind"]) = (list["apiVersion"].clone(), json!(kind));
            object
        });
        Ok(typed.collect())
    }

    /// All APF objects as a List, and their names by UID.
    pub(super) fn dump(&self) -> Result<(Value, BTreeMap<String, Value>), Error> {
        let mut items = Vec::new();
        let mut names = BTreeMap::new();
        for resource in RESOURCES {
            for object in self.list(resource)? {
                let metadata = &object["metadata"];
                let uid = metadata["uid"].as_str().unwrap_or_default().to_owned();
                names.insert(uid, metadata["name"].clone());
                let annotations = metadata.get("annotations").cloned().unwrap_or(json!({}));
                items.push(json!({
                    "apiVersion": object["apiVersion"],
                    "kind": object["kind"],
                    "metadata": { "name": metadata["name"], "annotations": annotations },
                    "spec": object["spec"],
                }));
            }
        }
        Ok((json!({ "apiVersion": "v1", "kind": "List", "items": items }), names))
    }

    pub(super) fn metrics(&self) -> Result<String, Error> {
        let text = self.text(&Call::get("/metrics"))?;
        let is_wanted = |line: &&str| METRICS.iter().any(|name| line.starts_with(name));
        Ok(text.split_inclusive('\n').filter(is_wanted).collect())
    }

    /// The server's log line for each request, by audit ID.
    pub(super) fn logged_requests(&self) -> Result<BTreeMap<String, String>, Error> {
        let log = std::fs::read(&self.server_log).map_err(Error::file(&self.server_log))?;
        let by_id = |line: &str| Some((log_field(line, "audit-ID")?.to_owned(), line.to_owned()));
        Ok(String::from_utf8_lossy(&log).lines().filter_map(by_id).collect())
    }
}

/// The value of `name=value` in a line of the server's log.
pub(super) fn log_field<'l>(line: &'l str, name: &str) -> Option<&'l str> {
    let (_, rest) = line.split_once(&format!(" {name}="))?;
    Some(rest.split(' ').next()?.trim_matches('"'))
}

pub(super) fn write_gzip(path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    let packed = encoder.write_all(bytes).and_then(|()| encoder.finish());
    packed.and_then(|packed| std::fs::write(path, packed)).map_err(Error::file(path))
}
