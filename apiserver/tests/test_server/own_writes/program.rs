//! The server as a process. Unlike a `TestServer`, it can be used while a manifest is missing.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;

use crate::client::Client;

pub(super) struct Program(Child);

impl Program {
    pub(super) async fn start(
        data: &TempDir,
        manifests: &[String],
        flags: &[&str],
    ) -> (Self, Client) {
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
        let mut program = Self(command.args(flags).stdout(Stdio::piped()).spawn().unwrap());
        // The test's webhooks need this thread.
        let mut lines = BufReader::new(program.0.stdout.take().unwrap()).lines();
        let line = tokio::task::spawn_blocking(move || lines.next()).await.unwrap();
        assert!(line.unwrap().unwrap().starts_with("Ready at "));
        let kubeconfig = std::fs::read_to_string(kubeconfig).unwrap();
        (program, Client::connect(&kubeconfig).await)
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}
