//! Serves a request: runs the filters and the handler, and builds the response. Start reading at
//! `router` for the paths, and at `filters` for what happens before a handler runs.

pub(crate) mod cpu;
pub mod draining;
pub mod filters;
pub mod flow_control;
pub(crate) mod handlers;
pub(crate) mod health;
pub(crate) mod holds;
pub(crate) mod loopback;
pub mod nonresource;
pub(crate) mod relayed;
pub mod request;
pub mod response;
pub(crate) mod review_kind;
mod router;
pub(crate) mod rules;
pub(crate) mod server;
pub(crate) mod skew;
mod stream_limit;
pub(crate) mod target;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub(crate) mod watch_lag;
