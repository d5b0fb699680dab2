//! End-to-end tools that treat the server as a black box: they replay recorded cases, start and
//! stop server processes, and run benchmarks.

pub mod apf;
pub mod bench;
pub mod binary;
pub mod case;
pub mod client;
pub mod clock;
pub mod conformance;
pub mod crash;
pub mod diff;
mod error;
pub mod fresh;
pub mod harness;
pub mod http;
pub mod json;
pub mod known_failures;
pub mod normalise;
pub mod os;
pub mod output;
pub mod project;
pub mod replay;
pub mod rng;
pub mod robustness;
pub mod server;
pub mod soak;
pub mod suite;
pub mod target;
pub mod text;
pub mod upstream;
pub mod usage;

pub use error::Error;
