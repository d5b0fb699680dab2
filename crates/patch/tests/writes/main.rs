//! Writes to objects from outside: those that kube-apiserver was recorded at, and random ones.

#![expect(clippy::unwrap_used, clippy::panic, reason = "tests and their helpers")]

mod properties;
mod recorded;
mod server;
