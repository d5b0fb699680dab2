//! A per-test server, started from an assets directory as envtest does.

use std::path::PathBuf;
use std::process::Stdio;

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::PATIENCE;

/// A server process, killed on drop.
pub struct ControlPlane {
    process: Child,
    folder: TempDir,
}

impl ControlPlane {
    /// Starts `kube-apiserver` of `$KUBEBUILDER_ASSETS` on a free port.
    ///
    /// # Panics
    ///
    /// If the server does not become ready.
    pub async fn start() -> Self {
        let assets = std::env::var_os("KUBEBUILDER_ASSETS").map(PathBuf::from);
        let assets = assets.expect("KUBEBUILDER_ASSETS names no folder: use e2e/clients/run");
        let folder = tempfile::tempdir().unwrap();
        let mut process = Command::new(assets.join("kube-apiserver"))
            .arg("--secure-port=0")
            .arg("--authorization-mode=RBAC")
            .arg("--disable-admission-plugins=ServiceAccount")
            .arg("--controllers=*")
            .arg("--data-dir")
            .arg(folder.path())
            .arg("--kubeconfig-out")
            .arg(folder.path().join("kubeconfig"))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .unwrap();

        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        let ready = async {
            while let Some(line) = lines.next_line().await.unwrap() {
                if line.contains("Ready at") {
                    return;
                }
            }
            panic!("the server has ended");
        };
        timeout(PATIENCE, ready).await.expect("the server is not ready");
        Self { process, folder }
    }

    /// A client with administrator permissions.
    ///
    /// # Panics
    ///
    /// If the kubeconfig is missing.
    pub async fn client(&self) -> Client {
        let file = Kubeconfig::read_from(self.folder.path().join("kubeconfig")).unwrap();
        let options = KubeConfigOptions::default();
        let config = Config::from_custom_kubeconfig(file, &options).await.unwrap();
        Client::try_from(config).unwrap()
    }

    /// Kills the server.
    ///
    /// # Panics
    ///
    /// If the process cannot be killed.
    pub async fn stop(mut self) {
        self.process.kill().await.unwrap();
    }
}
