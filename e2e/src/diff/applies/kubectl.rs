//! Runs `kubectl apply` against one server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::relay::{Relay, Seen};
use crate::error::Error;
use crate::target::Target;

pub(super) struct Kubectl {
    binary: PathBuf,
    relay: Relay,
    /// Holds the kubeconfig, the manifests, and kubectl's caches.
    home: TempDir,
}

impl Kubectl {
    pub(super) fn new(binary: &Path, target: &Target) -> Result<Self, Error> {
        let home = tempfile::tempdir().map_err(Error::io("creating a folder for kubectl"))?;
        let relay = Relay::start(target)?;
        let config = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "c",
            "clusters": [{"name": "c", "cluster": {"server": format!("http://{}", relay.address)}}],
            "contexts": [{"name": "c", "context": {"cluster": "c"}}],
        });
        let path = home.path().join("config");
        std::fs::write(&path, config.to_string()).map_err(Error::file(path))?;
        Ok(Self { binary: binary.to_owned(), relay, home })
    }

    /// Applies the objects in one run. Returns kubectl's last request for each object's path.
    pub(super) fn apply(
        &self,
        objects: &[&Value],
        flags: &[&str],
    ) -> Result<BTreeMap<String, Seen>, Error> {
        if objects.is_empty() {
            return Ok(BTreeMap::new());
        }
        let (home, manifests) = (self.home.path(), self.home.path().join("manifests.json"));
        let text: String = objects.iter().map(|object| object.to_string() + "\n").collect();
        std::fs::write(&manifests, text).map_err(Error::file(&manifests))?;
        let output = Command::new(&self.binary)
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", home)
            .args(["apply", "--request-timeout=2m"])
            .args(flags)
            .arg("--kubeconfig")
            .arg(home.join("config"))
            .arg("--filename")
            .arg(manifests)
            .stdin(Stdio::null())
            .output()
            .map_err(Error::file(&self.binary))?;
        // kubectl fails whenever an object is rejected, so only its silence is an error.
        let seen = self.relay.take();
        if seen.is_empty() {
            let why = format!("sent no request: {}", String::from_utf8_lossy(&output.stderr));
            return Err(Error::program("kubectl", why.trim_end()));
        }
        Ok(seen)
    }
}
