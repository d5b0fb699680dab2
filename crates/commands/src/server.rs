//! What the commands need from the server.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use clusters::kind::real::CheckFiles;
use settings::config::{OutputSettings, Settings};

use crate::envtest::Parent;

/// An error of the server, which a command only prints.
pub type ServerError = Box<dyn std::error::Error + Send + Sync>;

/// The ways to run or check a server.
pub trait Server {
    /// Serves until the process is stopped. Calls `on_ready` with the URL once the server is ready.
    fn serve(
        &self,
        settings: &Settings,
        parent: Parent,
        answers_health_checks: bool,
        on_ready: &dyn Fn(&str),
    ) -> Result<(), String>;

    /// Serves as the background process of a named cluster.
    fn serve_cluster(&self, arguments: &[OsString], parent: Parent) -> Result<(), String>;

    /// Starts a server on threads of its own, and waits until it is ready.
    fn start_temporary(&self, settings: Settings) -> Result<Box<dyn TemporaryServer>, ServerError>;

    /// Sends the log of temporary servers to standard error.
    fn start_logging(&self, output: &OutputSettings);

    /// Sends warnings to standard error, for a command that has no logging flags.
    fn start_logging_warnings(&self) {}

    /// The function with which `kind-config` checks the files that the server reads at startup.
    fn file_check(&self) -> CheckFiles;

    /// Polls the server in the same container until it is ready or `timeout` has passed.
    fn check_health(&self, timeout: Duration) -> Result<(), String>;
}

/// A running server, which stops when it is dropped.
pub trait TemporaryServer {
    /// `https://HOST:PORT`, as in the kubeconfig.
    fn url(&self) -> &str;

    /// Makes `name` the current context. If it does not exist, the error lists all contexts.
    fn use_context(&mut self, name: &str) -> Result<(), Vec<&'static str>>;

    /// Writes a kubeconfig with all contexts.
    fn write_kubeconfig(&self, path: &Path) -> Result<(), ServerError>;

    /// Stops the server, and starts another with the same address, credentials and objects.
    fn restart(self: Box<Self>) -> Result<Box<dyn TemporaryServer>, ServerError>;
}
