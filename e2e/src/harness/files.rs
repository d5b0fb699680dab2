//! Temporary folders, and files in them.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;

use super::interrupt::{CLEANUP, CleanupPhase, Registration};
use crate::case::Sender;
use crate::clock::wait_until;
use crate::error::Error;
use crate::target::Target;

/// A removal fails while another thread still adds files, so it is repeated for this long.
const REMOVAL_WAIT: Duration = Duration::from_secs(2);

/// A temporary folder that is deleted on drop, and after an interrupt.
#[derive(Debug)]
pub struct Folder {
    directory: TempDir,
    registration: Option<Registration>,
}

impl Folder {
    /// Creates an empty folder.
    ///
    /// # Errors
    ///
    /// [`Error::Io`]
    pub fn new() -> Result<Self, Error> {
        let mut cleanup = CLEANUP.lock();
        let directory = tempfile::tempdir().map_err(Error::io("creating a folder"))?;
        let path = directory.path().to_owned();
        let is_removed = move || std::fs::remove_dir_all(&path).is_ok() || !path.exists();
        let remove = || drop(wait_until("a removal", REMOVAL_WAIT, is_removed));
        Ok(Self { directory, registration: Some(cleanup.add(CleanupPhase::Folders, remove)) })
    }

    /// The folder's absolute path.
    #[must_use]
    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Keeps the folder from being deleted, so that a failure can be investigated.
    pub(crate) fn keep(&mut self) -> &Path {
        drop(self.registration.take());
        self.directory.disable_cleanup(true);
        self.path()
    }
}

pub(crate) fn write_file(path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> Result<(), Error> {
    std::fs::write(&path, content).map_err(Error::file(path.as_ref()))
}

/// Writes a kubeconfig that skips TLS verification, for one of the target's users or `anonymous`.
pub(crate) fn write_kubeconfig(path: &Path, target: &Target, user: &str) -> Result<(), Error> {
    let cluster = json!({ "server": target.address.url(), "insecure-skip-tls-verify": true });
    let user = match user {
        "anonymous" => json!({}),
        name => json!({ "token": target.token(&Sender::Named(name.to_owned()))? }),
    };
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "c",
        "clusters": [{ "name": "c", "cluster": cluster }],
        "users": [{ "name": "u", "user": user }],
        "contexts": [{ "name": "c", "context": { "cluster": "c", "user": "u" } }],
    });
    write_file(path, kubeconfig.to_string())
}
