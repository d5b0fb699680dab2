//! Black-box tests of the server on failing, full and corrupted disks.
//!
//! The server binary is taken from `$APISERVER_BINARY`, or built if that is not set.

#![expect(clippy::unwrap_used, clippy::panic, reason = "all of this is tests")]

mod config_maps;
mod failing;
#[cfg(target_os = "linux")]
mod file_systems;
mod full;
#[cfg(target_os = "linux")]
mod power_loss;
#[cfg(target_os = "linux")]
mod preload;
mod queued_creates;
mod small_disk;
mod starts;
#[path = "../support/mod.rs"]
mod support;
mod tools;
