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
//! The server is in memory on a free port, writes no file, and stops when it is dropped.
//! [`TestServer::builder`] takes manifests, feature gates, controllers and flags.
//!
//! With the feature `kube` it hands out kube-rs clients, of the administrator or of any user:
//!
//! ```ignore
#![doc = include_str!("start/test_server/example.rs")]
//! ```
//!
//! The public modules are the parts of the server. To follow a request, start at `serving::filters`.

mod compat;
mod connections;
mod data;
mod identity;
mod program;
mod serving;
mod settings;
mod start;
mod system;
mod telemetry;

#[doc(hidden)]
pub use compat::*;
pub use settings::config::ManifestSource;
pub use start::load::{Location, ManifestError, ManifestFault};
pub use start::test_server::{Error, TestServer, TestServerBuilder};
