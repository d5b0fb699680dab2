//! The server seen from outside: recorded answers replayed, processes started, stopped and
//! measured.

pub mod apf;
pub mod bench;
pub mod binary;
pub mod case;
pub mod client;
pub mod clock;
pub mod crash;
pub mod dice;
pub mod diff;
mod error;
pub mod fresh;
pub mod http;
pub mod json;
pub mod normalise;
pub mod os;
pub mod ratchet;
pub mod replay;
pub mod server;
pub mod soak;
pub mod suite;
pub mod target;
pub mod text;
pub mod upstream;
pub mod usage;

pub use error::Error;
