//! The server as a process. Unlike a `TestServer`, it can be used before all its manifests are
//! loaded.

use std::fs::{File, read_to_string};
use std::process::{Child, Command};

use tempfile::TempDir;

use super::wait_for;
use crate::support::Client;

pub(super) struct ServerProcess {
    process: Child,
    files: TempDir,
}

impl ServerProcess {
    fn spawn(data: &TempDir, manifests: &[String], flags: &[&str]) -> Self {
        let files = tempfile::tempdir().unwrap();
        let kubeconfig = files.path().join("kubeconfig");
        let mut command = Command::new(env!("CARGO_BIN_EXE_apiserver"));
        command.env_remove("APISERVER_FLAGS").env_remove("APISERVER_DEFAULT_FLAGS");
        command.args(["--bind-address=127.0.0.1", "--secure-port=0", "--storage-backend=sled"]);
        command.arg("--controllers=*");
        command.arg("--data-dir").arg(data.path()).arg("--kubeconfig-out").arg(&kubeconfig);
        for (index, manifest) in manifests.iter().enumerate() {
            let path = files.path().join(format!("{index}.json"));
            std::fs::write(&path, manifest).unwrap();
            command.arg("--load").arg(path);
        }
        command.stdout(File::create(files.path().join("stdout")).unwrap());
        command.stderr(File::create(files.path().join("stderr")).unwrap());
        Self { process: command.args(flags).spawn().unwrap(), files }
    }

    /// The log of a start that must fail.
    pub(super) async fn refusal(data: &TempDir, manifests: &[String]) -> String {
        let mut program = Self::spawn(data, manifests, &[]);
        let read = async || program.process.try_wait().unwrap();
        let status = wait_for("the exit").until_async(read, Option::is_some).await;
        assert_eq!((status.unwrap().code(), program.output()), (Some(1), String::new()));
        program.log()
    }

    pub(super) async fn start(
        data: &TempDir,
        manifests: &[String],
        flags: &[&str],
    ) -> (Self, Client) {
        let program = Self::spawn(data, manifests, flags);
        let kubeconfig = program.files.path().join("kubeconfig");
        let read = async || read_to_string(&kubeconfig).unwrap_or_default();
        let kubeconfig =
            wait_for("the kubeconfig").until_async(read, |text| !text.is_empty()).await;
        (program, Client::connect(&kubeconfig).await)
    }

    pub(super) fn log(&self) -> String {
        read_to_string(self.files.path().join("stderr")).unwrap()
    }

    pub(super) fn output(&self) -> String {
        read_to_string(self.files.path().join("stdout")).unwrap()
    }

    pub(super) async fn wait_until_ready(&self) {
        wait_for("the Ready line")
            .until_async(async || self.output(), |text| text.starts_with("Ready at "))
            .await;
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
