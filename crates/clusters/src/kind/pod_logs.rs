//! Exports the logs of a running cluster's containers. kind copies each node's `/var/log`, so the
//! files have a kubelet's names and format.

use std::path::Path;
use std::time::Duration;

use api::json::Fields as _;
use http::{Request, StatusCode};
use https::client::{Client, Identity, Roots, client_config};
use serde_json::Value;
use system::output_file;

use crate::disk::{FileError, create_private};
use crate::kubeconfig::Entries;
use crate::topology::Node;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Most file systems allow no longer name.
const FILE_NAME_BYTES_MAX: usize = 255;
/// Each list of containers in a pod's spec, with its list in the status.
const CONTAINER_LISTS: [(&str, &str); 3] = [
    ("initContainers", "initContainerStatuses"),
    ("containers", "containerStatuses"),
    ("ephemeralContainers", "ephemeralContainerStatuses"),
];

#[derive(Debug, thiserror::Error)]
pub(super) enum ExportError {
    #[error("cannot make a client for the cluster: {0}")]
    Client(Box<dyn std::error::Error>),
    #[error("GET {path}: {why}")]
    Request { path: String, why: String },
    #[error(transparent)]
    File(#[from] FileError),
}

/// Writes the logs of the pods on `nodes` into a folder of `directory` for each node.
pub(super) fn export(
    entries: &Entries,
    nodes: &[Node],
    directory: &Path,
) -> Result<(), ExportError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(|error| ExportError::Client(error.into()))?.block_on(async {
        let server = ClusterClient::new(entries).map_err(ExportError::Client)?;
        for pod in server.pods().await?.items("items") {
            let node_name = pod.member("spec").text("nodeName");
            if let Some(node) = nodes.iter().find(|node| node.object_name() == node_name) {
                export_pod(&server, pod, &directory.join(&node.name)).await?;
            }
        }
        Ok(())
    })
}

async fn export_pod(
    server: &ClusterClient<'_>,
    pod: &Value,
    of_node: &Path,
) -> Result<(), ExportError> {
    let [namespace, name, uid] =
        ["namespace", "name", "uid"].map(|field| pod.member("metadata").text(field));
    let room = FILE_NAME_BYTES_MAX.saturating_sub(namespace.len() + uid.len() + 2);
    let of_pod = of_node.join("pods").join(file_name(&format!("{namespace}_{name:.room$}_{uid}")));

    for run in container_runs(pod) {
        let ContainerRun { container, id, number, is_previous } = run;
        let path = format!(
            "/api/v1/namespaces/{namespace}/pods/{name}/log\
             ?container={container}&previous={is_previous}&timestamps=true"
        );
        let Some(log) = server.get(&path).await? else { continue };
        let log = in_runtime_format(&log);

        write_private(&of_pod.join(container), &format!("{number}.log"), &log)?;
        let room = FILE_NAME_BYTES_MAX - ".log".len();
        let flat_name = file_name(&format!("{name}_{namespace}_{container}-{id}"));
        write_private(&of_node.join("containers"), &format!("{flat_name:.room$}.log"), &log)?;
    }
    Ok(())
}

/// One start of a container, which has its own log.
#[derive(Debug, PartialEq, Eq)]
struct ContainerRun<'a> {
    container: &'a str,
    /// The container ID without its scheme.
    id: &'a str,
    /// The number of restarts before this run.
    number: i64,
    is_previous: bool,
}

/// The latest run of each container, and the one before it. A kubelet keeps no older ones either.
fn container_runs(pod: &Value) -> Vec<ContainerRun<'_>> {
    let mut runs = Vec::new();
    for (containers, statuses) in CONTAINER_LISTS {
        for container in pod.member("spec").items(containers).iter().map(|it| it.text("name")) {
            let mut statuses = pod.member("status").items(statuses).iter();
            let Some(status) = statuses.find(|it| it.text("name") == container) else { continue };
            let restarts = status.int("restartCount").unwrap_or(0);
            let last = status.member("lastState").member("terminated");
            let is_waiting = status.member("state").has("waiting");

            if !is_waiting || !last.is_null() {
                let id = container_id(status);
                runs.push(ContainerRun { container, id, number: restarts, is_previous: false });
            }
            // While a container waits for its restart, `lastState` is its latest run.
            if !is_waiting && !last.is_null() && restarts > 0 {
                let id = container_id(last);
                runs.push(ContainerRun { container, id, number: restarts - 1, is_previous: true });
            }
        }
    }
    runs
}

fn container_id(status: &Value) -> &str {
    let id = status.text("containerID");
    id.split_once("://").map_or(id, |(_, id)| id)
}

/// Keeps a name from leaving its folder. A client can write any container ID into a status.
fn file_name(text: &str) -> String {
    text.replace(|character: char| character == '/' || !character.is_ascii_graphic(), "_")
}

/// Turns lines with timestamps into the lines of a container runtime: `TIME stdout F TEXT`.
fn in_runtime_format(log: &[u8]) -> Vec<u8> {
    let mut formatted = Vec::new();
    for line in log.split_inclusive(|byte| *byte == b'\n') {
        let (time, text) = line.split_at(line.iter().position(|byte| *byte == b' ').unwrap_or(0));
        formatted
            .extend([time, b" stdout F", text.strip_suffix(b"\n").unwrap_or(text), b"\n"].concat());
    }
    formatted
}

fn write_private(folder: &Path, name: &str, content: &[u8]) -> Result<(), FileError> {
    create_private(folder)?;
    let path = folder.join(name);
    output_file::write(&path, content, 0o600).map_err(FileError::at(&path))
}

/// Reads from the cluster as its administrator.
struct ClusterClient<'a> {
    url: &'a str,
    client: Client,
}

impl<'a> ClusterClient<'a> {
    fn new(entries: &'a Entries) -> Result<Self, Box<dyn std::error::Error>> {
        let [authority, certificate, key] = entries.pem_texts()?;
        let roots = Roots::from_pem(&authority).unwrap_or(Roots::System);
        let tls = client_config(roots, Some(Identity::from_pem(&certificate, &key)?))?;
        Ok(Self { url: entries.server(), client: Client::for_url(tls, None, usize::MAX) })
    }

    async fn pods(&self) -> Result<Value, ExportError> {
        let path = "/api/v1/pods";
        let list = self.get(path).await?.and_then(|text| api::json::parse(&text));
        list.ok_or_else(|| ExportError::Request {
            path: path.to_owned(),
            why: "the response is no list of pods".to_owned(),
        })
    }

    /// `None` after a 400 or 404, which means that a pod has changed since it was listed.
    async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, ExportError> {
        let failed = |why: String| ExportError::Request { path: path.to_owned(), why };
        let request = Request::get(format!("{}{path}", self.url)).body(Vec::new().into());
        let request = request.map_err(|error| failed(error.to_string()))?;

        let response = tokio::time::timeout(REQUEST_TIMEOUT, self.client.exchange(request, None))
            .await
            .map_err(|_| failed(format!("no response within {REQUEST_TIMEOUT:?}")))?
            .map_err(|error| failed(error.to_string()))?;
        match response.status() {
            StatusCode::OK => Ok(Some(response.into_body().into())),
            StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND => Ok(None),
            other => Err(failed(other.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_container_has_a_log_for_its_latest_run_and_the_one_before() {
        let crashed = json!({ "terminated": { "containerID": "x://old" } });
        let status = |name: &str, state: &str, last: &Value| {
            json!({ "name": name, "containerID": "x://new", "restartCount": 2,
                "state": { state: { "reason": "any" } }, "lastState": last })
        };
        let names = ["restarted", "backs-off", "never-ran", "no-status"];
        let pod = json!({
            "spec": { "containers": names.map(|name| json!({ "name": name })) },
            "status": { "containerStatuses": [
                status("restarted", "running", &crashed),
                status("backs-off", "waiting", &crashed),
                status("never-ran", "waiting", &json!({})),
                status("../not-in-spec", "running", &json!({})),
            ] },
        });

        let runs = container_runs(&pod);
        let runs = Vec::from_iter(runs.iter().map(|it| (it.container, it.id, it.number)));
        assert_eq!(
            runs,
            [("restarted", "new", 2), ("restarted", "old", 1), ("backs-off", "new", 2)]
        );
    }

    #[test]
    fn a_container_id_cannot_leave_the_folder() {
        assert_eq!(file_name("a-/../é\0"), "a-_..___");
    }
}
