//! Simulated addresses, and the endpoints of Services.

pub(crate) mod address;
pub(crate) mod service;
