//! The ciphers for encryption at rest.
//!
//! They have their own crate so that debug builds can optimise them. Optimising the dependency is
//! not enough: secretbox's code is generic, so it is compiled with the calling crate's settings.

#[doc(hidden)]
pub mod internal;
