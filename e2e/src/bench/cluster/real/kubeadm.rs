//! Measures a server in a kubeadm cluster that `e2e/cluster/run` starts. The cluster's processes
//! and network are visible only from inside, so this program runs itself there.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::json;

use super::meter::{MeasuredProcesses, Usage};
use crate::binary::home;
use crate::error::Error;
use crate::harness::{Folder, stdout_of, write_file};

const ETCD_URL: &str = "http://127.0.0.1:2379";

const TIMEOUT: &str = "--timeout=10m";

/// Starts a cluster with `server`, and measures it. If `etcd` is `None`, the cluster uses its
/// default etcd.
pub(super) fn run(
    server: &Path,
    etcd: Option<&Path>,
    pods: usize,
    idle: Duration,
) -> Result<Usage, Error> {
    let own = std::env::current_exe().map_err(Error::io("finding the running program"))?;
    let mut command = Command::new(home().join("cluster/run"));
    if let Some(etcd) = etcd {
        command.arg("--etcd").arg(etcd);
    }
    command.arg(server).arg("--").arg(own).arg("bench-kubeadm");
    command.args([pods.to_string(), idle.as_secs().to_string()]);

    // The cluster writes its logs to this directory, which is kept only after a failure.
    let mut folder = Folder::new()?;
    let printed = stdout_of(command.env("TMPDIR", folder.path())).inspect_err(|_| {
        folder.keep();
    })?;
    serde_json::from_str(printed.lines().last().unwrap_or_default())
        .map_err(|why| Error::program("e2e bench-kubeadm", why.to_string()))
}

/// Measures the cluster of `e2e/cluster/run` that this process is in, and returns a line of JSON.
///
/// # Errors
///
/// Outside such a cluster, and if a step fails.
pub fn measure_inside(pods: usize, idle: Duration) -> Result<String, Error> {
    // `KUBECONFIG` is not used, because outside the test cluster it names the user's own cluster.
    let outside = || Error::program("e2e bench-kubeadm", "it runs only under e2e/cluster/run");
    let state = PathBuf::from(std::env::var_os("CLUSTER_STATE").ok_or_else(outside)?);
    let kubectl = |arguments: &str| {
        let mut command = Command::new("kubectl");
        command.arg("--kubeconfig").arg(state.join("kubeconfig")).current_dir(&state);
        stdout_of(command.args(arguments.split(' '))).map(drop)
    };

    for condition in ["create", "condition=Ready"] {
        kubectl(&format!(
            "-n kube-system wait --for={condition} pod/kube-apiserver-node {TIMEOUT}"
        ))?;
    }

    let printed = stdout_of(&mut Command::new("server-pids"))?;
    let pids: Vec<u32> = printed.split_whitespace().filter_map(|pid| pid.parse().ok()).collect();
    let [server, etcd] = pids[..] else { return Err(Error::program("server-pids", printed)) };

    let path = state.join("deployment.json");
    write_file(&path, deployment())?;
    let rolled_out = format!("rollout status deployment/web {TIMEOUT}");
    let steps = [
        "create --filename=deployment.json",
        "expose deployment web --port=80",
        &format!("scale deployment web --replicas={pods}"),
        &rolled_out,
        "rollout restart deployment/web",
        &rolled_out,
        &format!("delete deployment web --cascade=foreground {TIMEOUT}"),
    ];

    let measured = MeasuredProcesses { server, etcd, etcd_url: ETCD_URL };
    let usage = measured.measure(idle, || steps.into_iter().try_for_each(kubectl))?;
    Ok(json!(usage).to_string())
}

fn deployment() -> String {
    let labels = json!({ "app": "web" });
    let container = json!({ "name": "web", "image": "local/busybox:1" });
    let spec = json!({ "terminationGracePeriodSeconds": 0, "containers": [container] });
    let deployment = json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": { "name": "web", "labels": labels },
        "spec": {
            "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": spec },
        },
    });
    deployment.to_string()
}
