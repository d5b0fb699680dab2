//! Answers questions about API Priority and Fairness without a server: how a request is classified
//! ([`explain`]), what is wrong with a configuration ([`lint`]), and what it would do to some
//! traffic ([`simulate`]). [`top`] finds who uses the seats, and [`suggest`] generates a dedicated
//! priority level for one user. [`live`] keeps a short history of a running server's metrics and
//! debug dumps.
//!
//! All decisions are made by the classifier, estimator, queue sets and borrowing of [`apf`], which
//! the server runs too. Nothing here opens a file or reads a clock. Each report is `Serialize`, and
//! its `Display` is the text for a terminal.
//!
//! ```
//! use insight::{Configuration, Metrics, Objects, Request};
//!
//! let configuration = Configuration::new(Objects::bootstrap(), insight::Server::default());
//! let request = Request::new("alice", &[], "GET", "/api/v1/pods")?;
//! let explanation = insight::explain::request(&configuration, &Metrics::default(), &request);
//! assert_eq!(explanation.placement.unwrap().level, "global-default");
//! # Ok::<(), insight::RequestError>(())
//! ```

mod compat;
mod configuration;
pub mod explain;
#[doc(hidden)]
pub mod internal;
pub mod lint;
pub mod live;
mod metrics;
mod objects;
pub mod page;
mod request;
pub mod simulate;
pub mod suggest;
mod text;
pub mod top;
pub mod trace;
mod what_if;

pub use configuration::{Configuration, Server};
pub use metrics::{Metrics, MetricsError};
pub use objects::{Entry, Objects, Origin};
pub use request::{Request, RequestError, target};
pub use what_if::{Removal, RemovalError};
