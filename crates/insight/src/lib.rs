//! Answers questions about API Priority and Fairness without a server: how a request is classified
//! ([`explain`]), what is wrong with a configuration ([`lint`]), whom a change moves ([`diff`]),
//! whether it is safe to merge ([`check`]), and what it would do to some traffic ([`simulate`]).
//! [`top`] finds who uses the seats, and [`suggest`] generates a dedicated priority level for a
//! user or a group. [`live`] keeps a short history of a running server's metrics and debug dumps.
//!
//! All decisions are made by the classifier, estimator, queue sets and borrowing of [`apf`], which
//! the server runs too. Nothing here opens a file or reads a clock. Each report is `Serialize`, and
//! its `Display` is the text for a terminal.
//!
//! ```
//! use insight::{Configuration, Metrics, Objects, Request};
//!
//! let objects = Objects::bootstrap(features::Release::default());
//! let configuration = Configuration::new(objects, insight::Server::default());
//! let request = Request::new("alice", &[], "GET", "/api/v1/pods")?;
//! let explanation = insight::explain::request(&configuration, &Metrics::default(), &request);
//! assert_eq!(explanation.placement.unwrap().level, "global-default");
//! # Ok::<(), insight::RequestError>(())
//! ```

mod amount;
mod audit_log;
pub mod check;
mod configuration;
pub mod diff;
pub mod explain;
mod field_reader;
pub mod flow_rules;
pub mod lint;
pub mod live;
mod metrics;
mod objects;
pub mod page;
mod request;
pub mod simulate;
mod subject;
pub mod suggest;
mod text;
pub mod top;
pub mod trace;
mod verb_set;
mod what_if;
mod work_counters;

pub use configuration::{Configuration, Server};
pub use field_reader::FieldError;
pub use metrics::{Metrics, MetricsError};
pub use objects::{Entry, Objects, Origin};
pub use request::{Request, RequestError};
pub use subject::Subject;
pub use verb_set::{UnknownVerbSet, VerbSet};
pub use what_if::{ObjectNames, Removal, RemovalError};
