//! Serves a request: runs the filters and the handler, and builds the response. Start reading at
//! `router` for the paths, and at `filters` for what happens before a handler runs.

pub(crate) mod cpu;
pub(crate) mod draining;
pub(crate) mod filters;
pub(crate) mod flow_control;
pub(crate) mod handlers;
pub(crate) mod health;
pub(crate) mod holds;
pub(crate) mod loopback;
pub(crate) mod nonresource;
pub(crate) mod relayed;
pub(crate) mod request;
pub(crate) mod response;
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
