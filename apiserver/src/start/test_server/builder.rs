//! Options of a test server.

use std::ffi::OsString;
use std::path::PathBuf;

use settings::config::{ManifestSource, Settings};
use settings::flags;

use super::{Error, TestServer};
use crate::start::{KeptState, StartError};

/// Configures a [`TestServer`].
///
/// ```
/// # fn main() -> Result<(), apiserver::Error> {
/// let server = apiserver::TestServer::builder()
///     .manifest_text("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}")
///     .feature_gate("APIServerIdentity", false)
///     .controllers(["*", "-garbage-collector"])
///     .flag("--max-requests-inflight=10")
///     .start_blocking()?;
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Default)]
pub struct TestServerBuilder {
    flags: Vec<OsString>,
    manifests: Vec<ManifestSource>,
}

impl TestServerBuilder {
    /// Applies a file, or the `.yaml`, `.yml` and `.json` files of a directory, before the server
    /// is ready. Namespaces and CRDs are applied first, regardless of the order of calls.
    #[must_use]
    pub fn manifests(mut self, path: impl Into<PathBuf>) -> Self {
        self.manifests.push(ManifestSource::Path(path.into()));
        self
    }

    /// Applies YAML or JSON documents, like [`Self::manifests`].
    #[must_use]
    pub fn manifest_text(mut self, text: impl Into<String>) -> Self {
        self.manifests.push(ManifestSource::Text(text.into()));
        self
    }

    /// Emulates a Kubernetes version, such as `1.34`, instead of the default one.
    #[must_use]
    pub fn kubernetes_version(self, version: &str) -> Self {
        self.flag(format!("--emulated-version={version}"))
    }

    /// Sets a Kubernetes feature gate.
    #[must_use]
    pub fn feature_gate(self, name: &str, enabled: bool) -> Self {
        self.flag(format!("--feature-gates={name}={enabled}"))
    }

    /// Runs only these controllers, as `--controllers` names them: `*` for all, `name` for one,
    /// `-name` to leave one out. An empty list runs none. Simulated nodes enable further
    /// controllers, such as the garbage collector, unless the list excludes them.
    #[must_use]
    pub fn controllers(self, names: impl IntoIterator<Item = impl AsRef<str>>) -> Self {
        let names: Vec<String> = names.into_iter().map(|name| name.as_ref().to_owned()).collect();
        // To disable all controllers, pass a list that contains only an exclusion. An empty flag
        // would enable all of them if nodes are simulated.
        let list = if names.is_empty() { "-namespace".to_owned() } else { names.join(",") };
        self.flag(format!("--controllers={list}"))
    }

    /// Enables fault injection. A test can then create `Fault` objects to fail or delay requests,
    /// or to drop their responses.
    #[must_use]
    pub fn enable_rehearsal(self) -> Self {
        self.flag("--enable-rehearsal")
    }

    /// Starts with simulated nodes, on which workloads roll out without containers.
    #[must_use]
    pub fn simulate_nodes(self, nodes: u32) -> Self {
        self.flag(format!("--simulate-nodes={nodes}"))
    }

    /// Adds a flag of the `apiserver` program, such as `--max-requests-inflight=10`.
    #[must_use]
    pub fn flag(self, flag: impl Into<OsString>) -> Self {
        self.flags([flag])
    }

    /// Adds several flags.
    #[must_use]
    pub fn flags(mut self, flags: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.flags.extend(flags.into_iter().map(Into::into));
        self
    }

    /// Starts the server, and returns when it is ready.
    ///
    /// # Errors
    ///
    /// See [`Error`].
    pub async fn start(self) -> Result<TestServer, Error> {
        let settings = self.prepare().map_err(Error::Flags)?;
        TestServer::start_with(settings).await.map_err(Error::from_start_error)
    }

    /// Like `start`, but blocks. Use it in a test that is not async.
    ///
    /// # Errors
    ///
    /// See [`Error`].
    pub fn start_blocking(self) -> Result<TestServer, Error> {
        let settings = self.prepare().map_err(Error::Flags)?;
        TestServer::start_blocking_with(settings, KeptState::default())
            .map_err(Error::from_start_error)
    }

    /// Like [`Self::start`], but returns a more detailed error. It distinguishes a storage failure,
    /// an invalid certificate, an unreadable file and a port that is in use.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub async fn try_start(self) -> Result<TestServer, StartError> {
        TestServer::start_with(self.prepare().map_err(StartError::Flags)?).await
    }

    /// [`Self::try_start`] for a test that is not async.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub fn try_start_blocking(self) -> Result<TestServer, StartError> {
        let settings = self.prepare().map_err(StartError::Flags)?;
        TestServer::start_blocking_with(settings, KeptState::default())
    }

    /// Raises the limit on open files, and parses the flags. The error has a message for each
    /// invalid flag.
    fn prepare(mut self) -> Result<Settings, Vec<String>> {
        // A shell often allows only 256 open files, which all tests share with their servers.
        system::os::raise_limit();
        self.flags.extend(flags::variable::of_stale_check().into_iter().map(Into::into));
        let mut settings = flags::parse_temporary(self.flags)?;
        settings.storage.load.extend(self.manifests);
        Ok(settings)
    }
}
