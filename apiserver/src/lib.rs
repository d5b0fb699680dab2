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
#![doc = include_str!("test_server/example.rs")]
//! ```
//!
//! The public modules are the parts of the server. To follow a request, start at [`filters`].

mod access_log;
pub mod cli;
mod clusters;
mod command_line;
pub mod commands;
mod compat;
mod connections;
mod controller_manager;
mod data;
pub mod draining;
pub mod envtest;
pub mod filters;
pub mod flow_control;
mod handlers;
mod health;
mod identity;
mod load;
pub mod nonresource;
mod remote;
pub mod request;
pub mod response;
pub mod selector;
pub mod server;
mod settings;
mod state;
mod system;
mod telemetry;
mod test_server;
mod view;
mod watch_lag;

#[doc(hidden)]
pub use compat::*;
pub use load::{Location, ManifestError, ManifestFault};
pub use settings::config::ManifestSource;
pub use test_server::{Error, TestServer, TestServerBuilder};
