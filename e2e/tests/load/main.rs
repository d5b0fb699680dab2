//! Tests the guarantees of API Priority and Fairness under heavy load over real sockets.
//!
//! The server is the one that `$APISERVER_BINARY` names, or else it is built and gets a lighter
//! load. `$LOAD_TEST_SECONDS` sets how long the configuration is edited at random (default 10).

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod edits;
mod fairness;
mod loaded;
mod no_seats;
mod rejections;
#[path = "../support/mod.rs"]
mod support;
mod watches;
