//! Passes requests and upgraded connections on to kubelets, pods and aggregated API servers. It
//! knows no kinds: the caller has authorized the request, and says where it goes.
//!
//! Each request has a connection of its own, and no redirect is followed. A client's bytes reach
//! that connection only through a `Switched`, which holds it only after a 101 response.

mod backend;
mod channels;
mod error;
mod headers;
#[doc(hidden)]
pub mod internal;
mod links;
mod messages;
mod outcome;
mod proxy;
mod socket;
mod source;
mod spdy;
mod splice;
mod target;
mod tunnel;
mod upgrade;
mod web_socket;

/// How much a stream reads at once, in each direction. With the heads of its frames, it fits into
/// the 64 KiB that rustls sends at once.
const CHUNK_BYTES: usize = 60 * 1024;
