//! API Priority and Fairness (APF): decides which requests execute now, which wait in a queue, and
//! which are rejected. `docs/apf/primer.md` introduces seats, flows and queues.
//! Upstream: `k8s.io/apiserver/pkg/util/flowcontrol`.
//!
//! A server asks a [`controller::FlowController`] to admit each request, as
//! `examples/axum_service.rs` does in a middleware. Give it your priority levels and FlowSchemas
//! with [`digest`](controller::FlowController::digest), and call
//! [`adjust`](controller::FlowController::adjust) every `ADJUSTMENT_PERIOD`, so that the levels
//! lend each other seats.
//!
//! ```
//! # use std::sync::Arc;
//! use apf::controller::{FlowController, Options, Request};
//! use apf::digest::{RequestDigest, Target};
//! use apf::gate::RequestDescription;
//! use apf::queue_wait_limit::QueueWaitLimit;
//!
//! # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
//! let controller = FlowController::new(Options::default(), &api::time::SystemClock);
//! let request = Request {
//!     digest: RequestDigest {
//!         user_name: "alice",
//!         groups: &["system:authenticated".to_owned()],
//!         target: Target::NonResource { verb: "get", path: "/version" },
//!     },
//!     precedent: None,
//!     query: "",
//!     arrived: tokio::time::Instant::now().into_std(),
//!     wait_limit: QueueWaitLimit::without_deadline(std::time::Duration::from_secs(15)),
//!     details: Arc::new(RequestDescription::default()),
//! };
//! let admitted = controller.admit(&request).await.expect("the server is idle");
//! assert_eq!(admitted.classification.priority_level_name(), "catch-all");
//! drop(admitted.seats); // when the request has been served
//! # });
//! ```
//!
//! # The parts
//!
//! [`classify`] matches a request to a FlowSchema, which gives its priority level and flow.
//! [`estimate`] computes the seats it needs, and the level's [`queueset`] dispatches, queues or
//! rejects it. A level's seats come from its configuration ([`config`]) and from [`borrowing`].
//!
//! All of these modules, as well as [`level`] and [`seating`], are pure and read no clock, so a
//! simulator can drive them. A [`gate`] adds locking and waiting to each level.
//!
//! # Quirks of kube-apiserver
//!
//! | undocumented behaviour | here | see |
//! |---|---|---|
//! | an exempt level without `spec.exempt` is treated as absent | same | [`config`] |
//! | a deleted mandatory level keeps its object's UID | same | [`config`] |
//! | a configuration change ends the borrowing period | same | [`controller`] |
//! | seats that the exempt level uses are also given to other levels | same | [`borrowing`] |
//! | the exempt level reports another level's `target_seats` | fixed | [`borrowing`] |
//! | a level that stops queuing keeps its cap on seats per request | same | [`seating`] |
//! | waiting seats are overcounted after `final_seats` is reduced | fixed | [`queueset`] |
//! | freeing a finished request's seats can remove an unrelated queue | fixed | [`queueset`] |
//! | the metric `next_discounted_s_bounds` can underflow | same | [`queueset::DispatchOrder`] |
//! | a queue timeout is labelled `execute="true"` | same | [`observe::FlowObserver::waited`] |
//! | peak request counts reset to zero, not to the current count | same | [`ratios::InFlight`] |

pub mod allocation;
pub mod bootstrap;
pub mod borrowing;
pub mod classify;
pub mod config;
pub mod controller;
pub mod digest;
pub mod dump;
mod durations;
pub mod estimate;
pub mod gate;
pub mod integrator;
pub mod level;
pub mod max_in_flight;
pub mod metrics;
pub mod moment;
pub mod observe;
pub mod queue_wait_limit;
pub mod queueset;
pub mod ratios;
pub mod retry_after;
pub mod seat_seconds;
pub mod seating;
pub mod shuffle_shard;
pub mod status_writes;
#[cfg(test)]
mod test_support;
pub mod timing_histogram;
pub mod watch_tracker;
