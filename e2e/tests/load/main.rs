//! Tests the guarantees of API Priority and Fairness under heavy load over real sockets.
//!
//! The server binary is taken from `$APISERVER_BINARY`. If that is not set, the server is built and
//! gets a lighter load. `$LOAD_TEST_SECONDS` sets how long the APF configuration is edited at
//! random (default 10).

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod edits;
mod fairness;
mod loaded;
mod no_seats;
mod rejections;
#[path = "../support/mod.rs"]
mod support;
mod watches;
