//! Proxies requests and upgraded connections to kubelets and pods, and upgraded connections to
//! aggregated API servers. This crate knows no kinds: the caller has authorized the request, and
//! says where it goes.
//!
//! Each request has its own backend connection, and no redirect is followed. A client's raw bytes
//! reach the backend only through a `Switched`, which holds the backend connection only if the
//! backend has answered with 101.

pub mod backend;
pub mod channels;
pub mod error;
pub mod headers;
mod links;
pub mod messages;
mod outcome;
pub mod proxy;
pub mod socket;
mod source;
pub mod spdy;
mod splice;
pub mod target;
mod tunnel;
pub mod upgrade;
mod web_socket;

/// How much a stream reads at once, in each direction. Together with its frame headers, a chunk
/// fits into the 64 KiB that rustls sends at once.
const CHUNK_BYTES: usize = 60 * 1024;
