//! A small Kubernetes API server that enforces API Priority and Fairness, as a library for tests.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), apiserver::Error> {
//! let server = apiserver::TestServer::start().await?;
//! assert!(server.url().starts_with("https://127.0.0.1:"));
//! assert!(server.kubeconfig().contains("current-context: admin"));
//! # Ok(()) }
//! ```
//!
//! A [`TestServer`] is in memory on a free port, writes no file, and stops when it is dropped.
//!
//! | to | use |
//! | --- | --- |
//! | connect a client | [`TestServer::kubeconfig`], or [`TestServer::kubeconfig_as`] for a user whom RBAC and APF limit |
//! | install CRDs and other objects first | [`TestServerBuilder::manifests`] |
//! | serve your cluster's release | [`TestServerBuilder::kubernetes_version`], [`TestServerBuilder::feature_gate`] |
//! | let workloads roll out | [`TestServerBuilder::simulate_nodes`] |
//! | make requests fail, or watches lag | [`TestServerBuilder::enable_rehearsal`]; [`TestServerBuilder::flag`] with `--watch-lag=300ms` |
//! | find out why a start failed | [`TestServerBuilder::try_start`], which returns a [`StartError`] |
//! | start it from a test that is not async | [`TestServerBuilder::start_blocking`] |
//!
//! With the feature `kube` it hands out kube-rs clients, of the administrator or of any user:
//!
//! ```ignore
#![doc = include_str!("start/test_server/example.rs")]
//! ```
//!
//! To run the whole program from your own `main`, call [`cli::main`].

mod connections;
mod data;
mod identity;
mod program;
mod serving;
mod start;
mod telemetry;

pub use settings::config::ManifestSource;
pub use start::error::StartError;
pub use start::load::{Location, ManifestError, ManifestFault};
pub use start::test_server::{Error, TestServer, TestServerBuilder};

/// The `apiserver` program.
pub mod cli {
    pub use crate::program::main;
}

/// Checks a server's configuration files without starting it, as the fuzz targets and the tests of
/// `kind-config` do. These names may change in any version.
pub mod offline {
    pub use crate::identity::jwt::{AuthenticationConfig, ConfigLoadReason};
    pub use crate::program::check_files;
    pub use crate::telemetry::audit::policy_from_text;
}
