//! Runs `kubectl apply` against one server.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::relay::{Relay, SeenRequest};
use crate::error::Error;
use crate::harness::{Folder, output, write_file, write_kubeconfig};
use crate::http::Address;
use crate::target::Target;

pub(super) struct Kubectl {
    binary: PathBuf,
    relay: Relay,
    /// Holds the kubeconfig, the manifests, and kubectl's caches.
    home: Folder,
}

impl Kubectl {
    pub(super) fn new(binary: &Path, target: &Target) -> Result<Self, Error> {
        let home = Folder::new()?;
        let relay = Relay::start(target)?;
        let relayed = Target::new(Address::parse(&format!("http://{}", relay.address))?, "");
        write_kubeconfig(&home.path().join("config"), &relayed, "anonymous")?;
        Ok(Self { binary: binary.to_owned(), relay, home })
    }

    /// Applies the objects in one run. Returns kubectl's last request for each object's path.
    pub(super) fn apply(
        &self,
        objects: &[&Value],
        flags: &[&str],
    ) -> Result<BTreeMap<String, SeenRequest>, Error> {
        if objects.is_empty() {
            return Ok(BTreeMap::new());
        }

        let home = self.home.path();
        let manifests = self.home.path().join("manifests.json");
        let text: String = objects.iter().map(|object| object.to_string() + "\n").collect();
        write_file(&manifests, text)?;

        let mut command = Command::new(&self.binary);
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .env("HOME", home)
            .args(["apply", "--request-timeout=2m"])
            .args(flags)
            .arg("--kubeconfig")
            .arg(home.join("config"))
            .arg("--filename")
            .arg(manifests);
        let output = output(&mut command)?;

        // kubectl exits with an error whenever an object is rejected, so ignore its exit code. It
        // has failed only if it sent no request.
        let seen = self.relay.take();
        if seen.is_empty() {
            let why = format!("sent no request: {}", String::from_utf8_lossy(&output.stderr));
            return Err(Error::program("kubectl", why.trim_end()));
        }
        Ok(seen)
    }
}
