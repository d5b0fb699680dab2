//! A server process that tests can send requests to before it is ready.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use e2e::http::Address;
use e2e::server::Launch;
use e2e::target::{TOKENS, Target};
use eventually::wait_for;
use serde_json::Value;

use crate::support::{KillOnDrop, send, server_binary};

pub(super) struct ServerProcess {
    pub(super) target: Target,
    log: PathBuf,
    _process: KillOnDrop,
}

impl ServerProcess {
    /// Returns as soon as the server has written its kubeconfig, without waiting for `/readyz`.
    pub(super) fn start(launch: &Launch) -> Self {
        drop(fs::remove_file(launch.kubeconfig()));
        let log = launch.folder().join("stderr.log");
        let mut command = Command::new(server_binary());
        command.env_remove("APISERVER_FLAGS").env_remove("APISERVER_DEFAULT_FLAGS");
        command.args(launch.flags()).current_dir(launch.folder());
        command.stdout(Stdio::null()).stderr(File::create(&log).unwrap());
        let mut process = KillOnDrop(command.spawn().unwrap());

        let read_log = || fs::read_to_string(&log).unwrap();
        let read = || {
            assert_eq!(process.0.try_wait().unwrap(), None, "{}", read_log());
            published_target(&launch.kubeconfig())
        };
        let target = wait_for("the kubeconfig").with_log(&read_log).until(read, Option::is_some);
        Self { target: target.unwrap(), log, _process: process }
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    pub(super) fn wait_until_ready(&self) {
        wait_for("readiness").with_log(&|| self.log()).until(
            || send(&self.target, "GET", "/readyz", &Value::Null),
            |(status, _)| *status == 200,
        );
    }
}

pub(super) fn published_target(kubeconfig: &Path) -> Option<Target> {
    let text = fs::read_to_string(kubeconfig).ok()?;
    let url = text.split([' ', '"', '\n']).find(|word| word.starts_with("https://"))?;
    Some(Target::new(Address::parse(url).ok()?, TOKENS))
}
